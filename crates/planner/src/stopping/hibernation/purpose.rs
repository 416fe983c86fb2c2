//! What differs between a hibernation and a restore in place.

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::values::observed::Member;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::Hibernation;

/// Why all members stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Hibernation,
    Restore,
}

impl Purpose {
    pub(super) fn phase(self) -> Phase {
        match self {
            Self::Hibernation => Phase::Scaling,
            Self::Restore => Phase::Recovering,
        }
    }

    pub(super) fn stopping(self) -> &'static str {
        match self {
            Self::Hibernation => "hibernating",
            Self::Restore => "restoring in place",
        }
    }

    pub(super) fn returning(self) -> &'static str {
        match self {
            Self::Hibernation => "returning from hibernation",
            Self::Restore => "giving up the restore in place",
        }
    }

    pub(super) fn wait(self, why: &str) -> Plan {
        Plan::wait(self.phase(), Requeue::Soon, format!("{}: {why}", self.stopping()))
    }

    pub(super) fn record(self, hibernation: Option<Hibernation>, why: &str) -> Plan {
        Plan::act(self.phase(), Step::SaveRecord(RecordChange::Hibernation(hibernation)), why)
    }

    /// Whether the members return on their volumes. Fails while only some have one.
    pub(super) fn keeps_volumes(self, view: &ClusterView<'_>) -> Result<bool, String> {
        if self == Self::Restore { Ok(false) } else { is_on_volumes(view) }
    }
}

/// Whether the data of all voters is on volumes. Fails while only some have one.
pub(super) fn is_on_volumes(view: &ClusterView<'_>) -> Result<bool, String> {
    let has_one =
        |voter: &Member| voter.number.is_some_and(|number| has_volume(view.observed, number));
    match (view.voters().all(has_one), view.voters().any(has_one)) {
        (true, _) => Ok(true),
        (false, false) => Ok(false),
        (false, true) => Err("a member has no volume yet".into()),
    }
}
