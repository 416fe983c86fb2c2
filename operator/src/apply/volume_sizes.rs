//! Keeps the members' `PersistentVolumeClaims` as the spec says: they grow with it, and have its
//! labels and annotations.
//!
//! Nothing is deleted here. A condition reports what Kubernetes refuses, and the members continue
//! with the volumes that they have.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use api::names::condition::{STORAGE_READY, reason};
use api::resources::quantity::bytes;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::{Client, ResourceExt};
use planner::PodState;
use serde_json::{Map, Value, json};

use crate::clock;
use crate::error::Error;
use crate::k8s::containers::never_ran;
use crate::k8s::objects::Objects;
use crate::k8s::{is_refused, message};
use crate::observe::refused_sizes::RefusedSizes;
use crate::observe::state::ClusterState;
use crate::observe::volumes::{MemberVolumes, lasting, needs_remount, requested};
use crate::resources::volume::member_claim;
use crate::spec::{SpecProblem, ValidatedCluster, VolumeSettings, size};

/// Most volumes are provisioned within this time.
const PROVISIONED: SignedDuration = SignedDuration::from_secs(15);

/// The scheduler adds this annotation once it has chosen a node for a `PersistentVolumeClaim`.
const PLACED: &str = "volume.kubernetes.io/selected-node";

