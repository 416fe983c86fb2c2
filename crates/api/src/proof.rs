//! Decides whether a recovery would work now. Backups are healthy only if it would.
//!
//! The sidecar reports the [`crate::evidence`] in its status. The caller adds the [`Facts`] that only it knows, and [`prove`]
//! returns a proof or the gaps. Evidence that a sidecar does not report, because it is of an earlier release or has just
//! started, is no gap.

pub mod backup_age;
mod facts;
mod gap;
mod rules;

use jiff::{SignedDuration, Timestamp};

use crate::evidence::Plan;
use crate::sidecar::SidecarStatus;

pub use facts::{Facts, Reported};
pub use gap::{Gap, Rule};
pub use rules::{unsaved_users, v2_keys_message};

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
    let evidence = status.protection.as_ref().and_then(|report| report.evidence.as_ref());
    let check = evidence.and_then(|evidence| evidence.store.as_ref());
    let mut gaps = rules::known(status, facts);
    let is_explained = gaps.iter().any(|gap| gap.rule <= Rule::Keys);
    let is_progressing = status.running.is_some() || check.is_some_and(|check| check.is_outdated);
    let found = evidence.map(|evidence| rules::broken(status, evidence, facts)).unwrap_or_default();
    for mut gap in found.into_iter().filter(|gap| !is_excused(gap.rule, facts)) {
        if let Some(due) = gap.due {
            // The change log orders the backup for changed users itself.
            let awaits_backup = gap.needs_backup || gap.rule == Rule::Credentials;
            let is_being_repaired = awaits_backup && is_progressing;
            gap.is_reported = now >= due && !is_being_repaired && !is_explained;
        }
        gap.needs_backup &= !facts.is_suspended && !facts.is_down;
        gaps.push(gap);
    }
    if gaps.is_empty() {
        Ok(Proof { plan: check.and_then(|it| it.plan.clone()) })
    } else {
        Err(gaps)
    }
}

/// The caller excuses [`Rule::Current`], because it knows the limits.
fn is_excused(rule: Rule, facts: &Facts) -> bool {
    facts.is_down && matches!(rule, Rule::History | Rule::Coverage)
        || facts.is_suspended && rule == Rule::Attachments
}

/// How long to wait after this many repairs in a row. Each extra backup pushes an older one out of `maxBackups`.
pub fn pause_after(repairs: u32) -> SignedDuration {
    SignedDuration::from_mins(5 << (repairs.clamp(1, 7) - 1))
}
