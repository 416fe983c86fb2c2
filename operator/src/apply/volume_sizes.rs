//! Keeps the members' `PersistentVolumeClaims` as the spec says: they grow with it, and have its
//! labels and annotations.
//!
//! Nothing is deleted here. A condition reports what Kubernetes refuses, and the members continue
//! with the volumes that they have.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use api::resources::quantity::bytes;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Client, ResourceExt};
use serde_json::{Map, Value, json};

use crate::clock;
use crate::effective::volumes::{capacity, is_growing, is_short};
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::{is_refused, message};
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::observe::pods::volumes::requested;
use crate::observe::state::ClusterState;
use crate::resources::volume::member_claim;
use crate::spec::{Effective, VolumeSettings, size};

pub async fn follow_spec(
    client: &Client,
    cluster: &Effective,
    current: &ClusterState,
    refusals: &mut RefusedSizes,
) -> Result<(), Error> {
    let Some(storage) = &cluster.storage else { return Ok(()) };
    let claims = Objects::new(client, &cluster.name.namespace);
    let staying = current.claims.iter().filter(|(_, it)| it.metadata.deletion_timestamp.is_none());
    for (&number, claim) in staying {
        let wanted = member_claim(cluster, storage, number);
        if let Some(meta) = difference(claim, &wanted) {
            let change = json!({"metadata": meta});
            claims.patch_unchanged(claim.as_ref(), change, "adjusting a claim").await?;
        } else if !cluster.modes.has_other_storage(number) {
            resize(&claims, claim, storage, refusals).await?;
        }
    }
    Ok(())
}

/// The change of a `PersistentVolumeClaim`'s metadata. What others have added stays.
fn difference(
    there: &PersistentVolumeClaim,
    wanted: &PersistentVolumeClaim,
) -> Option<Map<String, Value>> {
    let lacks = |there: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>| {
        wanted.iter().any(|(key, value)| there.get(key) != Some(value))
    };
    let mut meta = Map::new();
    if lacks(there.labels(), wanted.labels()) {
        meta.insert("labels".into(), json!(wanted.labels()));
    }
    if lacks(there.annotations(), wanted.annotations()) {
        meta.insert("annotations".into(), json!(wanted.annotations()));
    }
    (!meta.is_empty()).then_some(meta)
}

/// Requests another size for a volume that exists, if the spec wants more than is requested, or
/// less than a request that was never fulfilled.
async fn resize(
    claims: &Objects<PersistentVolumeClaim>,
    there: &PersistentVolumeClaim,
    storage: &VolumeSettings,
    refusals: &mut RefusedSizes,
) -> Result<(), Error> {
    let Some(wanted) = size(storage).and_then(|wanted| target(there, wanted)) else {
        return Ok(());
    };
    request_size(claims, there, wanted, refusals).await
}

/// Requests this size, unless Kubernetes refused it a short time ago. A refusal is noted, and is no error.
pub async fn request_size(
    claims: &Objects<PersistentVolumeClaim>,
    there: &PersistentVolumeClaim,
    wanted: &str,
    refusals: &mut RefusedSizes,
) -> Result<(), Error> {
    if refusals.is_recent(there, wanted, clock::now()) {
        return Ok(());
    }
    let spec = json!({"spec": {"resources": {"requests": {"storage": wanted}}}});
    let refusal = match claims.patch_unchanged(there, spec, "resizing a claim").await {
        Ok(_) => None,
        Err(error) if is_refused(&error) => Some(message(&error)),
        Err(error) => return Err(error),
    };
    refusals.note(there, wanted, refusal, clock::now());
    Ok(())
}

/// The size to request, if it is another one. Since Kubernetes 1.34 a request that was not
/// fulfilled can be lowered, down to the size of the volume.
fn target<'a>(claim: &'a PersistentVolumeClaim, wanted: &'a str) -> Option<&'a str> {
    if is_short(claim, wanted) {
        return Some(wanted);
    }
    let (has, asks) = (capacity(claim)?, bytes(requested(claim)?)?);
    let least = if bytes(wanted)? < bytes(has)? { has } else { wanted };
    (is_growing(claim) && bytes(least)? < asks).then_some(least)
}
