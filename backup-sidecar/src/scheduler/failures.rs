//! The current failures, by kind of work. Only a success of the same kind removes a failure: a stored backup does not
//! hide that old backups cannot be deleted.

use std::collections::BTreeMap;

use api::decisions::recoverability::{ATTEMPTS, refuses_any_write};
use api::sidecar_protocol::Failing;
use jiff::Timestamp;

use crate::error::BackupError;

/// The kinds of work, the most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Backup,
    /// Opening the store and listing the backups.
    List,
    /// A small write, which shows whether the store would take a backup.
    Write,
    Retention,
    /// Removing abandoned uploads.
    Cleanup,
}

#[derive(Debug, Default)]
pub(super) struct Failures(BTreeMap<Work, Failing>);

impl Failures {
    pub(super) fn add(&mut self, work: Work, problem: &BackupError, now: Timestamp) {
        let before = self.0.get(&work);
        // A failed backup replaces a failed listing in the status, but it is the same outage.
        let listing = self.0.get(&Work::List).filter(|_| work == Work::Backup);
        let failing = Failing {
            since: before.or(listing).map_or(now, |failing| failing.since),
            attempts: before.map_or(1, |failing| failing.attempts.saturating_add(1)),
            reason: problem.reason.to_owned(),
            message: problem.message.clone(),
        };
        self.0.insert(work, failing);
    }

    /// To be called after a success. Gives whether work of this kind had failed before.
    pub(super) fn clear(&mut self, work: Work) -> bool {
        self.0.remove(&work).is_some()
    }

    pub(super) fn has(&self, work: Work) -> bool {
        self.0.contains_key(&work)
    }

    /// How often work of this kind has failed since it last succeeded.
    pub(super) fn attempts(&self, work: Work) -> u32 {
        self.0.get(&work).map_or(0, |failing| failing.attempts)
    }

    /// A single failure is not reported, so it must not hide one that has lasted.
    pub(super) fn worst(&self) -> Option<(Work, &Failing)> {
        self.0
            .iter()
            .map(|(work, failing)| (*work, failing))
            .min_by_key(|(_, it)| it.attempts < ATTEMPTS)
    }

    /// Whether the store has refused a backup for a reason that a small write can check.
    pub(super) fn is_backup_refused(&self) -> bool {
        self.0.get(&Work::Backup).is_some_and(|failing| refuses_any_write(&failing.reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_that_a_listing_has_noticed_keeps_its_start_when_a_backup_fails_too() {
        let problem = BackupError::new("Unavailable", "the store is unreachable");
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut failures = Failures::default();
        failures.add(Work::List, &problem, at(10));
        failures.add(Work::Backup, &problem, at(20));
        assert_eq!(failures.worst().unwrap().1.since, at(10));
    }
}
