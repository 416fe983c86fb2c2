//! Assembles the records that relate a new backup to the earlier ones.

use archive::{
    inventory::Listing,
    manifest::{Field, Manifest},
};

use super::{continuity::NewBackup, earlier};
use crate::members::cluster_info::ClusterInfoSource;

impl NewBackup<'_> {
    /// Sets these fields of the manifest:
    ///
    /// - `lineage`: whether etcd continues the previous backup, and which etcds had this cluster name before.
    /// - `fingerprints`: hashes of some keys, by which the next backup recognizes this etcd.
    /// - `follows`: what was already stored, which orders the backups of different UIDs without clocks.
    /// - `ancestry`: which earlier Clusters' data this one has. It needs the operator's report, the `provenance`.
    ///
    /// `before` lists what was stored under the cluster's name, or is `None` if the listing has failed. `lineage` and
    /// `ancestry` then list the store again. `follows` is left out, because an empty one would claim that nothing was
    /// stored.
    pub(crate) async fn add_records(
        &self,
        manifest: &mut Manifest,
        before: Option<&Listing>,
        cluster_info: &ClusterInfoSource,
    ) {
        let lineage = Box::pin(self.lineage(before)).await;
        manifest.fingerprints = Box::pin(self.fingerprints()).await.into();
        if let Some(before) = before {
            // The copy's backups of other UIDs count as already stored too.
            let follows = earlier::follows(self.archive, before, self.copy, &lineage);
            manifest.follows = Field::new(Box::pin(follows).await);
        }
        if let Some(provenance) = cluster_info.read().await.provenance {
            manifest.ancestry = Field::new(Box::pin(self.ancestry(&provenance, before)).await);
        }
        manifest.lineage = Field::new(lineage);
    }
}
