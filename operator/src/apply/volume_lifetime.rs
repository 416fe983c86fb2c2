//! Lets the members' `PersistentVolumeClaims` outlive their Cluster, and prepares those that did for a new one.

use api::names::{annotations::FROZEN, finalizers::VOLUMES, labels::INSTANCE};
use api::resources::{Cluster, spec::WhenDeleted};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::error::Error;
use crate::k8s::finalizer;
use crate::k8s::objects::Objects;
use crate::k8s::owner::is_owned;
use crate::observe::pods::volumes::MemberVolumes;
use crate::observe::state::ClusterState;

/// Removes the owner reference that releases up to 0.1.2 wrote. This is done even for a paused cluster, because its
/// deletion would otherwise delete the volumes.
pub async fn disown(client: &Client, uid: &str, claims: &MemberVolumes) -> Result<(), Error> {
    let staying = claims.values().filter(|it| it.metadata.deletion_timestamp.is_none());
    for claim in staying.filter(|it| is_owned(&it.metadata, uid)) {
        let others: Vec<_> = claim.owner_references().iter().filter(|it| it.uid != uid).collect();
        // Argo CD deletes an object with this label and without an owner, so one write removes both.
        let change = json!({"metadata": {"ownerReferences": others, "labels": {INSTANCE: null}}});
        let api = Objects::<PersistentVolumeClaim>::in_namespace_of(client, claim.as_ref());
        api.patch_if_there(claim.as_ref(), change, "removing the owner of a claim").await?;
    }
    Ok(())
}

/// Whether the spec asks for the volumes to be deleted even if they have the only copy.
pub fn is_disposable(cluster: &Cluster) -> bool {
    cluster.storage().is_some_and(|it| it.when_deleted == Some(WhenDeleted::Delete))
}

/// Only a Cluster with `whenDeleted: Delete` gets the finalizer, so that no other deletion depends on the operator for
/// its volumes. Returns whether the Cluster was changed.
pub async fn update_finalizer(client: &Client, cluster: &Cluster) -> Result<bool, Error> {
    match (is_disposable(cluster), finalizer::is_on(cluster, VOLUMES)) {
        _ if cluster.spec.paused => Ok(false),
        (true, false) => finalizer::add(client, cluster, VOLUMES).await.map(|_| true),
        (false, true) => finalizer::remove(client, cluster, VOLUMES).await.map(|_| true),
        _ => Ok(false),
    }
}

/// Notes on the claims whether their etcd may have been left frozen.
pub async fn note_freeze(
    client: &Client,
    claims: &MemberVolumes,
    is_frozen: bool,
) -> Result<(), Error> {
    for claim in claims.values().filter(|it| it.annotations().contains_key(FROZEN) != is_frozen) {
        let change = json!({"metadata": {"annotations": {FROZEN: is_frozen.then_some("true")}}});
        let api = Objects::<PersistentVolumeClaim>::in_namespace_of(client, claim.as_ref());
        api.patch(claim.as_ref(), change, "marking a claim").await?;
    }
    Ok(())
}

/// Ends the freeze in which an earlier Cluster has left these volumes, once a quorum answers. A hibernation or a restore
/// in place needs its own freeze.
pub async fn end_inherited_freeze(client: &Client, current: &ClusterState) -> Result<(), Error> {
    let is_noted = current.claims.values().any(|it| it.annotations().contains_key(FROZEN));
    let may_end = !current.cluster.spec.paused
        && current.observed.record.hibernation.is_none()
        && current.members().is_some();
    let Some((_, etcd)) = current.etcd.list.as_ref().filter(|_| is_noted && may_end) else {
        return Ok(());
    };
    etcd.unfreeze().await.map_err(Error::etcd("ending the freeze of etcd"))?;
    note_freeze(client, &current.claims, false).await
}
