//! A missing backup volume.

use api::labels;
use api::v1beta1::RestoreLocation;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt};

use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::k8s::with_timeout;
use crate::spec::restore::BackupQuery;

/// Whether the backups are on a volume whose PVC does not exist.
pub(super) async fn lacks_volume(
    query: &BackupQuery,
    at: &BackupContext<'_>,
) -> Result<bool, Error> {
    let Some(claim) = &query.claim else { return Ok(false) };
    let namespace = &at.cluster.name.namespace;
    if at.caches.claims.get(&ObjectRef::new(claim).within(namespace)).is_some() {
        return Ok(false);
    }
    // The caches hold only objects with the operator's labels.
    let api: Api<PersistentVolumeClaim> = Api::namespaced(at.client.clone(), namespace);
    let read = with_timeout("reading the PersistentVolumeClaim of the backups", api.get_opt(claim));
    Ok(read.await?.is_none())
}

/// The problem if the `PersistentVolumeClaim` of the backups does not exist: a pod with it would wait for ever.
pub(super) async fn missing_volume(query: &BackupQuery, at: &BackupContext<'_>) -> Option<String> {
    let (claim, namespace) = (query.claim.as_ref()?, &at.cluster.name.namespace);
    if !matches!(lacks_volume(query, at).await, Ok(true)) {
        return None;
    }
    let others = at
        .caches
        .claims
        .in_namespace(namespace, |head| head.is_component(labels::COMPONENT_BACKUP));
    let mut others: Vec<String> = others.iter().map(|other| other.name_any()).collect();
    others.sort();
    let there = match others.as_slice() {
        [] => "this namespace has no PersistentVolumeClaim with backups".to_owned(),
        others => {
            format!("PersistentVolumeClaims with backups in this namespace: {}", others.join(", "))
        }
    };
    Some(format!(
        "PersistentVolumeClaim {claim} does not exist, and it should hold the backups of {}; {there}{}",
        query.cluster,
        how_to_use_copy(query).unwrap_or_default()
    ))
}

/// The restore server reads both stores, but cannot start without the volume. The copy may lag, so the user decides.
pub(super) fn how_to_use_copy(query: &BackupQuery) -> Option<String> {
    let copy = query.place.policy.copy.clone()?;
    let location = RestoreLocation {
        cluster_name: query.cluster.clone(),
        namespace: Some(query.namespace.clone()),
        uid: query.uid.clone(),
        pv: None,
        s3: copy.s3,
        gcs: copy.gcs,
        azure: copy.azure,
    };
    let location = serde_json::to_string(&location).ok()?;
    let target = query.id.as_ref().map_or_else(String::new, |id| {
        format!(", and spec.restore.target.revision to that of backup {id}")
    });
    Some(format!(
        "; to restore from the copy, which may lack the latest changes, set spec.restore.location to {location} \
         instead{target}"
    ))
}
