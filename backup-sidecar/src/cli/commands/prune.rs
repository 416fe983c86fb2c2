//! `prune`: deletes the backups that no rule keeps.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use archive::{
    abandoned,
    catalogue::Listed,
    keep,
    layout::ArchivePath,
    prune::{self, Pruned},
    retention::{Fate, Verdict},
};
use archive_reader::Catalog;

use super::opened::OpenStore;
use crate::cli::args::{KeepArgs, ScopeArgs, StoreArgs};
use crate::cli::{output, progress::Bar};
use crate::clock::now;
use crate::retention::{self, Stored};

#[derive(Debug, clap::Args)]
#[command(mut_group("keep", |group| group.required(true)))]
pub(crate) struct PruneArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
    #[command(flatten)]
    pub keep: KeepArgs,

    /// Keep this backup permanently, regardless of the rules of this and later calls. Can be repeated
    #[arg(long = "keep", value_name = "ID")]
    pub keep_ids: Vec<String>,

    /// Undo --keep for this backup. Can be repeated
    #[arg(long = "unkeep", value_name = "ID")]
    pub unkeep_ids: Vec<String>,

    /// Only print what would be deleted, and why
    #[arg(long)]
    pub dry_run: bool,
}

pub(super) async fn run(args: PruneArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store, &args.scope).await?;
    let bar = Bar::new("listing", opened.is_quiet);
    let Some(folder) = opened.source.cluster_folder().await? else {
        let none = opened.reader.source().why_empty().await;
        ensure!(args.keep_ids.is_empty() && args.unkeep_ids.is_empty(), none);
        bar.clear();
        output::remark(none);
        return Ok(());
    };
    let (catalog, now, store) = (opened.reader.catalog().await?, now(), &*opened.store);
    let mut found: Vec<_> = catalog.backups.iter().filter_map(|it| it.listed.clone()).collect();
    set_kept(&opened, &mut found, &args).await?;
    let candidates = catalog.backups.iter().map(|it| it.candidate()).collect();
    let ranges = opened.reader.ranges(&catalog).await?;
    let stored = Stored { listed: &found, candidates, ranges: &ranges };
    let (mut verdicts, is_shared) =
        retention::judge(store, stored, &args.keep.into(), now, args.dry_run).await?;
    let spared = spare_unread(&opened, &catalog, &mut verdicts).await?;
    let left = abandoned::find(store, &folder, now).await?;
    drop(bar);
    if spared {
        output::warn(
            "some backups are kept because they cannot be read; `list` with the same --key-file says why. If a key is \
             missing, add it and prune again",
        );
    }
    if is_shared {
        output::remark(
            "several running clusters share this name, so the rules apply to each separately",
        );
    }
    print_verdicts(&verdicts, left.len(), args.store.json)?;
    if args.dry_run {
        return Ok(());
    }
    let unwanted = verdicts.iter().filter(|(_, verdict)| verdict.fate == Fate::Delete);
    let unwanted: BTreeSet<_> = unwanted.map(|(archive, verdict)| (*archive, verdict.id)).collect();
    let is_unwanted = |listed: &&Listed| unwanted.contains(&(&listed.archive, listed.id));
    let going: Vec<_> = found.iter().filter(is_unwanted).collect();
    let bar = Bar::new("deleting", opened.is_quiet);
    let pruned = prune::delete_all(store, &going).await;
    let removed = abandoned::remove(store, &left).await?;
    drop(bar);
    print_summary(&pruned, removed)
}

/// Keeps the backups that cannot be read and may be needed. Returns whether that changed a verdict.
async fn spare_unread(
    opened: &OpenStore,
    catalog: &Catalog,
    verdicts: &mut [(&ArchivePath, Verdict)],
) -> archive::Result<bool> {
    let mut spared = false;
    for archive in catalog.archives() {
        let needed = retention::unread_but_needed(&opened.keyed, &archive, catalog).await?;
        for (of, verdict) in &mut *verdicts {
            if **of == archive && verdict.fate != Fate::Keep && needed.contains(&verdict.id) {
                verdict.fate = Fate::Keep;
                "it cannot be read, and may still be needed".clone_into(&mut verdict.why);
                spared = true;
            }
        }
    }
    Ok(spared)
}

/// Sets or clears the keep mark. A dry run changes only the list in memory.
async fn set_kept(
    opened: &OpenStore,
    found: &mut [Listed],
    args: &PruneArgs,
) -> anyhow::Result<()> {
    let keep = args.keep_ids.iter().map(|id| (id, true));
    for (id, is_kept) in keep.chain(args.unkeep_ids.iter().map(|id| (id, false))) {
        let backup = opened.for_reading().backup(id).await?;
        let (id, archive) = (backup.id, backup.archive.clone());
        if args.dry_run {
            // The store stays unchanged.
        } else if is_kept {
            keep::begin(&*opened.store, &archive, id).await?;
        } else {
            keep::end(&*opened.store, &archive, id).await?;
        }
        for one in found.iter_mut().filter(|one| one.id == id && one.archive == archive) {
            one.is_kept = is_kept;
        }
    }
    Ok(())
}

fn print_verdicts(
    verdicts: &[(&ArchivePath, Verdict)],
    leftovers: usize,
    is_json: bool,
) -> anyhow::Result<()> {
    let word = |verdict: &Verdict| match verdict.fate {
        Fate::Keep => "keep",
        Fate::Delete => "delete",
        Fate::Later => "later",
    };
    if is_json {
        let all = verdicts.iter().map(|(archive, one)| {
            serde_json::json!({
                "id": one.id, "clusterUid": archive.uid(), "fate": word(one), "why": one.why
            })
        });
        let all: Vec<_> = all.collect();
        return output::json(&serde_json::json!({"backups": all, "abandonedObjects": leftovers}));
    }
    let rows: Vec<_> = verdicts
        .iter()
        .map(|(of, one)| {
            [one.id.to_string(), word(one).to_owned(), of.to_string(), one.why.clone()]
        })
        .collect();
    output::table(["ID", "FATE", "CLUSTER", "WHY"], &rows)?;
    if leftovers > 0 {
        output::line(format!(
            "and {leftovers} objects from uploads that were abandoned over a day ago"
        ))?;
    }
    Ok(())
}

fn print_summary(pruned: &Pruned, removed: usize) -> anyhow::Result<()> {
    let Pruned { deleted, later, failed } = pruned;
    output::remark(format!(
        "deleted {} backups and {removed} leftovers; {} are locked by the store",
        deleted.len(),
        later.len()
    ));
    match failed.first() {
        Some((id, error)) => bail!("{} could not be deleted, such as {id}: {error}", failed.len()),
        None => Ok(()),
    }
}
