//! Detects that the PVC with the backups to restore is missing, and tells the user what to do.
//!
//! The restore server's pod mounts that PVC, and would stay pending for ever without it.

use api::names::labels;
use api::resources::spec::RestoreLocation;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt};

use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::k8s::with_timeout;
use crate::spec::restore::BackupQuery;

pub(super) async fn lacks_volume(
    query: &BackupQuery,
    ctx: &BackupContext<'_>,
) -> Result<bool, Error> {
    let Some(claim) = &query.claim else { return Ok(false) };
    let namespace = &ctx.cluster.name.namespace;
    if ctx.caches.claims.get(&ObjectRef::new(claim).within(namespace)).is_some() {
        return Ok(false);
    }
    // The caches hold only objects with the operator's labels.
    let api: Api<PersistentVolumeClaim> = Api::namespaced(ctx.client.clone(), namespace);
    let read = with_timeout("reading the PersistentVolumeClaim of the backups", api.get_opt(claim));
    Ok(read.await?.is_none())
}

/// Returns a message if the PVC with the backups is known to be missing. A failed API call proves nothing, and gives
/// `None`. The message lists the backup PVCs that do exist, in case the name is wrong.
pub(super) async fn missing_volume_problem(
    query: &BackupQuery,
    ctx: &BackupContext<'_>,
) -> Option<String> {
    let claim = query.claim.as_ref()?;
    let namespace = &ctx.cluster.name.namespace;
    if !matches!(lacks_volume(query, ctx).await, Ok(true)) {
        return None;
    }
    let others = ctx
        .caches
        .claims
        .in_namespace(namespace, |metadata| metadata.is_component(labels::COMPONENT_BACKUP));
    let mut others: Vec<String> = others.iter().map(|other| other.name_any()).collect();
    others.sort();
    let alternatives = match others.as_slice() {
        [] => "this namespace has no PersistentVolumeClaim with backups".to_owned(),
        others => {
            format!("PersistentVolumeClaims with backups in this namespace: {}", others.join(", "))
        }
    };
    Some(format!(
        "PersistentVolumeClaim {claim} does not exist, and it should hold the backups of {}; {alternatives}{}",
        query.cluster,
        how_to_use_copy(query).unwrap_or_default()
    ))
}

/// Returns advice on how to restore from the second store (`spec.backup.copy`), or `None` if there is none. The copy
/// may lack the latest changes, so the operator switches to it on its own only for the latest data of the
/// cluster's own name.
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
    // A location cannot name one backup, so the user must select it by its revision.
    let target = query.id.as_ref().map_or_else(String::new, |id| {
        format!(", and spec.restore.target.revision to that of backup {id}")
    });
    Some(format!(
        "; to restore from the copy, which may lack the latest changes, set spec.restore.location to {location} \
         instead{target}"
    ))
}
