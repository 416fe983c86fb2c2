//! Assembles the records that relate a new backup to the earlier ones.

use archive::formats::lineage::Lineage;
use archive::formats::manifest::{Ancestry, Field, Fingerprints, Follows, Manifest};
use archive::listing::inventory::Listing;

use super::{continuity::NewBackup, earlier};
use crate::members::cluster_info::ClusterInfoSource;

/// The fields of a manifest that relate its backup to the earlier ones.
pub(crate) struct Records {
    /// Whether etcd continues the previous backup, and which etcds had this cluster name before.
    lineage: Lineage,
    /// Hashes of some keys, by which the next backup recognizes this etcd.
    fingerprints: Option<Fingerprints>,
    /// What was already stored, which orders the backups of different UIDs without clocks.
    follows: Option<Follows>,
    /// Which earlier Clusters' data this one has. It needs the operator's report, the `provenance`.
    ancestry: Option<Ancestry>,
}

impl Records {
    pub(crate) fn add_to(self, manifest: &mut Manifest) {
        manifest.lineage = Field::new(self.lineage);
        manifest.fingerprints = self.fingerprints.into();
        manifest.follows = self.follows.into();
        manifest.ancestry = self.ancestry.into();
    }
}

impl NewBackup<'_> {
    /// `before` lists what was stored under the cluster's name, or is `None` if the listing has failed. `lineage` and
    /// `ancestry` then list the store again. `follows` is left out, because an empty one would claim that nothing was
    /// stored.
    pub(crate) async fn records(
        &self,
        before: Option<&Listing>,
        cluster_info: &ClusterInfoSource,
    ) -> Records {
        let lineage = Box::pin(self.lineage(before)).await;
        let fingerprints = Box::pin(self.fingerprints()).await;
        let follows = match before {
            Some(before) => {
                // The copy's backups of other UIDs count as already stored too.
                let follows = earlier::follows(self.archive, before, self.copy, &lineage);
                Some(Box::pin(follows).await)
            }
            None => None,
        };
        let ancestry = match cluster_info.read().await.provenance {
            Some(provenance) => Some(Box::pin(self.ancestry(&provenance, before)).await),
            None => None,
        };
        Records { lineage, fingerprints, follows, ancestry }
    }
}
