//! The backups of a cluster, as the backup sidecar lists them, and the state of an ordered one.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

/// The backups of this cluster. [`RestoreSource`] is a backup of another one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Archive {
    /// The cluster has no backup policy.
    #[default]
    NoPolicy,
    /// The sidecar does not answer, for this reason.
    Unknown(String),
    /// The sidecar answered first about the order and then with the list, so a stored order is in the list.
    Known {
        /// The usable backups, in any order.
        backups: Vec<BackupRef>,
        /// The backups that cannot be restored, in any order.
        unusable: Vec<UnusableBackup>,
        /// The state of the order that the record names ([`Record::order_id`]).
        order: OrderState,
    },
}

/// A backup, pinned by the digest of its manifest.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BackupRef {
    /// Its id in the archive.
    pub id: String,
    /// The SHA-256 of its manifest.
    pub manifest_digest: String,
    /// Where it is stored. Only the restore reads this.
    pub location: String,
    /// The last revision in it.
    pub revision: i64,
    /// The last log entry in it, if known.
    pub applied: Option<u64>,
    /// The etcd cluster ID, if known. Revisions can be compared only within one etcd cluster.
    pub cluster_id: Option<u64>,
    /// When it was finished.
    pub finished: Timestamp,
}

/// A stored backup that cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusableBackup {
    /// Its id in the archive.
    pub id: String,
    /// The last revision in it.
    pub revision: i64,
    /// When it was finished.
    pub finished: Timestamp,
    /// The reason.
    pub why: String,
    /// A later version wrote it, so it may be usable.
    pub is_unread: bool,
}

impl UnusableBackup {
    pub(crate) fn age(&self) -> (i64, Timestamp, &str) {
        (self.revision, self.finished, &self.id)
    }
}

impl BackupRef {
    /// The order of one cluster's backups. Revisions only grow, since a recovery raises them. The times come from
    /// clocks that may be wrong.
    pub(crate) fn age(&self) -> (i64, Timestamp, &str) {
        (self.revision, self.finished, &self.id)
    }

    pub(crate) fn is_newer(&self, than: &Self) -> bool {
        self.age() > than.age()
    }
}

/// The state of an ordered backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderState {
    /// The sidecar does not know the order.
    None,
    /// It waits for its turn, or for another try.
    Pending {
        /// The last error.
        why: Option<String>,
    },
    /// The backup is being stored.
    Uploading,
    /// The backup is stored.
    Stored(BackupRef),
    /// The order has failed.
    Failed {
        /// The sidecar's error.
        why: String,
        /// When it failed.
        at: Timestamp,
    },
}

impl OrderState {
    /// What an order that is not stored yet waits for.
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Pending { why: Some(why) } | Self::Failed { why, .. } => {
                format!("the backup failed and will be retried: {why}")
            }
            Self::None | Self::Pending { why: None } => "the backup is queued".into(),
            Self::Uploading | Self::Stored(_) => "storing a backup".into(),
        }
    }
}

/// When a caller orders a backup again after a failure, and when it stops waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OrderRetry {
    /// Time from a failure to the next order. Without it a failure is final.
    pub after: Option<SignedDuration>,
    /// From this time on the caller goes on without the backup. Without it the caller waits.
    pub until: Option<Timestamp>,
}

/// What the caller of an order does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderStep<'a> {
    /// It orders the backup.
    Order,
    /// It asks for the state of the order later.
    Wait,
    /// It orders the backup under another ID, since a failed order stays failed.
    TryAgain,
    /// It goes on with this stored backup.
    Done(&'a BackupRef),
    /// It goes on without a backup.
    GiveUp,
}

impl<'a> OrderStep<'a> {
    /// The step after this answer; `None` when the sidecar does not answer.
    pub fn next(answer: Option<&'a OrderState>, retry: &OrderRetry, now: Timestamp) -> Self {
        // The time of a failure is of the sidecar's clock: one that is far ahead delays nothing.
        let is_due = |at: Timestamp, after| now.duration_since(at).abs() >= after;
        match (answer, retry.after) {
            (Some(OrderState::Stored(backup)), _) => Self::Done(backup),
            _ if retry.until.is_some_and(|until| now >= until) => Self::GiveUp,
            (Some(OrderState::None), _) => Self::Order,
            (Some(OrderState::Failed { .. }), None) => Self::GiveUp,
            (Some(OrderState::Failed { at, .. }), Some(after)) if is_due(*at, after) => {
                Self::TryAgain
            }
            _ => Self::Wait,
        }
    }
}

/// The backup of another cluster from which this one gets its data. A new cluster needs it for `spec.restore` and for a
/// copy of a running etcd, and a cluster that has lost all data before its first backup needs it again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RestoreSource {
    /// No backup is needed, or the recorded one is still the right one.
    #[default]
    None,
    /// First the running etcd that is copied must refuse writes, or accept them again since it is not copied any more.
    ToFreeze(bool),
    /// The same as [`Self::None`]. The backup with this id is the one before the recorded one.
    Before(String),
    /// Not known yet, for this reason.
    Unresolved(String),
    /// There is no such backup. The message says what was asked for.
    Missing(String),
    /// This one.
    Found {
        /// The backup.
        backup: BackupRef,
    },
}

impl Archive {
    /// The usable backups.
    pub fn backups(&self) -> &[BackupRef] {
        match self {
            Self::Known { backups, .. } => backups,
            Self::NoPolicy | Self::Unknown(_) => &[],
        }
    }

