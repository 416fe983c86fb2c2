//! Assembles the records that relate a new backup to the earlier ones.

use archive::{
    internal::{Extensions, Field},
    inventory::Listing,
};

use super::{continuity::NewBackup, earlier};
use crate::members::cluster_info::ClusterInfoSource;

impl NewBackup<'_> {
    /// `before` is what was stored under the cluster's name, if that was listed.
    pub(super) async fn records(
        &self,
        before: Option<&Listing>,
        cluster_info: &ClusterInfoSource,
    ) -> Extensions {
        let lineage = Box::pin(self.lineage(before)).await;
        let fingerprints = Box::pin(self.fingerprints()).await;
        let follows = match before {
            Some(before) => {
                let follows = earlier::follows(self.archive, before, self.copy, &lineage);
                Field::Valid(Box::pin(follows).await)
            }
            None => Field::Absent,
        };
        let ancestry = match cluster_info.read().await.provenance {
            Some(provenance) => Field::Valid(Box::pin(self.ancestry(&provenance, before)).await),
            None => Field::Absent,
        };
        let lineage = Field::Valid(lineage);
        Extensions { ancestry, fingerprints, follows, lineage, ..Extensions::default() }
    }
}
