//! `prune`: deletes the backups that no rule keeps.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use archive::{
    abandoned,
    catalogue::{self, Listed},
    keep,
    key::Key,
    layout::{ArchivePath, BackupId},
    log::{Base, Reach},
    prune::{self, Pruned},
    retention::{self, Candidate, Fate, Policy, Verdict},
};
use bytes::Bytes;
use futures::StreamExt;

use super::{opened::OpenStore, reach};
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;
use crate::clock::now;

#[derive(Debug, clap::Args)]
pub(crate) struct PruneArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
    #[command(flatten)]
    pub keep: KeepArgs,

    /// Keep this backup permanently, regardless of the rules of this and later calls. May be repeated
    #[arg(long = "keep", value_name = "ID")]
    pub keep_ids: Vec<String>,

    /// Undo --keep for this backup. May be repeated
    #[arg(long = "unkeep", value_name = "ID")]
    pub unkeep_ids: Vec<String>,

    /// Only print what would be deleted, and why
    #[arg(long)]
    pub dry_run: bool,
}

/// A backup is kept as long as any of these rules applies to it.
#[derive(Debug, Clone, Copy, clap::Args)]
#[group(id = "keep", required = true, multiple = true)]
pub(crate) struct KeepArgs {
    /// The newest N; 0 keeps all
    #[arg(long, value_name = "N")]
    pub max_backups: Option<u32>,
    /// The newest N
    #[arg(long, value_name = "N")]
    pub keep_last: Option<u32>,
    /// The newest of each hour, for the last N hours that have one
    #[arg(long, value_name = "N")]
    pub keep_hourly: Option<u32>,
    /// The newest of each day (UTC), for the last N days that have one
    #[arg(long, value_name = "N")]
    pub keep_daily: Option<u32>,
    /// The newest of each week (from Monday, UTC), for the last N weeks that have one
    #[arg(long, value_name = "N")]
    pub keep_weekly: Option<u32>,
    /// The newest of each month (UTC), for the last N months that have one
    #[arg(long, value_name = "N")]
    pub keep_monthly: Option<u32>,
}

impl From<KeepArgs> for Policy {
    fn from(keep: KeepArgs) -> Self {
        Self {
            max_backups: keep.max_backups,
            keep_last: keep.keep_last,
            keep_hourly: keep.keep_hourly,
            keep_daily: keep.keep_daily,
            keep_weekly: keep.keep_weekly,
            keep_monthly: keep.keep_monthly,
        }
    }
}

pub(super) async fn run(args: PruneArgs) -> anyhow::Result<()> {
    let opened = OpenStore::new(&args.store).await?;
    let mut found = opened.list(&args.scope).await?;
    let Some(folder) = folder_of_cluster(&opened, &args.scope).await? else {
        output::remark(format!("no backups of that in {}", opened.store.name()));
        return Ok(());
    };
    let now = now();
    set_kept(&opened, &mut found, &args).await?;
    let read = catalogue::read_all(&opened.store, found.clone());
    let facts = |(listed, committed): (Listed, _)| {
        (
            Candidate::of(&listed, &committed),
            (listed.archive.clone(), Base::of(&listed, &committed)),
        )
    };
    let (candidates, bases): (Vec<_>, Vec<_>) = read.map(facts).unzip().await;
    let candidates = found.iter().map(|one| &one.archive).zip(candidates).collect();
    let logs = reach::find(&opened, bases).await?;
    // Reading the store's clock writes an object. A dry run must not write, so it uses the local clock.
    let pinned = if args.dry_run {
        retention::pinned(&found, now)
    } else {
        prune::pinned(&*opened.store, &found, now).await?
    };
    let policy = Policy::from(args.keep);
    let concurrent = concurrent(&opened, &found, args.dry_run).await?;
    let histories = histories(candidates, &concurrent).into_iter();
    let mut verdicts: Vec<_> = histories
        .flat_map(|history| retention::judge_together(history, &policy, &pinned, now))
        .collect();
    retention::keep_for_log(&mut verdicts, &begins(&logs));
    let left = abandoned::find(&*opened.store, &folder, now).await?;
    print_verdicts(&verdicts, left.len(), args.store.json)?;
    if args.dry_run {
        return Ok(());
    }
    let unwanted = verdicts.iter().filter(|(_, verdict)| verdict.fate == Fate::Delete);
    let unwanted: BTreeSet<_> = unwanted.map(|(archive, verdict)| (*archive, verdict.id)).collect();
    let is_unwanted = |listed: &&Listed| unwanted.contains(&(&listed.archive, listed.id));
    let going: Vec<_> = found.iter().filter(is_unwanted).collect();
    let pruned = prune::delete_all(&*opened.store, &going).await;
    let removed = abandoned::remove(&*opened.store, &left).await?;
    print_summary(&pruned, removed)
}

