//! `list`: prints the backups.

use api::sidecar_protocol::{CountedBackup, StoredBackup};
use archive_reader::{Backup, KeyDrop, Range, directions, key_drops, unlogged_periods};
use serde::Serialize;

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

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonRow<'a> {
    #[serde(flatten)]
    stored: &'a StoredBackup,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_drop: Option<JsonDrop>,
}

#[derive(Serialize)]
struct JsonDrop {
    keys: u64,
    earlier: CountedBackup,
}

pub(super) async fn run(args: ListArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store, &args.scope).await?;
    print(&opened, args.store.json).await?;
    check_folders(&opened, "listed")
}

/// Fails if a listing has skipped a folder of the selected clusters.
pub(super) fn check_folders(opened: &OpenStore, verb: &str) -> anyhow::Result<()> {
    match opened.reader.source().skipped_folders().first() {
        Some(folder) => anyhow::bail!(
            "the folder {folder} cannot be read, so it was not {verb}; fix its permissions"
        ),
        None => Ok(()),
    }
}

async fn print(opened: &OpenStore, is_json: bool) -> anyhow::Result<()> {
    let bar = Bar::new("listing", opened.is_quiet);
    let inventory = if is_json {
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
    let drops = key_drops(catalog.backups.iter().map(|it| &**it));
    let drop_in = |backup: &Backup| drops.iter().find(|it| it.later.is(backup));
    if is_json {
        let rows = catalog.backups.iter().map(|backup| json_row(backup, drop_in(backup)));
        return output::json(&rows.collect::<Vec<_>>());
    }
    let ranges = inventory.restorable();
    drop(bar);
    if catalog.backups.is_empty() {
        let advice = directions(&opened.source).await.map_or_default(|it| format!("; {it}"));
        output::note(format!("no backups in {}{advice}", opened.store.name()));
        return Ok(());
    }
    print_ranges(&ranges)?;
    let rows: Vec<_> = catalog.backups.iter().map(|backup| row(backup, drop_in(backup))).collect();
    output::table(
        ["ID", "CLUSTER", "STARTED", "REVISION", "DATABASE", "STORED", "ETCD", "REASON", "STATE"],
        &rows,
    )?;
    for (archive, period) in Box::pin(unlogged_periods(&opened.reader, &inventory)).await {
        output::note(format!("note: {archive}: {period}"));
    }
    Ok(())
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

fn json_row<'a>(backup: &'a Backup, key_drop: Option<&KeyDrop>) -> JsonRow<'a> {
    let key_drop =
        key_drop.map(|it| JsonDrop { keys: it.later.keys, earlier: (&it.earlier).into() });
    JsonRow { stored: &backup.stored, key_drop }
}

fn row(backup: &Backup, key_drop: Option<&KeyDrop>) -> [String; 9] {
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
    let state = match key_drop {
        Some(it) => format!("{state}, only {} of {} keys left", it.later.keys, it.earlier.keys),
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
