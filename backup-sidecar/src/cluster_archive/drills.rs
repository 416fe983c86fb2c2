//! Stores the results of restore drills beside their backups.

use archive::{
    Result,
    layout::BackupId,
    verification::{Depth, Verification},
};
use jiff::Timestamp;

use super::ClusterArchive;

impl ClusterArchive {
    /// Without a `problem` the backup is proven.
    pub(crate) async fn record_drill(
        &self,
        id: BackupId,
        problem: Option<String>,
        now: Timestamp,
    ) -> Result<()> {
        // The problem may name a key, and these objects are not encrypted.
        let unnamed = "it failed a restore drill; see the cluster's Events";
        let problem =
            problem.map(|it| if self.store.keys().is_empty() { it } else { unnamed.into() });
        let (digest, is_proven) = (self.committed(id, None).await?.digest, problem.is_none());
        let record =
            Verification::new(id, digest, Depth::Restored, [now, now], problem).to_bytes()?;
        self.store
            .put_if_absent(&self.path.drill(id, now, is_proven)?, record.clone(), None)
            .await?;
        if !is_proven {
            // The mark that earlier releases know.
            self.store
                .put_if_absent(&self.path.verification(id, now, false)?, record, None)
                .await?;
        }
        Ok(())
    }
}
