//! Warns when most keys have vanished, and reports that to the operator.

use api::sidecar_protocol::KeyDropReport;
use archive_reader::{Backup, KeyDrop, last_taken};

use super::super::state::Scheduler;
use crate::retention::key_drop;

impl Scheduler {
    pub(super) fn look_for_drop(&mut self, stored: &Backup) {
        if let Some(found) = self.drop_in(stored) {
            self.warn_of_drop(found);
        }
    }

    /// Finds the drop in a backup that this scheduler has not seen succeed. One in the first listing was logged by an
    /// earlier process, but the operator may not have learned of it.
    pub(super) fn look_for_listed_drop(&mut self, is_first_listing: bool) {
        let last = self.listing.as_ref().and_then(|listing| last_taken(&listing.own));
        let is_new = |found: &KeyDrop| {
            found.is_consecutive && self.key_drop.as_ref().is_none_or(|it| it.later != found.later)
        };
        let Some(found) = last.and_then(|last| self.drop_in(last)).filter(is_new) else { return };
        if is_first_listing {
            self.report_drop(found);
        } else if self.takes_backups() {
            self.warn_of_drop(found);
        }
    }

    fn report_drop(&mut self, found: KeyDrop) {
        let report = KeyDropReport {
            later: (&found.later).into(),
            earlier: (&found.earlier).into(),
            is_held: !self.context.retention.skips_hold,
        };
        self.shared.status.update_evidence(|evidence| evidence.key_drop = Some(Box::new(report)));
        self.key_drop = Some(found);
    }

    fn drop_in(&self, backup: &Backup) -> Option<KeyDrop> {
        let listing = self.listing.as_ref()?;
        key_drop::find(backup, listing.own.iter().chain(&listing.earlier))
    }

    fn warn_of_drop(&mut self, found: KeyDrop) {
        tracing::warn!("{}", key_drop::warning(&found));
        self.report_drop(found);
    }
}
