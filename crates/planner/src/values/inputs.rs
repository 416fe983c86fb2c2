//! The arguments that the rules share.

use jiff::Timestamp;

use crate::values::circumstances::{Circumstances, InPlace, UnusableCertificates};
use crate::values::desired::Desired;
use crate::values::healing::Healing;
use crate::values::modes::Modes;
use crate::values::observed::Observed;
use crate::values::preflight::Preflight;

/// What the rules read to make one plan.
#[derive(Clone, Copy)]
pub(crate) struct Inputs<'a> {
    /// What the spec asks for.
    pub(crate) desired: &'a Desired,
    /// The state of the cluster in Kubernetes, etcd and the backup store.
    pub(crate) observed: &'a Observed,
    /// The requested and the recorded restore of the running cluster to earlier data.
    pub(crate) in_place: &'a InPlace,
    /// Whether new members could be created after all present ones have stopped.
    pub(crate) preflight: &'a Preflight,
    /// The storage and TLS settings that members have and should get.
    pub(crate) modes: &'a Modes,
    /// How long members have been down.
    pub(crate) healing: &'a Healing,
    /// Set only if certificates cannot be used.
    pub(crate) certificates: Option<&'a UnusableCertificates>,
    pub(crate) now: Timestamp,
}

impl<'a> Inputs<'a> {
    pub(crate) fn new(
        desired: &'a Desired,
        observed: &'a Observed,
        circumstances: &'a Circumstances,
        now: Timestamp,
    ) -> Self {
        Self {
            desired,
            observed,
            in_place: &circumstances.in_place,
            preflight: &circumstances.preflight,
            modes: &circumstances.modes,
            healing: &circumstances.healing,
            certificates: circumstances.certificates.as_ref(),
            now,
        }
    }
}
