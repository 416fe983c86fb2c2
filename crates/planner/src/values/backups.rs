//! The backups of a cluster, as the backup sidecar lists them.
//!
//! [`OrderState`] is the sidecar's answer to an [order](crate#terms), and [`OrderStep`] is what to do about it.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

/// How messages name [`Archive::Diverged`].
pub(crate) const DIVERGED: &str = "etcd's data went back without a restore";

/// The backups of this cluster. [`RestoreSource`] is the one backup, usually another cluster's, that its data is from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Archive {
    /// The cluster has no backup policy.
    #[default]
    NoPolicy,
    /// The sidecar does not answer, for this reason.
    Unknown(String),
    /// The backups belong to several histories, because etcd's data went back without a restore. Until a person has
    /// chosen one, they count as unknown.
    Diverged,
    /// The sidecar has answered. It was asked for the order's state before the list, so the backup of a stored order is
    /// in the list.
    Known {
        /// The usable backups, in any order.
        backups: Vec<BackupRef>,
        /// The backups that cannot be restored, in any order.
        unusable: Vec<UnusableBackup>,
        /// The state of the order that the status names ([`crate::Record::order_id`]).
        order: OrderState,
    },
}

/// The stored data that the sidecar has read and found intact, because a survivor cannot be backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadBack {
    /// The ID of the backup.
    pub backup: String,
    /// The revision that it reaches with the change log.
    pub revision: i64,
    /// It is of the survivors' etcd cluster, whose history has not diverged.
    pub is_comparable: bool,
    /// The survivors whose users and roles have not changed since the backup.
    pub has_users_of: BTreeSet<u32>,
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
    /// The index of the last Raft log entry in it, if known.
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
    /// It may be intact, but reading it needs a later release or another encryption key. A recovery then waits
    /// instead of restoring an older backup.
    pub is_unread: bool,
}

impl UnusableBackup {
    /// Comparable with [`BackupRef::sort_key`].
    pub(crate) fn sort_key(&self) -> (i64, Timestamp, &str) {
        (self.revision, self.finished, &self.id)
    }
}

impl BackupRef {
    /// Sorts one cluster's backups from oldest to newest. The revision comes first: it only grows, even across a
    /// recovery, whereas clocks may be wrong.
    pub(crate) fn sort_key(&self) -> (i64, Timestamp, &str) {
        (self.revision, self.finished, &self.id)
    }

    pub(crate) fn is_newer(&self, than: &Self) -> bool {
        self.sort_key() > than.sort_key()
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
    /// Decides what to do about an order. `answer` is its state, or `None` if the sidecar does not answer.
    pub fn next(answer: Option<&'a OrderState>, retry: &OrderRetry, now: Timestamp) -> Self {
        // The failure's time comes from the sidecar's clock. With `abs`, a clock that is far ahead does not delay the
        // retry.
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

/// The backup from which this cluster gets its data. For a new cluster, it is another cluster's: that of
/// `spec.restore`, or a snapshot of the running etcd that `spec.adopt` names in mode `Copy`. After a restore in place,
/// it is that restore's backup, which may be the cluster's own. The cluster needs it again if it loses all data before
/// its next backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RestoreSource {
    /// No backup is needed, or the recorded one is still the right one.
    #[default]
    None,
    /// The running etcd that is copied must first be frozen, so that it refuses writes (`true`), or be unfrozen because
    /// `spec.adopt` no longer asks for that (`false`).
    ToFreeze(bool),
    /// The recorded backup is still the right one. This is the ID of the backup before it, which the status suggests if
    /// the restore fails.
    Before(String),
    /// Not known yet, for this reason.
    Unresolved(String),
    /// The backup does not exist or cannot be used, and waiting does not help. The message says why.
    Missing(String),
    /// The backup to restore was found.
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
            Self::NoPolicy | Self::Unknown(_) | Self::Diverged => &[],
        }
    }

