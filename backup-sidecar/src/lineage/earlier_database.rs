//! Checks that etcd continues an earlier backup, by looking up some of etcd's keys in that backup's database.
//!
//! If etcd was neither restored nor emptied, the backup has every key that was created up to its revision. The check
//! downloads the whole backup, so it runs only if the hashes of keys in the manifest are inconclusive.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use archive::base::digest::Digest;
use archive::formats::manifest::LiveKey;
use archive::stores::Store;
use archive_reader::{Backup, Destination, Reader, ScratchFolder, Target};
use snapshot::{Database, Record};
use tokio::{task::spawn_blocking, time::timeout};
use tokio_util::sync::CancellationToken;

/// Shorter than the time after which the scheduler gives up a backup that makes no progress.
const TIMEOUT: Duration = Duration::from_mins(4);

/// Reads earlier databases for one new backup.
pub(crate) struct DatabaseLookup<'a> {
    on_progress: &'a (dyn Fn() + Sync),
    stop: &'a CancellationToken,
    has_begun: AtomicBool,
}

impl<'a> DatabaseLookup<'a> {
    pub(crate) fn new(on_progress: &'a (dyn Fn() + Sync), stop: &'a CancellationToken) -> Self {
        Self { on_progress, stop, has_begun: AtomicBool::new(false) }
    }

    /// The time that the caller must add to its own timeout: zero until a lookup has begun.
    pub(super) fn extra_time(&self) -> Duration {
        if self.has_begun.load(Ordering::Relaxed) { TIMEOUT } else { Duration::ZERO }
    }

    /// Whether the backup lacks one of etcd's `keys`, or has it in a conflicting state. All `keys` must have been
    /// created up to the backup's revision. Fails if the next backup can try again: the store is unavailable or
    /// throttling, or the process is stopping. False after any other error, such as damage or exceeding `TIMEOUT`, so
    /// that this backup does not hold up all later ones.
    pub(super) async fn contradicts(
        &self,
        store: &Arc<dyn Store>,
        backup: &Backup,
        keys: Vec<LiveKey>,
    ) -> Result<bool> {
        self.has_begun.store(true, Ordering::Relaxed);
        tracing::info!(backup = %backup.id, "reading the last backup to check that this is the same etcd");
        let comparing = timeout(TIMEOUT, Box::pin(self.has_mismatch(store, backup, keys)));
        let compared = self.stop.run_until_cancelled(comparing).await;
        let compared = compared.context("interrupted while reading the last backup")?;
        match compared.context("timed out").flatten() {
            Err(error) if !is_temporary(&error) => {
                tracing::warn!(
                    backup = %backup.id,
                    "cannot read the last backup, so this etcd counts as the same one; check that it has your data: {error:#}"
                );
                Ok(false)
            }
            compared => compared,
        }
    }

    /// Downloads the backup into a temporary folder, and returns whether any of the `keys` does not match it.
    async fn has_mismatch(
        &self,
        store: &Arc<dyn Store>,
        backup: &Backup,
        keys: Vec<LiveKey>,
    ) -> Result<bool> {
        let reader = Reader::of_archive(store.clone(), &backup.archive);
        let backup_without_log = Target::new(Some(backup.id), None);
        let mut plan = Box::pin(reader.plan(backup_without_log)).await?;
        let folder = ScratchFolder::in_tmpdir()
            .context("cannot create a temporary folder; set TMPDIR to a writable folder")?;
        // Show the scheduler that the backup is not stuck.
        let on_progress = |_, _| (self.on_progress)();
        // Either value works, because no change log is replayed.
        let keep_revisions = true;
        let mut destination = Destination::new(folder.path(), keep_revisions, &on_progress);
        // A pin would keep the backup from retention for a day, while this check needs it for minutes at most.
        destination.pins = false;
        let file = Box::pin(reader.write_database(&mut plan, &destination)).await?;
        let revision = plan.revision;
        spawn_blocking(move || {
            // Each key, and whether it matches the backup. A key without a record does not.
            let mut by_name: BTreeMap<_, _> =
                keys.iter().map(|key| (key.name.clone(), (key, false))).collect();
            // The last record of each key decides. A deletion has no create revision, so it never matches.
            Database::open(File::open(&file.path)?, file.size)?.records(|record| {
                if let Some((key, matches_backup)) = by_name.get_mut(&record.key) {
                    *matches_backup = can_follow(key, &record, revision);
                }
            })?;
            Ok(by_name.values().any(|(_, matches_backup)| !matches_backup))
        })
        .await?
    }
}

/// Whether the store has failed in a way that says nothing about this backup.
fn is_temporary(error: &anyhow::Error) -> bool {
    let Some(archive_reader::Error::Store(error)) = error.downcast_ref() else { return false };
    // `is_retryable` covers an unavailable store and a timeout. It omits throttling, as that call was already retried.
    error.is_retryable() || matches!(error, archive::Error::Throttled(_))
}

/// Whether `live` can be a later state of the key that was `stored` in a backup at `revision`: it has the same create
/// revision, and is either unchanged or was modified after the backup.
fn can_follow(live: &LiveKey, stored: &Record, revision: u64) -> bool {
    // `live.value` is the hash of the value, or `None` if the value was too large to read.
    let is_equal = live.mod_revision == stored.mod_revision
        && live.value.is_none_or(|value| value == Digest::of(&stored.value));
    live.create_revision == stored.create_revision && (is_equal || live.mod_revision > revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_outage_of_the_store_leaves_the_comparison_to_the_next_backup() {
        let is_left = |error| is_temporary(&archive_reader::Error::Store(error).into());
        assert!(is_left(archive::Error::Unavailable("status 503".into())));
        assert!(is_left(archive::Error::Timeout("reading".into())));
        assert!(!is_left(archive::Error::NotFound("the data".into())));
    }

    #[test]
    fn a_key_keeps_its_creation_and_changes_only_after_the_backup() {
        let stored = Record {
            value: b"pear".to_vec(),
            create_revision: 3,
            mod_revision: 5,
            ..Record::default()
        };
        let deleted = Record { mod_revision: 5, is_deletion: true, ..Record::default() };
        for (create_revision, mod_revision, value, expected) in [
            (3, 5, Some("pear"), true),
            (3, 5, None, true),
            (3, 10, Some("plum"), true),
            (3, 5, Some("plum"), false),
            (3, 9, None, false),
            (4, 10, Some("pear"), false),
        ] {
            let value = value.map(|value| Digest::of(value.as_bytes()));
            let live = LiveKey { name: Vec::new(), create_revision, mod_revision, value };
            assert_eq!(can_follow(&live, &stored, 9), expected, "{live:?}");
            assert!(!can_follow(&live, &deleted, 9), "{live:?}");
        }
    }
}
