//! `prune`: deletes the backups that no rule keeps.

use std::{collections::BTreeSet, sync::Arc};

use anyhow::{bail, ensure};
use archive::Error;
use archive::deleting::prune::Pruned;
use archive::deleting::retention::{Fate, Verdict};
use archive::deleting::{abandoned, keep};
use archive_reader::{Backup, Decision, FileSource, Inventory, Rules, object_url};

use super::list::check_folders;
use crate::clock::now;
use crate::flags::args::{KeepArgs, ScopeArgs, StoreArgs};
use crate::reading::opened::OpenStore;
use crate::retention::{self, key_drop::KeyDropArgs};
use crate::terminal::output;
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
#[command(mut_group("keep", |group| group.required(true)))]
pub(crate) struct PruneArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
    #[command(flatten)]
    pub keep: KeepArgs,
    #[command(flatten)]
    pub key_drop: KeyDropArgs,

    /// Keep this backup permanently, regardless of the rules of this and later calls. Can be repeated
    #[arg(long = "keep", value_name = "ID")]
    pub keep_ids: Vec<String>,

    /// Undo --keep for this backup, or release it if it is held because most keys vanished. Can be repeated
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
        output::note(none);
        return check_folders(&opened, "pruned");
    };
    let store = &*opened.store;
    let mut inventory = opened.reader.inventory().await?;
    let mut released = Vec::new();
    let unmarked = set_kept(&opened, &mut inventory, &args, &mut released).await?;
    let mut rules = Rules::new(args.keep.into(), now());
    rules.policy.skips_hold = !args.key_drop.hold_before_key_drop;
    // Reading the store's clock writes an object, so a dry run uses the local clock.
    if !args.dry_run {
        rules = retention::with_store_time(store, &inventory, rules).await?;
    }
    let decision = inventory.decide(&rules);
    let left = abandoned::find(store, &folder, rules.now).await?;
    drop(bar);
    decision.warnings.iter().chain(&inventory.damage(|_| true)).for_each(output::warn);
    if !decision.concurrent.is_empty() {
        output::note(
            "several running clusters share this name, so the rules apply to each separately",
        );
    }
    print_verdicts(&decision.verdicts, left.len(), args.store.json)?;
    explain_imports(&opened, &inventory, &decision)?;
    if args.dry_run {
        output::note("nothing was deleted; to apply this plan, run it again without --dry-run");
        return check_judged(&opened, &decision);
    }
    let bar = Bar::new("deleting", opened.is_quiet);
    let pruned = retention::carry_out(store, &inventory, &decision).await?;
    let removed = abandoned::remove(store, &left).await;
    for backup in unmarked {
        keep::begin(store, &backup.archive, backup.id).await?;
    }
    for backup in released {
        keep::release(store, &backup.archive, backup.id, now()).await?;
    }
    drop(bar);
    removed?;
    check(&pruned)?;
    check_judged(&opened, &decision)
}

fn check_judged(opened: &OpenStore, decision: &Decision) -> anyhow::Result<()> {
    check_folders(opened, "pruned")?;
    ensure!(decision.warnings.is_empty(), retention::UNJUDGED);
    Ok(())
}

/// The last backup of a UID stays until it is restored, which surprises those who import several files under one name.
fn explain_imports(
    opened: &OpenStore,
    inventory: &Inventory,
    decision: &Decision,
) -> anyhow::Result<()> {
    let staying = decision.verdicts.iter().filter(|(_, verdict)| verdict.fate == Fate::Keep);
    let mut archives: BTreeSet<_> = staying.map(|(backup, _)| &backup.archive).collect();
    archives.retain(|archive| archive.uid().starts_with(FileSource::UID_PREFIX));
    let backups = inventory.catalog.backups.iter();
    let kept = backups.filter(|it| it.listed.as_ref().is_some_and(|listed| listed.is_kept));
    for wanted in kept.chain(inventory.catalog.latest()) {
        archives.remove(&wanted.archive);
    }
    if archives.is_empty() {
        return Ok(());
    }
    output::note(
        "note: each imported file has its own UID, and retention keeps the last backup of a UID. To delete an \
         earlier import, delete its folder:",
    );
    for archive in archives {
        output::note(format!("  {}", object_url(&opened.location.to_string(), &archive.folder()?)));
    }
    Ok(())
}

/// Sets or clears the keep marks, in the inventory and, unless this is a dry run, in the store. Returns the backups whose
/// mark must wait until the deletions have made room, as the marks of those in `released` always do.
async fn set_kept(
    opened: &OpenStore,
    inventory: &mut Inventory,
    args: &PruneArgs,
    released: &mut Vec<Arc<Backup>>,
) -> anyhow::Result<Vec<Arc<Backup>>> {
    let mut unmarked = Vec::new();
    let keep = args.keep_ids.iter().map(|id| (id, true));
    for (id, is_kept) in keep.chain(args.unkeep_ids.iter().map(|id| (id, false))) {
        let backup = opened.for_reading().backup(id).await?;
        let is_same = |one: &Backup| one.id == backup.id && one.archive == backup.archive;
        if args.dry_run {
            // The store stays unchanged.
        } else if is_kept {
            match keep::begin(&*opened.store, &backup.archive, backup.id).await {
                Err(Error::Full(_)) => unmarked.push(backup.clone()),
                marked => marked?,
            }
        } else {
            unmarked.retain(|one| !is_same(one));
            released.push(backup.clone());
            keep::end(&*opened.store, &backup.archive, backup.id).await?;
        }
        for one in inventory.catalog.backups.iter_mut().filter(|one| is_same(one)) {
            if let Some(listed) = &mut Arc::make_mut(one).listed {
                listed.is_kept = is_kept;
                listed.released = if is_kept { listed.released } else { Some(now()) };
            }
        }
    }
    Ok(unmarked)
}

fn print_verdicts(
    verdicts: &[(Arc<Backup>, Verdict)],
    leftovers: usize,
    is_json: bool,
) -> anyhow::Result<()> {
    let word = |verdict: &Verdict| match verdict.fate {
        Fate::Keep => "keep",
        Fate::Delete => "delete",
        Fate::Later => "later",
    };
    if is_json {
        let all = verdicts.iter().map(|(backup, one)| {
            serde_json::json!({
                "id": one.id, "clusterUid": backup.archive.uid(), "fate": word(one), "why": one.why
            })
        });
        let all: Vec<_> = all.collect();
        return output::json(&serde_json::json!({"backups": all, "abandonedObjects": leftovers}));
    }
    let rows: Vec<_> = verdicts
        .iter()
        .map(|(backup, one)| {
            [one.id.to_string(), word(one).to_owned(), backup.archive.to_string(), one.why.clone()]
        })
        .collect();
    output::table(["ID", "FATE", "CLUSTER", "WHY"], &rows)?;
    if leftovers > 0 {
        let objects = output::counted(leftovers, "object");
        output::line(format!("and {objects} from uploads that were abandoned over a day ago"))?;
    }
    Ok(())
}

fn check(Pruned { later, failed, .. }: &Pruned) -> anyhow::Result<()> {
    if !later.is_empty() {
        let locked = output::counted(later.len(), "locked backup");
        output::warn(format!("{locked} cannot be deleted yet; run this again later"));
    }
    match failed.first() {
        Some((id, error)) => bail!("{} could not be deleted, such as {id}: {error}", failed.len()),
        None => Ok(()),
    }
}
