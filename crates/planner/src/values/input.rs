//! All that one decision depends on.

use jiff::Timestamp;

use crate::values::backups::{ReadBack, RestoreSource};
use crate::values::desired::Desired;
use crate::values::healing::Healing;
use crate::values::modes::Modes;
use crate::values::observed::{Observed, Sharing};
use crate::values::preflight::Preflight;
use crate::values::record::{InPlaceRestore, RunningCluster};

/// The spec, the state of the cluster, and what the operator has concluded from both. An empty field means that the thing
/// does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Input {
    /// What the spec asks for.
    pub desired: Desired,
    /// The state of the cluster in Kubernetes, etcd and the backup store.
    pub observed: Observed,
    /// The time of the decision.
    pub now: Timestamp,
    /// The requested and the recorded restore in place, which takes a running cluster back to earlier data.
    pub in_place: InPlace,
    /// Whether new members could be created after all present ones have stopped.
    pub preflight: Preflight,
    /// Why copying a running etcd (`spec.adopt.mode: Copy`) has failed for good. Nothing is changed any more.
    pub failed_copy: Option<String>,
    /// What the user must fix before a new cluster can start. A cluster that has served is still repaired.
    pub blocked: Option<String>,
    /// What the status says if etcd refuses the password that the operator has.
    pub refused_login: Option<String>,
    /// Certificates that cannot be used.
    pub certificates: Option<UnusableCertificates>,
    /// The members' storage and TLS.
    pub modes: Modes,
    /// How long members have been down.
    pub healing: Healing,
    /// Members that share a node.
    pub sharing: Sharing,
    /// Since when the next new member has lacked room that a member's pod would free with the spec's template.
    pub kept_out_since: Option<Timestamp>,
    /// What could be restored in place of a survivor that cannot be backed up.
    pub read_back: Option<ReadBack>,
    /// The backup from which a new cluster gets its data.
    pub source: RestoreSource,
    /// The running etcd cluster that a new Cluster takes over, or why it cannot. None if it was not asked for.
    pub running: Option<Result<RunningCluster, String>>,
}

/// Whose certificates cannot be used, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnusableCertificates {
    /// Those of the members, so a member that starts would not come up.
    OfMembers(String),
    /// Only the operator's own. Members can start, and may still accept the operator's earlier certificate.
    OfOperator(String),
}

impl UnusableCertificates {
    pub(crate) fn message(&self) -> &str {
        match self {
            Self::OfMembers(message) | Self::OfOperator(message) => message,
        }
    }
}

/// What the operator knows about restores in place. The default is a cluster without any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InPlace {
    /// The restore that a user asks for, once its target was checked. A recorded restore is given up unless this
    /// has its ID.
    pub requested: Option<InPlaceRestore>,
    /// The restore that the status records as under way. One that was given up stays until the cluster is back.
    pub recorded: Option<InPlaceRestore>,
    /// Why the first member has failed to restore its data several times. In contrast, `recorded.failure` says why the
    /// restore was given up.
    pub failing: Option<String>,
}

impl InPlace {
    /// Returns the spec with `hibernated` overridden, because a restore stops the members by the rules of hibernation.
    /// It is true while a restore is under way. The restored member starts anyway, because other rules plan it. It is
    /// false once the restore has failed, even if the spec asks for a hibernation by then, because the cluster must
    /// first return to the data that it had. Without a recorded restore, the spec is unchanged.
    pub fn desired(&self, desired: &Desired) -> Desired {
        let hibernated = self.recorded.as_ref().map(|recorded| recorded.failure.is_none());
        Desired { hibernated: hibernated.unwrap_or(desired.hibernated), ..desired.clone() }
    }
}
