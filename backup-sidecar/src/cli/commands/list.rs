//! `list`: prints the backups.

use archive::{
    catalogue::{self, Committed, Listed},
    layout::ArchivePath,
    log::{Base, Reach},
};
use futures::StreamExt;

use super::{opened::OpenStore, reach};
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;
use crate::stored_backup;

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: ListArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store).await?;
    let found = opened.list(&args.scope).await?;
    let read: Vec<_> = catalogue::read_all(&opened.store, found).collect().await;
    // Leaves out backups that were deleted since they were listed.
    let backups: Vec<_> = read.into_iter().filter(|(_, read)| !is_gone(read)).collect();
    if args.store.json {
        let store_url = opened.location.to_string();
        let describe = |(one, read): &(Listed, _)| stored_backup::describe(&store_url, one, read);
        let all: Vec<_> = backups.iter().map(describe).collect();
        return output::json(&all);
    }
    if backups.is_empty() {
        output::remark(format!("no backups of that in {}", opened.store.name()));
        return Ok(());
    }
    let bases = backups.iter().map(|(one, read)| (one.archive.clone(), Base::of(one, read)));
    print_stretches(&reach::find(&opened, bases).await?)?;
    let rows: Vec<_> = backups.iter().map(|(one, read)| row(one, read)).collect();
    output::table(
        ["ID", "CLUSTER", "STARTED", "REVISION", "DATABASE", "STORED", "ETCD", "REASON", "STATE"],
        &rows,
    )
}

/// Prints the ranges in which every revision and every second is restorable.
fn print_stretches(logs: &[(ArchivePath, Reach)]) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for (archive, reach) in logs {
        // Newest first, like the backups.
        rows.extend(reach.stretches.iter().rev().map(|it| {
            let revisions = format!("{} to {}", it.first, it.last);
            [archive.to_string(), output::time(it.from), output::time(it.to), revisions]
        }));
    }
    if rows.is_empty() {
        return Ok(());
    }
    output::table(["CHANGE LOG", "FROM", "TO", "REVISIONS"], &rows)?;
    output::line("")
}

fn is_gone(read: &archive::Result<Committed>) -> bool {
    matches!(read, Err(archive::Error::NotFound(_)))
}

fn row(listed: &Listed, read: &archive::Result<Committed>) -> [String; 9] {
    let manifest = read.as_ref().ok().map(|committed| &committed.manifest);
    let known = |text: Option<String>| text.unwrap_or_else(|| "?".to_owned());
    let stored = manifest.map(|manifest| manifest.stored.size).or(listed.stored_size);
    [
        listed.id.to_string(),
        listed.archive.to_string(),
        output::time(listed.id.start()),
        listed.id.revision().to_string(),
        known(manifest.map(|manifest| output::bytes(manifest.raw.size))),
        known(stored.map(output::bytes)),
        known(manifest.map(|manifest| manifest.source.etcd_version.clone())),
        known(manifest.map(|manifest| stored_backup::reason_name(manifest.reason).to_owned())),
        state(listed, read),
    ]
}

fn state(listed: &Listed, read: &archive::Result<Committed>) -> String {
    let said = read.as_ref().ok().map(|committed| committed.manifest.stored.size);
    let state = match (read, listed.flaw(said), listed.verified) {
        (Err(error), ..) => format!("unreadable: {error}"),
        (_, Some(flaw), _) => format!("damaged: {flaw}"),
        (_, _, Some(time)) => format!("verified {}", output::time(time)),
        _ => "stored".to_owned(),
    };
    if listed.is_kept { format!("kept, {state}") } else { state }
}
