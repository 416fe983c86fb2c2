//! Assembles the records that relate a new backup to the earlier ones.

use archive::{
    internal::{Extensions, Field},
    inventory::Listing,
};

use super::{continuity::NewBackup, earlier};
use crate::members::cluster_info::ClusterInfoSource;

impl NewBackup<'_> {
    /// Returns these fields for the manifest:
    ///
    /// - `lineage`: whether etcd continues the previous backup, and which etcds had this cluster name before.
    /// - `fingerprints`: hashes of some keys, by which the next backup recognizes this etcd.
    /// - `follows`: what was already stored, which orders the backups of different UIDs without clocks.
    /// - `ancestry`: which earlier Clusters' data this one has. It needs the operator's report, the `provenance`.
    ///
    /// `before` lists what was stored under the cluster's name, or is `None` if the listing has failed. `lineage` and
    /// `ancestry` then list the store again. `follows` is left out, because an empty one would claim that nothing was
    /// stored.
    pub(crate) async fn records(
        &self,
        before: Option<&Listing>,
        cluster_info: &ClusterInfoSource,
    ) -> Extensions {
        let lineage = Box::pin(self.lineage(before)).await;
        let fingerprints = Box::pin(self.fingerprints()).await;
        let follows = match before {
            Some(before) => {
                // The copy's backups of other UIDs count as already stored too.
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