/// The backups that change logs start from. Only the writer of a log deletes pieces, because it knows their retention.
fn begins(logs: &[(ArchivePath, Reach)]) -> BTreeSet<(&ArchivePath, BackupId)> {
    let mut begins = BTreeSet::new();
    for (archive, reach) in logs {
        let bases = reach.stretches.iter().flat_map(|stretch| &stretch.begins);
        begins.extend(bases.map(|base| (archive, BackupId::new(base.revision, base.start))));
    }
    begins
}

/// Sets or clears the keep mark. A dry run changes only the list in memory.
async fn set_kept(
    opened: &OpenStore,
    found: &mut [Listed],
    args: &PruneArgs,
) -> anyhow::Result<()> {
    let keep = args.keep_ids.iter().map(|id| (id, true));
    for (id, is_kept) in keep.chain(args.unkeep_ids.iter().map(|id| (id, false))) {
        let Listed { id, archive, .. } = opened.find(id, &args.scope).await?;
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

/// Finds the archives whose backups alternate with another archive's, which means that several clusters share this
/// name. Records the finding in the store, because the backups left after a prune may no longer show it.
async fn concurrent<'a>(
    opened: &OpenStore,
    found: &'a [Listed],
    dry_run: bool,
) -> archive::Result<BTreeSet<&'a ArchivePath>> {
    let mut turns: Vec<_> = found.iter().map(|listed| &listed.archive).collect();
    turns.dedup();
    let mut concurrent = BTreeSet::new();
    for (index, archive) in turns.iter().enumerate() {
        let last = turns.iter().rposition(|other| other == archive).unwrap_or(index);
        concurrent.extend(turns.get(index..last).unwrap_or_default().iter().copied());
    }
    let all: BTreeSet<_> = turns.iter().copied().filter(|_| turns.len() > 1).collect();
    for archive in all {
        let record = archive.concurrent()?;
        match opened.store.head(&record).await {
            Ok(_) => _ = concurrent.insert(archive),
            Err(archive::Error::NotFound(_)) if concurrent.contains(archive) && !dry_run => {
                opened.store.put_if_absent(&record, Bytes::from_static(b"{}\n"), None).await?;
            }
            Err(archive::Error::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(concurrent)
}

/// Groups the backups for the rules, each group newest first. The backups of a cluster before and after a restore are one
/// group. Each concurrent archive has its own, so that it does not push out the backups of another cluster.
fn histories<'a, T>(
    backups: Vec<(&'a ArchivePath, T)>,
    concurrent: &BTreeSet<&ArchivePath>,
) -> Vec<Vec<(&'a ArchivePath, T)>> {
    if !concurrent.is_empty() {
        output::remark(
            "several clusters are backed up by turns under this name; the rules hold for each alone",
        );
    }
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (archive, backup) in backups {
        let group = concurrent.contains(archive).then_some(archive);
        groups.entry(group).or_default().push((archive, backup));
    }
    groups.into_values().collect()
}

/// The folder of the selected cluster, or of its UID if one is given. It may contain only abandoned uploads.
async fn folder_of_cluster(opened: &OpenStore, scope: &ScopeArgs) -> anyhow::Result<Option<Key>> {
    let mut archives = catalogue::archives(&*opened.store, None).await?;
    archives.retain(|archive| super::opened::is_selected(scope, archive));
    super::opened::refuse_several_clusters(archives.iter())?;
    let folder = |archive: &ArchivePath| match scope.uid {
        Some(_) => archive.folder(),
        None => ArchivePath::folder_of_name(archive.namespace(), archive.cluster()),
    };
    Ok(archives.first().map(folder).transpose()?)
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
            "and {leftovers} objects of uploads that were abandoned over a day ago"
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
