//! The same rules stop all members for a hibernation (`spec.hibernated`) and for a restore in place, which takes the
//! cluster back to earlier data. This file has what differs between the two.

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::values::observed::Member;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::Hibernation;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Hibernation,
    Restore,
}

impl Purpose {
    /// The phase that the status shows meanwhile.
    pub(super) fn phase(self) -> Phase {
        match self {
            Self::Hibernation => Phase::Scaling,
            Self::Restore => Phase::Recovering,
        }
    }

    /// How messages begin while the members are being stopped.
    pub(super) fn stopping(self) -> &'static str {
        match self {
            Self::Hibernation => "hibernating",
            Self::Restore => "restoring in place",
        }
    }

    /// How messages begin while the members come back with the data that they had. For a restore, that means it has
    /// failed.
    pub(super) fn returning(self) -> &'static str {
        match self {
            Self::Hibernation => "returning from hibernation",
            Self::Restore => "giving up the restore in place",
        }
    }

    pub(super) fn wait(self, why: &str) -> Plan {
        Plan::wait(self.phase(), Requeue::Soon, format!("{}: {why}", self.stopping()))
    }

    /// Writes the progress into the status. `None` clears it, once the members are back.
    pub(super) fn record(self, hibernation: Option<Hibernation>, why: &str) -> Plan {
        Plan::act(self.phase(), Step::SaveRecord(RecordChange::Hibernation(hibernation)), why)
    }

    /// Whether the volumes preserve the data, so that the last backup is optional. A restore in place replaces the
    /// volumes, so it always needs the backup. For a hibernation, this returns an error while only some voters have a
    /// volume.
    pub(super) fn keeps_volumes(self, view: &ClusterView<'_>) -> Result<bool, String> {
        if self == Self::Restore { Ok(false) } else { is_on_volumes(view) }
    }
}

/// Whether the data of all voters is on volumes. Fails while only some have one, because all voters must come back in
/// the same way: on their volumes, or from a backup.
pub(super) fn is_on_volumes(view: &ClusterView<'_>) -> Result<bool, String> {
    let is_on_volume =
        |voter: &Member| voter.number.is_some_and(|number| has_volume(view.observed, number));
    match (view.voters().all(is_on_volume), view.voters().any(is_on_volume)) {
        (true, _) => Ok(true),
        (false, false) => Ok(false),
        (false, true) => Err("a member has no volume yet".into()),
    }
}
