//! etcd's users beside those of the newest backup, and the backups that follow from a difference. No I/O.

use std::time::Duration;

use api::decisions::recoverability::pause_after;
use archive::formats::layout::BackupId;
use archive::formats::log::{Auth, UsersChanged};
use archive::formats::manifest::Manifest;
use etcd::ClusterId;
use jiff::Timestamp;
use tokio::time::Instant;

use crate::checks::Difference;

/// How long the next change waits for an ordered backup that does not appear.
const ORDER_TIMEOUT: Duration = Duration::from_mins(5);

/// The result of one poll.
pub(super) struct Observed {
    pub(super) cluster: ClusterId,
    pub(super) auth: Auth,
    pub(super) revision: u64,
    /// The applied index that the member has if no Raft entry follows the request for `auth`.
    pub(super) idle_index: u64,
    pub(super) storage_version: String,
}

/// The result of the last comparison.
#[derive(Clone, Copy, Default)]
enum Stored {
    #[default]
    Unknown,
    /// This backup and all later ones have the users. Without one, the log orders its first backup anyway.
    Since(Option<BackupId>),
    Lacks(UsersChanged),
}

#[derive(Default)]
pub(super) struct Pair {
    live: Option<Observed>,
    /// When this process last saw the users change.
    changed: Option<Timestamp>,
    stored: Stored,
    difference: Difference,
    /// The oldest change that no order names yet. A restore needs that ID to choose the backup with the right users, so
    /// no other backup replaces it.
    unnamed: Option<UsersChanged>,
    /// Turning authentication on does not wait, because a restore has no passwords until the next backup.
    is_urgent: bool,
    /// The request, the start and the end of the newest backup at the last comparison.
    newest: Option<(Option<String>, (Timestamp, Timestamp))>,
    /// When the backup was ordered that has not appeared yet.
    awaited: Option<Timestamp>,
    /// The time of the last order, and how many there were for these users.
    ordered: Option<(Instant, u32)>,
}

impl Pair {
    pub(super) fn live(&self) -> Option<&Observed> {
        self.live.as_ref()
    }

    pub(super) fn differs_since(&self) -> Option<Timestamp> {
        self.difference.since()
    }

    pub(super) fn see(&mut self, observed: Observed, now: Timestamp) {
        match self.live.take().filter(|last| last.cluster == observed.cluster) {
            Some(last) if last.auth == observed.auth => {}
            Some(last) => {
                // The exact revision is unknown. If authentication was enabled, use the earlier one, so that a restore
                // never drops passwords.
                let has_closed = observed.auth.enabled && !last.auth.enabled;
                let revision = if has_closed { last.revision } else { observed.revision };
                self.is_urgent |= has_closed;
                self.unnamed.get_or_insert(UsersChanged { revision });
                (self.changed, self.stored) = (Some(now), Stored::Unknown);
            }
            None => *self = Self::default(),
        }
        self.live = Some(observed);
    }

    /// `newest` is the newest good backup, if that is known without a request.
    pub(super) fn needs_comparison(&self, newest: Option<BackupId>) -> bool {
        match self.stored {
            Stored::Since(first) => newest.is_some() && newest < first,
            Stored::Unknown | Stored::Lacks(_) => true,
        }
    }

    pub(super) fn compare(&mut self, newest: Option<&Manifest>, now: Timestamp) {
        self.newest = newest.map(|it| (it.request.clone(), (it.started, it.finished)));
        self.awaited
            .take_if(|time| newest.is_some_and(|it| it.started.as_second() >= time.as_second()));
        let lacking = newest.and_then(|backup| self.lacking_in(backup));
        self.difference.update(lacking.is_some(), newest.map_or(now, |it| it.started), now);
        self.stored = match (lacking, self.stored) {
            (None, _) => Stored::Since(newest.map(|backup| backup.id)),
            (Some(_), Stored::Lacks(change)) | (Some(change), _) => Stored::Lacks(change),
        };
    }

    fn lacking_in(&self, backup: &Manifest) -> Option<UsersChanged> {
        let live = self.live.as_ref()?;
        if live.auth.enabled && !backup.auth_enabled {
            return Some(UsersChanged { revision: backup.revision });
        }
        let is_outdated = match backup.auth_revision.valid().copied() {
            // A reverted disk has a lower revision. After a change, the backup may instead be newer than the last poll.
            Some(stored) if self.changed.is_none() => stored != live.auth.revision,
            Some(stored) => stored < live.auth.revision,
            // Nothing shows which users it has.
            None if backup.auth_enabled => true,
            // A manifest has that revision only with authentication.
            None => self.changed.is_some_and(|it| it.as_second() > backup.started.as_second()),
        };
        // The log of a restored cluster starts with a backup anyway.
        let is_same_etcd = backup.cluster.etcd_cluster_id.0 == live.cluster.0;
        (is_same_etcd && is_outdated).then_some(UsersChanged { revision: live.revision })
    }

