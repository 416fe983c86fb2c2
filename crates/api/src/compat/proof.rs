//! The proof for a status as it is sent. Today's code asks the judge, which also counts missing evidence.

use jiff::Timestamp;

use crate::evidence::Plan;
use crate::proof::facts::Facts;
use crate::proof::gap::{Gap, Rule};
use crate::proof::rules;
use crate::sidecar::SidecarStatus;

/// A recovery would work now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Proof {
    /// What it would restore. `None` without evidence, and for a cluster that never had a backup.
    pub plan: Option<Plan>,
}

/// The proof, or all gaps. Those with a reason of their own come first. Only a gap that [`Gap::is_reported`] makes
/// backups unhealthy.
pub fn prove(status: &SidecarStatus, facts: &Facts, now: Timestamp) -> Result<Proof, Vec<Gap>> {
    let mut gaps = rules::known(status, facts);
    let is_explained = gaps.iter().any(|gap| gap.rule <= Rule::Keys);
    gaps.extend(rules::in_evidence(status, facts, is_explained, now));
    let plan = || status.protection.as_ref()?.evidence.as_ref()?.store.as_ref()?.plan.clone();
    if gaps.is_empty() { Ok(Proof { plan: plan() }) } else { Err(gaps) }
}