    /// The backups that a recovery may use after a restore in place has undone the changes up to this revision.
    #[must_use]
    pub fn after(mut self, undone: Option<i64>) -> Self {
        if let (Self::Known { backups, unusable, .. }, Some(undone)) = (&mut self, undone) {
            backups.retain(|backup| backup.revision > undone);
            unusable.retain(|backup| backup.revision > undone);
        }
        self
    }

    /// Whether this backup is stored.
    pub(crate) fn holds(&self, backup: &BackupRef) -> bool {
        // Backups of earlier versions do not record the last log entry.
        let is_it = |it: &BackupRef| BackupRef { applied: backup.applied, ..it.clone() } == *backup;
        self.backups().iter().any(is_it)
    }

    /// The newest usable backup that is not in `refused`.
    pub(crate) fn newest(&self, refused: &BTreeSet<String>) -> Option<&BackupRef> {
        let usable = self.backups().iter().filter(|backup| !refused.contains(&backup.id));
        usable.max_by_key(|backup| backup.age())
    }

    /// The backup to restore when a survivor's data is stored as `saved`. Another backup of the same etcd cluster may
    /// go further, since the survivor may have lagged. It is never one that holds less.
    pub(crate) fn with_most_data<'a>(
        &'a self,
        saved: &'a BackupRef,
        cluster_id: Option<u64>,
        refused: &BTreeSet<String>,
    ) -> Option<&'a BackupRef> {
        let same = |backup: &&BackupRef| {
            cluster_id.is_some()
                && backup.cluster_id == cluster_id
                && backup.position() >= saved.position()
        };
        let further = self.backups().iter().filter(same);
        let usable = further.chain([saved]).filter(|backup| !refused.contains(&backup.id));
        usable.max_by_key(|backup| (backup.position(), *backup == saved, &backup.id))
    }
}

/// How far a member's data goes. Users, leases and alarms change without a new revision, so the log decides between
/// equal revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DataPosition {
    /// The last revision of the keys.
    pub revision: i64,
    /// The last applied log entry.
    pub applied: u64,
}

impl BackupRef {
    /// Whether this backup holds all data of a member of the same etcd cluster. Without a known log entry the revision
    /// decides.
    pub(crate) fn contains(&self, held: DataPosition) -> bool {
        let applied = self.applied.unwrap_or(u64::MAX);
        held <= DataPosition { revision: self.revision, applied }
    }

    /// Whether a member of the same etcd cluster holds all data of this backup.
    pub(crate) fn is_in(&self, held: DataPosition) -> bool {
        held >= DataPosition { revision: self.revision, applied: self.applied.unwrap_or_default() }
    }

    /// The order of one etcd cluster's backups by how much they hold.
    pub(crate) fn position(&self) -> (i64, Option<u64>) {
        (self.revision, self.applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(1_800_000_000 + second)
    }

    fn backup() -> BackupRef {
        BackupRef {
            id: "b-1".into(),
            manifest_digest: "ab".into(),
            location: "s3://b".into(),
            revision: 7,
            applied: None,
            cluster_id: None,
            finished: at(0),
        }
    }

    fn failed() -> OrderState {
        OrderState::Failed { why: "the store is full".into(), at: at(0) }
    }

    #[test]
    fn an_order_is_given_once_and_waited_for_until_it_is_stored() {
        let retry = OrderRetry::default();
        let next =
            |answer: &OrderState| format!("{:?}", OrderStep::next(Some(answer), &retry, at(9_999)));
        assert_eq!(next(&OrderState::None), "Order");
        assert_eq!(next(&OrderState::Pending { why: Some("the store is full".into()) }), "Wait");
        assert_eq!(next(&OrderState::Uploading), "Wait");
        assert!(next(&OrderState::Stored(backup())).starts_with("Done"));
        assert_eq!(OrderStep::next(None, &retry, at(9_999)), OrderStep::Wait);
    }

    #[test]
    fn a_failure_is_final_or_followed_by_another_order() {
        let failed = failed();
        let next = |after: Option<i64>, now| {
            let after = after.map(SignedDuration::from_secs);
            OrderStep::next(Some(&failed), &OrderRetry { after, until: None }, at(now))
        };
        assert_eq!(next(None, 9_999), OrderStep::GiveUp);
        assert_eq!(next(Some(0), 0), OrderStep::TryAgain);
        assert_eq!(next(Some(30), 29), OrderStep::Wait);
        assert_eq!(next(Some(30), 30), OrderStep::TryAgain);
        assert_eq!(next(Some(30), -86_400), OrderStep::TryAgain, "the sidecar's clock is ahead");
    }

    #[test]
    fn a_caller_with_a_limit_waits_no_longer_and_takes_what_is_stored_even_then() {
        let retry = OrderRetry { after: Some(SignedDuration::ZERO), until: Some(at(60)) };
        let stored = OrderState::Stored(backup());
        for answer in [None, Some(&OrderState::None), Some(&OrderState::Uploading), Some(&failed())]
        {
            assert_ne!(OrderStep::next(answer, &retry, at(59)), OrderStep::GiveUp, "{answer:?}");
            assert_eq!(OrderStep::next(answer, &retry, at(60)), OrderStep::GiveUp, "{answer:?}");
        }
        assert_eq!(OrderStep::next(Some(&stored), &retry, at(60)), OrderStep::Done(&backup()));
    }
}
