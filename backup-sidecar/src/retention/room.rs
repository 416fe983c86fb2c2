//! Frees the room on a volume that only the defaults occupy: first the older backups, then the change log, each oldest
//! first. What the user has asked for never gives way, nor do the last five backups and the held ones. Only if the next
//! backup would not fit otherwise do the held ones count among those five.

use archive::Result;
use archive::deleting::log::{self, Expired};
use archive::deleting::prune::Pruned;
use archive::deleting::retention::{Fate, Policy};
use archive::formats::layout::ArchivePath;
use archive::listing::inventory::Contents;
use archive::stores::Store;
use archive_reader::{Decision, Inventory, LogRule, Rules};
use jiff::{SignedDuration, Timestamp};

use super::delete_unwanted;

/// The least that a file occupies.
const BLOCK: u64 = 4096;
/// The most room that is reserved for what the log writes between two checks.
const LARGEST_HEADROOM: u64 = 256 << 20;

/// The state of a volume, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    pub(crate) free: u64,
    pub(crate) capacity: u64,
    /// The expected size of the next backup.
    pub(crate) backup: u64,
}

impl Room {
    /// What the next backup needs, even if the database has grown.
    fn reserved(self) -> u64 {
        self.backup.saturating_add(self.backup / 4)
    }

    /// How much must be freed.
    pub(crate) fn shortage(self) -> u64 {
        let headroom = LARGEST_HEADROOM.min(self.capacity / 20);
        self.reserved().saturating_add(headroom).saturating_sub(self.free)
    }

    /// Whether the default log must pause. A paused one waits for its headroom, because resuming may cost a backup.
    pub(crate) fn pauses_log(self, is_paused: bool) -> bool {
        if is_paused { self.shortage() > 0 } else { self.free < self.reserved() }
    }
}

/// How much of the change log may give way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Yields {
    /// The user has asked for it.
    Nothing,
    /// The changes before the newest backup.
    OlderParts,
    /// It has paused, so all of it once a backup has its last change.
    AllIfBackedUp,
    /// It has paused, and the volume has still refused a backup of the running etcd.
    All,
}

enum Deletion {
    Backup(Decision),
    Log(Expired),
}

/// Deletes until `room` has no shortage or nothing more may go, and adds what was freed to it. The sizes are counted,
/// because some file systems report freed space late.
pub(crate) async fn make<Listing: Future<Output = Result<Inventory>>>(
    (store, archive): (&dyn Store, &ArchivePath),
    list: impl Fn() -> Listing,
    rules: &Rules,
    yields: Yields,
    room: &mut Room,
) -> Result<Pruned> {
    let mut all = Pruned::default();
    while room.shortage() > 0 {
        let inventory = list().await?;
        // Changes that no backup has are not given up in vain.
        let pieces = inventory.runs_of(archive).iter().flat_map(|stored| &stored.run.pieces);
        let helps =
            room.free.saturating_add(pieces.map(|it| it.size.max(BLOCK)).sum()) >= room.backup;
        let yields = if helps { yields } else { yields.min(Yields::AllIfBackedUp) };
        let displaced =
            || displaced_by_hold(&inventory, rules, yields).filter(|_| room.free < room.backup);
        let sizes: Vec<_> = match next(&inventory, archive, rules, yields).or_else(displaced) {
            None => break,
            Some(Deletion::Backup(decision)) => {
                let pruned = delete_unwanted(store, &decision).await;
                if pruned.deleted.is_empty() {
                    break;
                }
                all.deleted.extend(pruned.deleted);
                decision.verdicts.iter().map(|(backup, _)| backup.stored.stored_size).collect()
            }
            Some(Deletion::Log(mut expired)) => {
                tracing::info!(
                    "the volume is short of room, so the oldest part of the change log is deleted"
                );
                expired.delete(store, archive).await?;
                expired.pieces.sort_unstable();
                let runs = inventory.runs_of(archive).iter().map(|stored| &stored.run);
                let pieces = runs.flat_map(|run| run.pieces.iter().map(|piece| (run.id, piece)));
                let gone = pieces.filter(|(run, piece)| {
                    let step = archive::formats::log::Step { piece: piece.name, run: *run };
                    expired.pieces.binary_search(&step).is_ok()
                });
                gone.map(|(_, piece)| piece.size).collect()
            }
        };
        let freed = sizes.into_iter().map(|size| size.max(BLOCK)).fold(0, u64::saturating_add);
        room.free = room.free.saturating_add(freed.max(BLOCK));
    }
    Ok(all)
}

/// What goes next.
fn next(
    inventory: &Inventory,
    archive: &ArchivePath,
    rules: &Rules,
    yields: Yields,
) -> Option<Deletion> {
    let mut rules = rules.clone();
    let unwanted = oldest_unwanted(inventory, &rules);
    if rules.policy.is_default {
        rules.policy.keep_daily = None;
    }
    let daily = || oldest_unwanted(inventory, &rules);
    let mut rules = Rules { policy: Policy { is_default: false, ..rules.policy }, ..rules.clone() };
    let found = unwanted.or_else(daily).or_else(|| oldest_unwanted(inventory, &rules));
    if found.is_some() || yields == Yields::Nothing {
        return found;
    }
    // The log is cut at one backup after the other. The backup that it began with then becomes unwanted.
    let now = rules.store_time;
    let mut bases = inventory.bases(archive, now);
    bases.sort_by_key(|base| base.committed);
    for keep in
        bases.iter().map(|base| now.duration_since(base.committed).max(SignedDuration::ZERO))
    {
        let expired = inventory.expired(archive, keep, now);
        if !expired.pieces.is_empty() {
            return Some(Deletion::Log(expired));
        }
        rules.log = LogRule::StoredAnd(keep);
        if let found @ Some(_) = oldest_unwanted(inventory, &rules) {
            return found;
        }
    }
    if yields == Yields::All {
        // Only a restore that is reading the log still keeps it.
        bases.iter_mut().filter(|base| !base.is_read).for_each(|base| base.revision = u64::MAX);
    }
    let runs = inventory.archives.get(archive).map(Contents::listed_runs)?;
    let whole = log::discontinued(&runs, &bases, Timestamp::MAX);
    let is_due = yields >= Yields::AllIfBackedUp && !whole.pieces.is_empty();
    (is_due && !archive_reader::awaits_choice(inventory, archive)).then_some(Deletion::Log(whole))
}

fn displaced_by_hold(inventory: &Inventory, rules: &Rules, yields: Yields) -> Option<Deletion> {
    let held = u32::try_from(inventory.decide(rules).holds.len()).ok().filter(|held| *held > 0)?;
    // 0 means all.
    let fewer = |number: u32| number.saturating_sub(held).max(number.min(1));
    let mut rules = rules.clone();
    if yields != Yields::Nothing {
        // The log has given way already, so no backup stays for the period that it would cover.
        rules.log = LogRule::Stored;
    }
    let policy = &mut rules.policy;
    policy.keep_daily.take_if(|_| policy.is_default);
    (policy.keep_last, policy.max_backups) =
        (policy.keep_last.map(fewer), policy.max_backups.map(fewer));
    oldest_unwanted(inventory, &rules)
}

fn oldest_unwanted(inventory: &Inventory, rules: &Rules) -> Option<Deletion> {
    let decision = inventory.decide(rules);
    let oldest = decision.verdicts.iter().rfind(|(_, verdict)| verdict.fate == Fate::Delete);
    let (backup, mut verdict) = oldest?.clone();
    "the volume is short of room".clone_into(&mut verdict.why);
    Some(Deletion::Backup(Decision { verdicts: vec![(backup, verdict)], ..decision }))
}