/// Applies the spec to the `PersistentVolumeClaims` that exist.
pub async fn follow_spec(
    client: &Client,
    cluster: &ValidatedCluster,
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

/// Returns this cluster, with a volume size that is not below the smallest existing volume. A new
/// volume has to take its data, and volumes do not shrink.
#[must_use]
pub fn with_possible_size(
    mut cluster: ValidatedCluster,
    claims: &MemberVolumes,
) -> ValidatedCluster {
    let sizes = claims.values().filter_map(|claim| capacity(claim));
    let smallest = sizes.filter_map(|size| Some((bytes(size)?, size))).min();
    let wanted = cluster.storage.as_ref().and_then(size).and_then(bytes);
    if let (Some((smallest, size)), Some(wanted)) = (smallest, wanted)
        && wanted < smallest
    {
        set_size(&mut cluster, size);
    }
    cluster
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

/// What a `PersistentVolumeClaim` waits for that has had no volume for a while. The operator may
/// not read storage classes, so it names the class.
pub fn unbound(claim: &PersistentVolumeClaim, now: Timestamp) -> Option<String> {
    let created = claim.metadata.creation_timestamp.as_ref()?.0;
    let phase = claim.status.as_ref()?.phase.as_deref();
    if phase != Some("Pending") || now.duration_since(created) < PROVISIONED {
        return None;
    }
    let class = claim.spec.as_ref()?.storage_class_name.as_deref().filter(|name| !name.is_empty());
    let class =
        class.map_or_else(|| "a default StorageClass".into(), |it| format!("a StorageClass {it}"));
    let (name, namespace) = (claim.name_any(), claim.namespace().unwrap_or_default());
    Some(format!(
        "PersistentVolumeClaim {name} has no volume: check that there is {class}, and see `kubectl -n {namespace} \
         describe pvc {name}`"
    ))
}

/// The volume that a member's pod waits for. If the pod has no node for another reason, its own
/// message says so.
fn pending(current: &ClusterState) -> Option<String> {
    let waits = |number: &u32, claim: &PersistentVolumeClaim| {
        let pod = current.observed.pods.get(number).map(|pod| &pod.state);
        let is_named = |why: &str| why.contains("PersistentVolumeClaim");
        matches!(pod, Some(PodState::Pending(why)) if is_named(why))
            || claim.annotations().contains_key(PLACED)
    };
    let (_, claim) = current.claims.iter().find(|(number, claim)| waits(number, claim))?;
    let why = unbound(claim, clock::now())?;
    let remedy = if !current.observed.has_served() {
        "; to start this cluster, set spec.storage.volumeClaimTemplate.spec.storageClassName to an existing class, or \
         set spec.storage to {enabled: false}, which keeps the data only in the pods"
    } else if current.observed.record.restore.is_some() {
        "; storageClassName can be changed until the restored member serves"
    } else {
        ""
    };
    Some(format!("{why}{remedy}"))
}

/// The first problem with the volumes, if there is one.
pub fn problems(
    cluster: &ValidatedCluster,
    current: &ClusterState,
    refusals: &RefusedSizes,
) -> Option<SpecProblem> {
    let problem = |reason, message| {
        Some(SpecProblem { condition: STORAGE_READY, reason, message, blocks: false })
    };
    if let Some(message) = going(cluster, current) {
        return problem(reason::VOLUME_GOING, message);
    }
    if let Some(message) = pending(current) {
        return problem(reason::VOLUME_PENDING, message);
    }
    if let Some(message) = changing(cluster, current) {
        return problem(reason::VOLUMES_CHANGING, message);
    }
    let wanted = cluster.storage.as_ref().and_then(size)?;
    // A volume can be larger than its request, as a local disk is.
    let is_small = |claim: &PersistentVolumeClaim| {
        is_short(claim, wanted) && capacity(claim).and_then(bytes) < bytes(wanted)
    };
    for claim in current.claims.values().filter(|claim| is_small(claim)) {
        if let Some(why) = refusals.why(claim, wanted) {
            let (name, has) = (claim.name_any(), requested(claim).unwrap_or("its size"));
            let message = format!(
                "the volume of {name} stays at {has}, because Kubernetes refuses to resize it to {wanted}: {why}; new \
                 members get volumes of {wanted}; to replace this one, delete its PersistentVolumeClaim and its pod \
                 while all others are healthy"
            );
            return problem(reason::VOLUME_NOT_GROWN, message);
        }
    }
    let (number, claim) = current.claims.iter().find(|(_, it)| is_small(it) || is_growing(it))?;
    let (name, has) = (claim.name_any(), capacity(claim).unwrap_or("its size"));
    let offline = "; if the driver resizes only offline, set spec.hibernated for a few minutes";
    let pod = current.pods.get(number).filter(|pod| !never_ran(pod));
    let why = if let Some(why) = failure(claim) {
        format!(
            "its storage cannot resize it to {wanted}: {why}; free up space there, or set a size that it can \
             provide{offline}"
        )
    } else if pod.and_then(|pod| needs_remount(Some(claim), pod)) == Some(false) {
        "a restart did not resize its file system; repair its driver, or replace the volume".into()
    } else {
        let hint = lasting(claim, "Resizing").map_or("", |_| offline);
        let message = format!("the volume of {name} is being resized to {wanted}{hint}");
        return problem(reason::VOLUME_GROWING, message);
    };
    problem(reason::VOLUME_NOT_GROWN, format!("the volume of {name} stays at {has}, because {why}"))
}

/// The members that have still to be replaced for `spec.storage`.
fn changing(cluster: &ValidatedCluster, current: &ClusterState) -> Option<String> {
    let members = current.observed.record.members.keys().filter(|_| !cluster.desired.hibernated);
    let left = members.filter(|number| cluster.modes.has_other_storage(**number));
    let names: Vec<String> = left.map(|number| cluster.name.member(*number)).collect();
    (!names.is_empty())
        .then(|| format!("these members do not match spec.storage yet: {}", names.join(", ")))
}

/// The storage's message about a volume that it could not make larger. Kubernetes keeps trying.
fn failure(claim: &PersistentVolumeClaim) -> Option<&str> {
    let conditions = claim.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let failed = conditions
        .filter(|one| one.status == "True")
        .find(|one| ["ControllerResizeError", "NodeResizeError"].contains(&one.type_.as_str()))?;
    Some(failed.message.as_deref().unwrap_or("no reason was given"))
}

/// The user has deleted the `PersistentVolumeClaim` of a member that runs. Kubernetes keeps it
/// until the pod is gone.
fn going(cluster: &ValidatedCluster, current: &ClusterState) -> Option<String> {
    let runs = |number: &u32| {
        current.pods.get(number).is_some_and(|pod| pod.metadata.deletion_timestamp.is_none())
    };
    let mut claims = current.claims.iter().filter(|(number, _)| runs(number));
    let (&number, claim) = claims.find(|(_, it)| it.metadata.deletion_timestamp.is_some())?;
    let member = cluster.name.member(number);
    Some(format!(
        "PersistentVolumeClaim {} is being deleted, and its data will be lost with pod {member}: keep that pod until \
         all other members are healthy, then have it replaced with `kubectl -n {} delete pod {member}`",
        claim.name_any(),
        cluster.name.namespace
    ))
}

/// The cluster with the size that this `PersistentVolumeClaim` requests. Its pod needs that size,
/// which may be below the spec's.
pub fn as_claimed(cluster: &ValidatedCluster, claim: &PersistentVolumeClaim) -> ValidatedCluster {
    let mut cluster = cluster.clone();
    if let Some(size) = requested(claim) {
        set_size(&mut cluster, size);
    }
    cluster
}

fn set_size(cluster: &mut ValidatedCluster, size: &str) {
    if let Some(storage) = &mut cluster.storage {
        let resources = storage.spec.resources.get_or_insert_default();
        let requests = resources.requests.get_or_insert_default();
        requests.insert("storage".to_owned(), Quantity(size.to_owned()));
    }
}

/// Whether a `PersistentVolumeClaim` with a volume requests less than is wanted. Without a volume,
/// Kubernetes rejects a larger request.
fn is_short(claim: &PersistentVolumeClaim, wanted: &str) -> bool {
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    let less = |asks| bytes(wanted).is_some_and(|wanted| asks < wanted);
    phase == Some("Bound") && requested(claim).and_then(bytes).is_some_and(less)
}

/// Whether the volume is smaller than its `PersistentVolumeClaim` requests.
fn is_growing(claim: &PersistentVolumeClaim) -> bool {
    let (has, asks) = (capacity(claim).and_then(bytes), requested(claim).and_then(bytes));
    matches!((has, asks), (Some(has), Some(asks)) if has < asks)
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

/// The size of the volume.
fn capacity(claim: &PersistentVolumeClaim) -> Option<&str> {
    let capacity = claim.status.as_ref()?.capacity.as_ref()?;
    capacity.get("storage").map(|quantity| quantity.0.as_str())
}
