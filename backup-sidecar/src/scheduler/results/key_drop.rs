//! Warns when most keys have vanished, and reports that to the operator.

use api::sidecar_protocol::{CountedBackup, KeyDropReport};
use archive_reader::{Backup, KeyDrop, last_taken};

use super::super::state::Scheduler;
use crate::retention::key_drop::{self, StoreFlags};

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
            self.key_drop = Some(found);
        } else if self.takes_backups() {
            self.warn_of_drop(found);
        }
    }

    /// To be called after retention, which follows each backup. So the operator's Event does not advise keeping a
    /// backup that is deleted in the same second.
    pub(in crate::scheduler) fn report_drop(&self) {
        let Some((found, listing)) = self.key_drop.as_ref().zip(self.listing.as_ref()) else {
            return;
        };
        let mut stored = listing.own.iter().chain(&listing.earlier);
        let remaining = if stored.any(|it| found.earlier.is(it)) {
            Some(found.earlier.clone())
        } else {
            let later = listing.own.iter().find(|it| found.later.is(it));
            later.and_then(|later| self.drop_in(later)).map(|it| it.earlier)
        };
        let report = KeyDropReport {
            later: (&found.later).into(),
            earlier: (&found.earlier).into(),
            remaining: remaining.as_ref().map(CountedBackup::from),
        };
        self.shared.status.update_evidence(|evidence| evidence.key_drop = Some(Box::new(report)));
    }

    fn drop_in(&self, backup: &Backup) -> Option<KeyDrop> {
        let listing = self.listing.as_ref()?;
        key_drop::find(backup, listing.own.iter().chain(&listing.earlier))
    }

    fn warn_of_drop(&mut self, found: KeyDrop) {
        let flags = StoreFlags::new(&self.context.url, self.key_file.as_deref());
        tracing::warn!("{}", flags.warning(&found));
        self.key_drop = Some(found);
    }
}
