//! What a decision depends on besides the spec and [`crate::Observed`].

use crate::in_place::InPlace;
use crate::modes::Modes;
use crate::way::Way;

/// What the operator knows besides the spec and [`crate::Observed`]. The default is a cluster with nothing unusual, so
/// new inputs of the planner belong here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Circumstances {
    /// Restores in place.
    pub in_place: InPlace,
    /// Whether members that stop could be created again.
    pub way: Way,
    /// Why the copy of a running etcd has failed for good. Nothing is changed any more.
    pub failed_copy: Option<String>,
    /// What the user must fix before a new cluster can start. A cluster that has served is still repaired.
    pub blocked: Option<String>,
    /// What the status says if etcd refuses the password that the operator has.
    pub refused_login: Option<String>,
    /// Certificates that cannot be used.
    pub certificates: Option<UnusableCertificates>,
    /// The members' storage and TLS.
    #[doc(hidden)]
    pub modes: Modes,
}

/// Whose certificates cannot be used, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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
