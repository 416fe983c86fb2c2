//! `list`: prints the backups.

use archive_reader::{Backup, Range, internal::directions};

use crate::flags::args::{ScopeArgs, StoreArgs};
use crate::reading::opened::OpenStore;
use crate::terminal::output;
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: ListArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store, &args.scope).await?;
    let bar = Bar::new("listing", opened.is_quiet);
    let inventory = if args.store.json {
        opened.reader.inventory_of_backups().await?
    } else {
        opened.reader.inventory().await?
    };
    let catalog = &inventory.catalog;
    bar.around(|| inventory.unlisted().iter().for_each(output::warn));
    // Each backup's row names its own damage.
    bar.around(|| inventory.damage(|_| false).iter().for_each(output::warn));
    if catalog.backups.is_empty() {
        let hidden = opened.source.hidden().await;
        bar.around(|| hidden.iter().for_each(output::warn));
    }
    if args.store.json {
        return output::json(&catalog.backups.iter().map(|it| &it.stored).collect::<Vec<_>>());
    }
    let ranges = inventory.restorable();
    drop(bar);
    if catalog.backups.is_empty() {
        // Scripts do not get the hint, so they need not wait for the search.
        let advice = if output::is_terminal() { directions(&opened.source).await } else { None };
        let advice = advice.map(|it| format!("; {it}"));
        output::hint(format!(
            "no backups in {}{}",
            opened.store.name(),
            advice.unwrap_or_default()
        ));
        return Ok(());
    }
    print_ranges(&ranges)?;
    let rows: Vec<_> = catalog.backups.iter().map(|backup| row(backup)).collect();
    output::table(
        ["ID", "CLUSTER", "STARTED", "REVISION", "DATABASE", "STORED", "ETCD", "REASON", "STATE"],
        &rows,
    )
}

/// Prints the ranges in which every revision is restorable.
fn print_ranges(ranges: &[Range]) -> anyhow::Result<()> {
    if ranges.is_empty() {
        return Ok(());
    }
    let row = |it: &Range| {
        let revisions = format!("{} to {}", it.first, it.last);
        [it.archive.to_string(), output::time(it.from), output::time(it.to), revisions]
    };
    let rows: Vec<_> = ranges.iter().map(row).collect();
    output::table(["CHANGE LOG", "FROM", "TO", "REVISIONS"], &rows)?;
    output::line("")
}

fn row(backup: &Backup) -> [String; 9] {
    let Backup { id, archive, stored, .. } = backup;
    let known = |text: &str| if backup.has_manifest() { text } else { "?" }.to_owned();
    let state = match (&stored.damaged, stored.verified) {
        (Some(error), _) if !backup.has_manifest() => format!("unreadable: {error}"),
        (Some(damage), _) => format!("damaged: {damage}"),
        (_, Some(time)) => format!("verified {}", output::time(time)),
        _ => "stored".to_owned(),
    };
    let state = match &backup.encryption {
        Some(encryption) => format!("{state}, key {}", encryption.key),
        None => state,
    };
    [
        id.to_string(),
        archive.to_string(),
        output::time(id.start()),
        id.revision().to_string(),
        known(&output::bytes(stored.raw_size)),
        if stored.stored_size > 0 { output::bytes(stored.stored_size) } else { "?".to_owned() },
        known(&stored.etcd_version),
        known(&stored.reason),
        if stored.is_kept { format!("kept, {state}") } else { state },
    ]
}
