//! The proof for a status as it is sent. Today's code asks the judge, which also counts missing evidence.

use jiff::Timestamp;

use crate::decisions::recoverability::facts::Facts;
use crate::decisions::recoverability::gap::{Gap, Rule};
use crate::decisions::recoverability::rules;
use crate::sidecar_protocol::evidence::{Evidence, Plan};
use crate::sidecar_protocol::report::Report;
use crate::sidecar_protocol::status::{ProtectionReport, SidecarStatus};

/// A recovery would work now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// What it would restore. `None` without evidence, and for a cluster that never had a backup.
    pub plan: Option<Plan>,
}

/// The proof, or all gaps. Those with a reason of their own come first. Only a gap that [`Gap::is_reported`] makes
/// backups unhealthy.
pub fn prove(status: &SidecarStatus, facts: &Facts, now: Timestamp) -> Result<Proof, Vec<Gap>> {
    let report = Report::from(status.clone());
    let mut gaps = rules::known(&report, facts);
    let is_explained = gaps.iter().any(|gap| gap.rule <= Rule::Keys);
    gaps.extend(rules::in_evidence(&report, facts, is_explained, now));
    if gaps.is_empty() { Ok(Proof { plan: report.store.plan().cloned() }) } else { Err(gaps) }
}

/// The gap while the newest backup lacks a change of the users. The change log orders that backup itself.
pub fn unsaved_users(evidence: &Evidence) -> Option<Gap> {
    let protection =
        ProtectionReport { evidence: Some(evidence.clone()), ..ProtectionReport::default() };
    let status = SidecarStatus { protection: Some(protection), ..SidecarStatus::default() };
    rules::unsaved_users(&Report::from(status))
}
