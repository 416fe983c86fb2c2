//! Finds the backups that a change log needs, without regard to their histories.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::{
    deleting::{
        log::retention::{Base, holes, needed},
        retention::Candidate,
    },
    error::Result,
    formats::{
        layout::BackupId,
        log::{Run, UsersChanged},
    },
    listing::catalogue::{self, Committed},
};

/// The backups that the log needs to reach every revision in the retention time, and every revision that it reaches
/// now. `now` is the store's current time.
#[deprecated(note = "use `archive_reader::Inventory::needed_by_log`, which tells histories apart")]
pub fn staying(
    runs: &[Run],
    bases: &[Base],
    now: Timestamp,
    keep: SignedDuration,
) -> BTreeSet<BackupId> {
    let begins = holes(runs, bases).stretches.into_iter().flat_map(|stretch| stretch.begins);
    let all = begins.chain(needed(bases, now, keep));
    all.map(|base| BackupId::new(base.revision, base.start)).collect()
}

impl Base {
    /// Builds a base from the listing and the manifest, with `is_read` false.
    pub fn of(listed: &catalogue::Listed, committed: &Result<Committed>) -> Self {
        let (revision, manifest) = (listed.id.revision(), committed.as_ref().ok());
        Self {
            revision,
            compacted: manifest.map_or(revision, |read| read.manifest.compact_revision),
            start: listed.id.start(),
            committed: listed.committed,
            is_sound: manifest.is_some() && !Candidate::of(listed, committed).is_damaged,
            auth_enabled: manifest.is_some_and(|read| read.manifest.auth_enabled),
            users_changed: manifest
                .and_then(|read| UsersChanged::of_order(read.manifest.request.as_deref()?)),
            is_read: false,
        }
    }
}
