//! The backups that stay for 14 days although no rule of the policy selects them.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use super::backup::Backup;
use super::key_drops::{KeyDrop, highest_seen, key_drops};

const HOLD: SignedDuration = SignedDuration::from_hours(14 * 24);

/// A backup from before most keys vanished.
#[derive(Clone, Debug, PartialEq)]
pub struct Hold {
    /// The backup that has the keys.
    pub backup: Arc<Backup>,
    /// The start of the first backup that lacks them.
    pub since: Timestamp,
}

/// Some queues empty every night, so only the newest hold counts, and the one with the most keys.
pub(super) fn before_key_drops(newest_first: &[Arc<Backup>], now: Timestamp) -> Vec<Hold> {
    let mut drops = key_drops(newest_first.iter().map(|it| &**it));
    drops.retain(|it| !spans_deleted_backup(it, newest_first));
    let hold = |backup: &Arc<Backup>| {
        let found = drops.iter().find(|it| it.earlier.is(backup)).map(|it| it.later.id.start());
        let since = backup.listed.as_ref().and_then(|it| it.dropped).or(found)?;
        let may_be_intact = backup.is_good() || backup.stored.is_unread;
        (may_be_intact && lasts(backup, since, now)).then(|| Hold { backup: backup.clone(), since })
    };
    // Of equal ones, `max_by_key` returns the last.
    let all: Vec<_> = newest_first.iter().rev().filter_map(hold).collect();
    let newest = all.iter().max_by_key(|it| it.since);
    let largest = all.iter().max_by_key(|it| (it.backup.live_keys, it.since));
    newest.into_iter().chain(largest.filter(|it| Some(*it) != newest)).cloned().collect()
}

/// Otherwise each backup that a user releases would pass its hold to the one before.
fn spans_deleted_backup(KeyDrop { earlier, later, .. }: &KeyDrop, all: &[Arc<Backup>]) -> bool {
    let seen = all.iter().find(|it| later.is(it)).and_then(|it| highest_seen(it, &earlier.archive));
    seen.is_some_and(|id| !all.iter().any(|it| it.id == id && it.archive == earlier.archive))
}

/// Whether a `Backup` object has requested it recently. That order has the object's UID as its ID, while the orders of
/// the operator and the sidecar begin with a word.
pub(super) fn is_requested(backup: &Backup, now: Timestamp) -> bool {
    let is_uid = |id: &str| {
        id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && id.chars().all(|it| it == '-' || it.is_ascii_hexdigit())
    };
    backup.stored.reason == "on-demand"
        && backup.stored.request.as_deref().is_some_and(is_uid)
        && lasts(backup, backup.id.start(), now)
}

fn lasts(backup: &Backup, since: Timestamp, now: Timestamp) -> bool {
    let released = backup.listed.as_ref().and_then(|it| it.released);
    now.duration_since(since) < HOLD && released < Some(since)
}
