//! What a decision depends on besides the spec and [`crate::Observed`].

use crate::values::desired::Desired;
use crate::values::healing::Healing;
use crate::values::modes::Modes;
use crate::values::preflight::Preflight;
use crate::values::record::InPlaceRestore;

/// What the operator knows besides the spec and [`crate::Observed`]. The default is a cluster with nothing unusual, so
/// new inputs of the planner belong here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Circumstances {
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
    /// What is wrong, and what the user has to do.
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
