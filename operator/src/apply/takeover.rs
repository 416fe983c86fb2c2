//! Takes over volumes and members of an earlier cluster of the same name. They are in a namespace
//! that was restored by Velero or from exported manifests, or `spec.storage.keep` kept them.
//!
//! They have the UID of their cluster in a label, and no owner. A new cluster does not start beside
//! them. Its status names them, and the annotation `etcd.coreos.com/take-over` by which the user
//! approves that the cluster takes them over. Nothing is deleted here. Objects without data
//! (Services, Secrets and so on) are taken over without approval, where they are needed.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeSet;

use api::v1beta1::Cluster;
use api::{annotations, labels};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{Client, ResourceExt};
use planner::names::ClusterName;
#[cfg(test)]
use serde_json::Value;
use serde_json::json;

use crate::error::Error;
use crate::k8s::cluster_status;
use crate::k8s::objects::Objects;
use crate::k8s::watches::Caches;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::resources::owner::owned_by;
#[cfg(test)]
use crate::spec::SpecProblem;
use crate::spec::validate;

/// Takes over what an earlier cluster has left, if the user has approved that. Returns whether
/// anything was changed: the caches do not contain the changes yet.
pub async fn carry_out(client: &Client, caches: &Caches, cluster: &Cluster) -> Result<bool, Error> {
    if cluster.spec.paused || !cluster.annotations().contains_key(annotations::TAKE_OVER) {
        return Ok(false);
    }
    let Some(earlier) = EarlierCluster::find(caches, cluster) else { return Ok(false) };
    let may =
        earlier.is_approved(cluster) && earlier.fits(cluster) && earlier.home(cluster).is_none();
    if !may {
        return Ok(false);
    }
    reserve(client, cluster, &earlier).await?;
    let validated = validate(cluster);
    let namespace = &validated.name.namespace;
    let (claims, pods) = (
        Objects::<PersistentVolumeClaim>::new(client, namespace),
        Objects::<Pod>::new(client, namespace),
    );
    let what = "taking over the objects of an earlier cluster with this name";
    for claim in &earlier.claims {
        // The spec decides whether the PersistentVolumeClaim gets an owner (`spec.storage.keep`).
        let change = json!({"metadata": {"labels": {labels::CLUSTER_UID: validated.uid}}});
        claims.patch_unchanged(claim.as_ref(), change, what).await?;
    }
    for pod in &earlier.pods {
        let change = json!({"metadata": owned_by(&validated)});
        pods.patch_unchanged(pod.as_ref(), change, what).await?;
    }
    Ok(true)
}

/// Makes sure that no member of this cluster gets a number of the earlier cluster.
async fn reserve(
    client: &Client,
    cluster: &Cluster,
    earlier: &EarlierCluster,
) -> Result<(), Error> {
    let name = ClusterName {
        namespace: cluster.namespace().unwrap_or_default(),
        name: cluster.name_any(),
    };
    let claims = earlier.claims.iter().map(|it| it.labels());
    let all = claims.chain(earlier.pods.iter().map(|it| it.labels()));
    let used: BTreeSet<u32> =
        all.filter_map(|labels| name.number(labels.get(labels::NODE)?)).collect();
    let next = used.last().and_then(|last| i32::try_from(last.saturating_add(1)).ok());
    let mut status = cluster.status.clone().unwrap_or_default();
    match next.filter(|next| *next > status.next_member) {
        None => Ok(()),
        Some(next) => {
            status.next_member = next;
            cluster_status::write(client, cluster, status).await.map(drop)
        }
    }
}
