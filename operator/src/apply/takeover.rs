//! Takes over volumes and members of an earlier cluster of the same name. They are in a namespace
//! that was restored by Velero or from exported manifests, or they have outlived their Cluster.
//!
//! They have the UID of their cluster in a label, and no owner. A new cluster does not start beside
//! them. Its status names them, and asks for the annotation `etcd.coreos.com/take-over`, by which the user
//! approves that the cluster takes them over. Nothing is deleted here. Objects without data
//! (Services, Secrets and so on) are taken over without approval, where they are needed.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeSet;

use api::names::{annotations, labels};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{Client, ResourceExt};
#[cfg(test)]
use serde_json::Value;
use serde_json::json;

use crate::error::Error;
use crate::k8s::cluster_status;
use crate::k8s::name_of;
use crate::k8s::objects::Objects;
use crate::k8s::watches::Caches;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::resources::owner::owned_by;
use crate::spec::confirmation::is_confirmed;
use crate::spec::source::{self, Search};
use crate::spec::{Spec, origin};

/// Takes over what an earlier cluster has left, if the user has approved that. Returns whether
/// anything was changed: the caches do not contain the changes yet.
pub async fn carry_out(client: &Client, caches: &Caches, cluster: &Cluster) -> Result<bool, Error> {
    let is_new = !cluster.status.as_ref().is_some_and(|status| status.served);
    let is_asked = cluster.annotations().contains_key(annotations::TAKE_OVER);
    if cluster.spec.paused || !(is_asked || is_new) {
        return Ok(false);
    }
    let Some(earlier) = EarlierCluster::find(caches, cluster) else { return Ok(false) };
    let may = earlier.is_approved(cluster)
        && earlier.fits(cluster)
        && earlier.home(cluster).is_none()
        && !earlier.would_be_opened(cluster);
    if !may {
        // A cluster that starts beside the volumes needs other names for its own. Until the user has answered, its
        // spec must stay free to change.
        let is_asking = source::search(cluster) == Some(Search::Precaution)
            && source::choice(cluster).is_none()
            && !source::is_declined(cluster);
        return Ok(is_new && !is_asking && reserve(client, cluster, &earlier).await?);
    }
    reserve(client, cluster, &earlier).await?;
    let validated = Spec::validate(cluster);
    let namespace = &validated.name.namespace;
    let (claims, pods) = (
        Objects::<PersistentVolumeClaim>::new(client, namespace),
        Objects::<Pod>::new(client, namespace),
    );
    let what = "taking over the objects of an earlier cluster with this name";
    for claim in &earlier.claims {
        let change = json!({"metadata": {"labels": {labels::CLUSTER_UID: validated.uid}}});
        claims.patch_unchanged(claim.as_ref(), change, what).await?;
    }
    for pod in &earlier.pods {
        let change = json!({"metadata": owned_by(&validated)});
        pods.patch_unchanged(pod.as_ref(), change, what).await?;
    }
    Ok(true)
}

/// Makes sure that no member of this cluster gets a number of the earlier cluster. Returns whether the status was written.
async fn reserve(
    client: &Client,
    cluster: &Cluster,
    earlier: &EarlierCluster,
) -> Result<bool, Error> {
    let name = name_of(cluster);
    let claims = earlier.claims.iter().map(|it| it.labels());
    let all = claims.chain(earlier.pods.iter().map(|it| it.labels()));
    let used: BTreeSet<u32> =
        all.filter_map(|labels| name.number(labels.get(labels::NODE)?)).collect();
    let next = used.last().and_then(|last| i32::try_from(last.saturating_add(1)).ok());
    let before = cluster.status.clone().unwrap_or_default();
    let mut status = before.clone();
    status.next_member = status.next_member.max(next.unwrap_or_default());
    // With the volumes, the cluster counts as one that has served, and would not be compared with its stores.
    if !status.served && crate::spec::source::needs_comparison(cluster) {
        status.records_mut().is_comparing = true;
    }
    // Volumes that have appeared since the search for data must be asked about.
    let is_declined =
        is_confirmed(cluster, annotations::START_EMPTY) || origin::is_acknowledged(cluster);
    if let Some(start) = status.records.as_mut().and_then(|records| records.start.as_mut()) {
        start.empty_generation.take_if(|_| !is_declined);
    }
    if status == before {
        return Ok(false);
    }
    Box::pin(cluster_status::write(client, cluster, status)).await.map(|_| true)
}
