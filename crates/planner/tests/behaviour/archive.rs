//! Clusters with an archive, and recoveries that are under way.

use jiff::SignedDuration;
use planner::{
    Archive, BackupRef, DataPosition, OrderState, QuorumLossPolicy, RecordChange, Restore,
    RestoreCause, RestoreSource, RestoreStage, Step, UnusableBackup,
};

use crate::builder::{CLUSTER_ID, Cluster, ago, cluster};

/// A backup of this cluster that was finished this many minutes ago.
pub(crate) fn backup(id: &str, revision: i64, minutes: i64) -> BackupRef {
    BackupRef {
        id: id.into(),
        manifest_digest: format!("sha256:{id}"),
        location: format!("s3://backups/{id}"),
        revision,
        applied: None,
        cluster_id: Some(CLUSTER_ID),
        finished: ago(SignedDuration::from_mins(minutes)),
    }
}

/// The number of the first member that a recovery of [`three_without`] creates.
pub(crate) const NEW: u32 = 7;

/// Three members, of which these are lost with their data. There are two backups; the newer one has revision 900.
pub(crate) fn three_without(gone: &[u32]) -> Cluster {
    let whole =
        cluster(3).no_quorum().archive(vec![backup("b-1", 700, 90), backup("b-2", 900, 30)]);
    gone.iter().fold(whole, |cluster, number| cluster.without_pod(*number))
}

/// All members are lost and the newer backup is being restored.
pub(crate) fn restoring() -> Cluster {
    three_without(&[4, 5, 6])
        .recovering(RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None })
}

/// Member 4 is the survivor, and a backup of its data is ordered.
pub(crate) fn saving() -> Cluster {
    three_without(&[5, 6]).holds(4, 950).recovering(RestoreStage::Saving { survivor: 4, order: 0 })
}

/// Member 4 is the survivor, and its data is stored.
pub(crate) fn saved() -> Cluster {
    let own = backup("b-3", 950, 1);
    let stage = RestoreStage::Restoring { backup: own.clone(), saved: Some(own.clone()) };
    three_without(&[5, 6]).holds(4, 950).recovering(stage).stored(own)
}

impl Cluster {
    /// There is a backup policy, and these backups are stored.
    pub(crate) fn archive(mut self, backups: Vec<BackupRef>) -> Self {
        self.observed.archive =
            Archive::Known { backups, unusable: vec![], order: OrderState::None };
        self
    }

    pub(crate) fn stored(mut self, backup: BackupRef) -> Self {
        if let Archive::Known { backups, .. } = &mut self.observed.archive {
            backups.push(backup);
        }
        self
    }

    /// Adds a backup that is listed and cannot be restored.
    pub(crate) fn unusable(mut self, id: &str, revision: i64, is_unread: bool) -> Self {
        if let Archive::Known { unusable, .. } = &mut self.observed.archive {
            let finished = ago(SignedDuration::from_mins(1));
            let (id, why) = (id.into(), "its data is not in the store".into());
            unusable.push(UnusableBackup { id, revision, finished, why, is_unread });
        }
        self
    }

    pub(crate) fn order(mut self, state: OrderState) -> Self {
        if let Archive::Known { order, .. } = &mut self.observed.archive {
            *order = state;
        }
        self
    }

    pub(crate) fn sidecar_is_unreachable(mut self) -> Self {
        self.observed.archive = Archive::Unknown("connection refused".into());
        self
    }

    pub(crate) fn no_policy(mut self) -> Self {
        self.observed.archive = Archive::NoPolicy;
        self
    }

    /// The member sees no leader and reports this revision.
    pub(crate) fn holds(self, number: u32, revision: i64) -> Self {
        self.applied(number, revision, 0)
    }

    /// The member sees no leader and reports this revision and this index of the log.
    pub(crate) fn applied(mut self, number: u32, revision: i64, applied: u64) -> Self {
        self.observed.leaderless.insert(number, DataPosition { revision, applied });
        self
    }

    pub(crate) fn manual(mut self) -> Self {
        self.desired.quorum_loss = QuorumLossPolicy::Manual;
        self
    }

    pub(crate) fn approved(mut self, value: &str) -> Self {
        self.desired.approved = Some(value.into());
        self
    }

    /// A recovery has reached this stage.
    pub(crate) fn recovering(self, stage: RestoreStage) -> Self {
        let cause = RestoreCause::Recovery(3);
        let restore = Restore { cause, first: NEW, stage, refused: [].into() };
        self.edit_record(|record| {
            record.recoveries = 3;
            record.restore = Some(restore);
        })
    }

    /// The data of the new cluster comes from a backup.
    pub(crate) fn from(mut self, source: RestoreSource) -> Self {
        self.desired.from_backup = true;
        self.source = source;
        self
    }

    /// The restore that the step records.
    pub(crate) fn recorded_restore(&self) -> Restore {
        let plan = self.plan();
        match plan.step {
            Some(Step::SaveRecord(RecordChange::Restore(restore))) => restore,
            other => panic!("{other:?}: {}", plan.message),
        }
    }
}