    /// The first order for a change that was seen, once the limit allows it.
    pub(super) fn order_for_change(&mut self, now: Timestamp) -> Option<String> {
        let is_busy = self.awaited.is_some()
            && self.ordered.is_some_and(|(time, _)| time.elapsed() <= ORDER_TIMEOUT);
        let is_rested = self
            .newest
            .as_ref()
            .is_none_or(|(request, span)| UsersChanged::may_follow(request.as_deref(), *span, now));
        let change = self.unnamed.take_if(|_| self.is_urgent || !is_busy && is_rested)?;
        (self.is_urgent, self.awaited) = (false, Some(now));
        self.ordered = Some((Instant::now(), 1));
        Some(change.order(now))
    }

    /// An order for as long as the newest backup lacks the users, whatever became of the earlier orders.
    pub(super) fn order_for_difference(&mut self, now: Timestamp) -> Option<String> {
        let Stored::Lacks(change) = self.stored else { return None };
        // The pauses begin at ten minutes, because the last backup may still be running.
        let is_early = self.ordered.is_some_and(|(time, count)| {
            time.elapsed() <= pause_after(count.saturating_add(1)).unsigned_abs()
        });
        if is_early || self.unnamed.is_some() {
            return None;
        }
        let count = self.ordered.map_or(1, |(_, count)| count.saturating_add(1));
        self.ordered = Some((Instant::now(), count));
        Some(change.order(now))
    }
}

#[cfg(test)]
mod tests {
    use archive::formats::{layout::ArchivePath, manifest::Field};

    use super::*;
    use crate::scheduler::tests::world;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn backup(second: i64, auth: Auth) -> Manifest {
        let archive = ArchivePath::new("shop", "kv", "u1").unwrap();
        let mut manifest = world::manifest(&archive, 5, at(second), at(second));
        (manifest.auth_enabled, manifest.cluster.etcd_cluster_id.0) = (auth.enabled, 7);
        if auth.enabled {
            manifest.auth_revision = Field::new(auth.revision);
        }
        manifest
    }

    /// One round. Returns whether it orders a backup, and since when the users differ.
    fn poll(
        pair: &mut Pair,
        auth: Auth,
        newest: &Manifest,
        second: i64,
    ) -> (bool, Option<Timestamp>) {
        let (cluster, now, storage_version) = (ClusterId(7), at(second), String::new());
        pair.see(Observed { cluster, auth, revision: 5, idle_index: 9, storage_version }, now);
        let order = pair.order_for_change(now);
        if pair.needs_comparison(Some(newest.id)) {
            pair.compare(Some(newest), now);
        }
        (order.or(pair.order_for_difference(now)).is_some(), pair.differs_since())
    }

    #[tokio::test(start_paused = true)]
    async fn users_differ_and_get_backups_for_as_long_as_no_backup_has_them() {
        for (was_enabled, enabled) in [(true, true), (false, false), (false, true), (true, false)] {
            let (before, after) =
                (Auth { revision: 3, enabled: was_enabled }, Auth { revision: 4, enabled });
            let (old, new) = (backup(0, before), backup(800, after));
            let mut pair = Pair::default();
            assert_eq!(poll(&mut pair, before, &old, 10), (false, None));
            assert_eq!(poll(&mut pair, after, &old, 20), (true, Some(at(20))));
            assert_eq!(poll(&mut pair, after, &old, 30), (false, Some(at(20))));
            tokio::time::advance(Duration::from_mins(11)).await;
            assert_eq!(
                poll(&mut pair, after, &old, 700),
                (true, Some(at(20))),
                "the order was lost"
            );
            assert_eq!(poll(&mut pair, after, &new, 810), (false, None));
            assert!(!pair.needs_comparison(Some(backup(900, after).id)));
            tokio::time::advance(Duration::from_mins(21)).await;
            assert_eq!(
                poll(&mut pair, after, &old, 1500),
                (true, Some(at(1500))),
                "the backup was lost"
            );
        }
    }

    #[tokio::test]
    async fn backups_for_users_start_at_once_and_take_a_tenth_of_the_time() {
        let auth = |revision| Auth { revision, enabled: true };
        let mut pair = Pair::default();
        let old = backup(0, auth(3));
        assert!(!poll(&mut pair, auth(3), &old, 5).0);
        assert!(poll(&mut pair, auth(4), &old, 10).0);
        assert!(!poll(&mut pair, auth(5), &old, 15).0, "the first one is still running");
        let mut slow = backup(10, auth(4));
        slow.request = Some(UsersChanged { revision: 5 }.order(at(10)));
        slow.finished = at(18);
        let next = (20..200).step_by(5).find(|second| poll(&mut pair, auth(5), &slow, *second).0);
        assert_eq!(next, Some(90));
    }

    #[tokio::test]
    async fn a_restart_does_not_make_a_change_look_new() {
        let old = backup(0, Auth { revision: 3, enabled: true });
        let live = Auth { revision: 4, enabled: true };
        assert_eq!(poll(&mut Pair::default(), live, &old, 900), (true, Some(at(1))));
    }

    #[tokio::test]
    async fn a_backup_with_passwords_but_without_their_revision_is_replaced() {
        let auth = Auth { revision: 3, enabled: true };
        let unknown = Manifest { auth_revision: Field::default(), ..backup(0, auth) };
        assert!(poll(&mut Pair::default(), auth, &unknown, 900).0);
    }
}
