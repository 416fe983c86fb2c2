//! Stores the results of restore drills beside their backups.
//!
//! A drill restores a backup into a temporary etcd. Its result is a small object whose name has the time and the
//! outcome, so that a listing shows it.

use archive::Result;
use archive::formats::layout::BackupId;
use archive::formats::verification::{Depth, Verification};
use jiff::Timestamp;

use super::ClusterArchive;

impl ClusterArchive {
    /// Stores the result of a drill of one of this cluster's backups. `problem` is `None` if the backup has passed.
    pub(crate) async fn record_drill(
        &self,
        id: BackupId,
        problem: Option<String>,
        now: Timestamp,
    ) -> Result<()> {
        let has_passed = problem.is_none();
        // The problem may name an etcd key, and results are stored unencrypted even if the backups are encrypted.
        let are_backups_encrypted = !self.store.keys().is_empty();
        let redacted = "it failed a restore drill; see the cluster's Events";
        let problem =
            problem.map(|text| if are_backups_encrypted { redacted.into() } else { text });
        let this_cluster = None;
        // `committed` reads the backup's manifest.
        let manifest_digest = self.committed(id, this_cluster).await?.digest;
        // The operator runs the drill, and reports the outcome without any times.
        let start_and_end = [now, now];
        let record =
            Verification::new(id, manifest_digest, Depth::Restored, start_and_end, problem)
                .to_bytes()?;
        let lock_until = None;
        let key = self.path.drill(id, now, has_passed)?;
        self.store.put_if_absent(&key, record, lock_until).await.map(drop)
    }
}
