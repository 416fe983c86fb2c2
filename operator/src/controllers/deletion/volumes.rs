//! What becomes of the members' volumes when their Cluster is deleted.
//!
//! Their claims have no owner, so whatever goes wrong here leaves them in place.

use std::sync::Arc;

use api::names::annotations::HOLDS;
use api::names::labels::{CLUSTER_UID, COMPONENT, COMPONENT_MEMBER};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use kube::{Client, ResourceExt};

use crate::apply::foreign_data;
use crate::apply::volume_lifetime::{is_disposable, note_freeze};
use crate::controllers::context::Context;
use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::k8s::objects::Objects;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::k8s::{finalizer, name_of};
use crate::observe::pods::volumes::{MemberVolumes, labelled};

/// The members' claims that are not being deleted yet.
pub async fn read(cluster: &impl ResourceExt, ctx: &Context) -> Result<MemberVolumes, Error> {
    let (name, uid) = (name_of(cluster), cluster.uid().unwrap_or_default());
    let mut claims = labelled(&ctx.client, &ctx.caches, &name, &uid, ReadFrom::Fresh).await?;
    claims.retain(|_, claim| claim.metadata.deletion_timestamp.is_none());
    Ok(claims)
}

/// Whether the user wants the volumes to stay in any case: by `storage.keep`, or by `--cascade=orphan`, which leaves the
/// members running.
pub async fn are_kept(cluster: &Cluster, client: &Client) -> Result<bool, Error> {
    if cluster.storage().is_some_and(|it| it.keep) || finalizer::is_on(cluster, "orphan") {
        return Ok(true);
    }
    // Kubernetes removes that finalizer as soon as the dependents have lost their owner.
    let uid = cluster.uid().unwrap_or_default();
    let services = Objects::<Service>::in_namespace_of(client, cluster);
    let all = services.list(&format!("{CLUSTER_UID}={uid}"), "listing the Services").await?;
    Ok(all.iter().any(|it| it.owner_references().is_empty()))
}

/// Deletes the claims that may go, and returns the others. `is_saved` says that all their data exists elsewhere.
pub async fn delete(
    cluster: &Cluster,
    is_saved: bool,
    ctx: &Context,
) -> Result<MemberVolumes, Error> {
    let claims = read(cluster, ctx).await?;
    if claims.is_empty() || are_kept(cluster, &ctx.client).await? {
        return Ok(claims);
    }
    let cleans_up = cluster.spec.backup.iter().any(|it| it.cleanup_backups_on_cluster_delete);
    let may_all_go = is_saved || cleans_up || is_disposable(cluster);
    let api = Objects::<PersistentVolumeClaim>::in_namespace_of(&ctx.client, cluster);
    let mut left = MemberVolumes::new();
    for (number, claim) in claims {
        if !foreign_data::is_noted(&claim) && (may_all_go || never_held_data(cluster, &claim)) {
            // A policy that protects claims must not block the deletion of the Cluster.
            let Err(error) = api.delete(claim.as_ref(), "deleting a claim").await else { continue };
            tracing::warn!(name = claim.name_any(), error = error.message(), "a claim stays");
        }
        left.insert(number, claim);
    }
    Ok(left)
}

/// A member that joins has data a moment before its claim says so.
fn never_held_data(cluster: &Cluster, claim: &PersistentVolumeClaim) -> bool {
    let has_served = cluster.status.as_ref().is_some_and(|status| status.served);
    let is_pending = claim.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Pending");
    !claim.annotations().contains_key(HOLDS) && (is_pending || !has_served)
}

/// Tidies up after a Cluster that is gone, and reports the volumes that stay. `last` is its last state. A Cluster
/// without a finalizer is seen only here.
pub async fn after_deletion(last: Arc<GuardedCluster>, ctx: Arc<Context>) {
    let Ok(cluster) = &last.0 else { return };
    if let Err(error) = Box::pin(tidy_up(cluster, &ctx)).await {
        let (namespace, name, error) = (cluster.namespace(), cluster.name_any(), error.message());
        tracing::warn!(namespace, name, error, "volumes of a deleted cluster may be left");
    }
}

async fn tidy_up(cluster: &Cluster, ctx: &Context) -> Result<(), Error> {
    let (namespace, uid) = (cluster.namespace().unwrap_or_default(), cluster.uid());
    // As before every deletion, the API server must confirm what the cache says.
    let clusters = Objects::<GuardedCluster>::new(&ctx.client, &namespace);
    let there = clusters.get(&cluster.name_any(), "reading the cluster").await?;
    if there.is_some_and(|it| it.uid() == uid)
        || ctx.other_operators.cached_holder(&ctx.client, &namespace).await?.is_some()
    {
        return Ok(());
    }
    let left = delete(cluster, false, ctx).await?;
    if left.is_empty() {
        return Ok(());
    }
    let note = format!(
        "the members' volumes were kept, because they may hold the only copy of some data; a new Cluster of this \
         name can take them over. To delete that data for good, run `kubectl -n {namespace} delete pvc -l \
         {COMPONENT}={COMPONENT_MEMBER},{CLUSTER_UID}={}`",
        uid.unwrap_or_default()
    );
    let warning = !cluster.storage().is_some_and(|it| it.keep);
    let event = ClusterEvent { warning, reason: "VolumesKept", note, pod: None };
    ctx.event_recorder.publish(cluster, &[event]).await;
    // A hibernation or a restore in place may have frozen etcd, and its record is gone with the Cluster.
    if cluster.status.as_ref().is_some_and(|status| status.hibernation.is_some()) {
        note_freeze(&ctx.client, &left, true).await?;
    }
    Ok(())
}