    /// Why the backups of a cluster with a backup policy are not known.
    pub(crate) fn why_unknown(&self) -> String {
        match self {
            Self::Unknown(why) => format!("the backup sidecar does not answer: {why}"),
            _ => DIVERGED.to_owned(),
        }
    }

    /// Why the last attempt of the order has failed.
    pub fn failure(&self) -> Option<&str> {
        match self {
            Self::Known { order: OrderState::Failed { why, .. }, .. } => Some(why),
            Self::Known { order: OrderState::Pending { why }, .. } => why.as_deref(),
            _ => None,
        }
    }

    /// Drops the backups up to `undone`, the last revision that a restore in place has undone. A recovery must not
    /// bring back the data from before that restore. Later backups stay, because the restored etcd continues at a
    /// higher revision. With `None`, all backups stay.
    #[must_use]
    pub fn after(mut self, undone: Option<i64>) -> Self {
        if let (Self::Known { backups, unusable, .. }, Some(undone)) = (&mut self, undone) {
            backups.retain(|backup| backup.revision > undone);
            unusable.retain(|backup| backup.revision > undone);
        }
        self
    }

    pub(crate) fn holds(&self, backup: &BackupRef) -> bool {
        // `applied` is left out of the comparison, because a status or a list from an earlier release lacks it.
        let is_same =
            |listed: &BackupRef| BackupRef { applied: backup.applied, ..listed.clone() } == *backup;
        self.backups().iter().any(is_same)
    }

    /// The newest usable backup. `refused` has the IDs of backups that have already failed to restore.
    pub(crate) fn newest(&self, refused: &BTreeSet<String>) -> Option<&BackupRef> {
        let usable = self.backups().iter().filter(|backup| !refused.contains(&backup.id));
        usable.max_by_key(|backup| backup.sort_key())
    }

    /// Chooses the backup to restore after the data of a member that survived a quorum loss was stored as `saved`.
    ///
    /// That member may have lagged, so a backup of the same etcd cluster with more data wins. On a tie `saved` wins.
    /// The result never holds less than `saved`, and is not among the `refused` IDs. It is `None` if that leaves none.
    ///
    /// `cluster_id` is that of the etcd cluster that lost its quorum. If it is unknown, only `saved` qualifies,
    /// because the positions of different etcd clusters cannot be compared.
    pub(crate) fn with_most_data<'a>(
        &'a self,
        saved: &'a BackupRef,
        cluster_id: Option<u64>,
        refused: &BTreeSet<String>,
    ) -> Option<&'a BackupRef> {
        let holds_at_least_saved = |backup: &&BackupRef| {
            cluster_id.is_some()
                && backup.cluster_id == cluster_id
                && backup.position() >= saved.position()
        };
        let candidates = self.backups().iter().filter(holds_at_least_saved);
        let usable = candidates.chain([saved]).filter(|backup| !refused.contains(&backup.id));
        usable.max_by_key(|backup| (backup.position(), *backup == saved, &backup.id))
    }
}

/// How far a member's data goes. Users, leases and alarms change without a new revision, so the Raft log decides
/// between equal revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DataPosition {
    /// The last revision of the keys.
    pub revision: i64,
    /// The index of the last applied Raft log entry.
    pub applied: u64,
}

impl BackupRef {
    /// Whether this backup holds all data of a member of the same etcd cluster. `held` is that member's position.
    /// If the backup's log index is unknown, the revision alone decides.
    pub(crate) fn contains(&self, held: DataPosition) -> bool {
        let applied = self.applied.unwrap_or(u64::MAX);
        held <= DataPosition { revision: self.revision, applied }
    }

    /// Whether a member of the same etcd cluster holds all data of this backup. `held` is that member's position.
    /// If the backup's log index is unknown, the revision alone decides.
    pub(crate) fn is_in(&self, held: DataPosition) -> bool {
        held >= DataPosition { revision: self.revision, applied: self.applied.unwrap_or_default() }
    }

    /// Sorts the backups of one etcd cluster by how much data they hold. An unknown log index sorts first.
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
