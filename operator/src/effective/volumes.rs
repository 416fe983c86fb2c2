//! The size of new volumes, and what is wrong with those that exist. Pure.

use api::names::reason::Reason;
use api::resources::quantity::bytes;
use api::resources::status::Problem;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use planner::PodState;

use crate::clock;
use crate::k8s::containers::never_ran;
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::observe::pods::volumes::{MemberVolumes, lasting, needs_remount, requested};
use crate::observe::state::ClusterState;
use crate::spec::{Effective, size};

/// Most volumes are provisioned within this time.
const PROVISIONED: SignedDuration = SignedDuration::from_secs(15);

/// The scheduler adds this annotation once it has chosen a node for a `PersistentVolumeClaim`.
const PLACED: &str = "volume.kubernetes.io/selected-node";

/// Returns this cluster, with a volume size that is not below the smallest existing volume. A new
/// volume has to take its data, and volumes do not shrink.
#[must_use]
pub fn with_possible_size(mut cluster: Effective, claims: &MemberVolumes) -> Effective {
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

/// The cluster with the size that this `PersistentVolumeClaim` requests. Its pod needs that size,
/// which may be below the spec's.
pub fn as_claimed(cluster: &Effective, claim: &PersistentVolumeClaim) -> Effective {
    let mut cluster = cluster.clone();
    if let Some(size) = requested(claim) {
        set_size(&mut cluster, size);
    }
    cluster
}

fn set_size(cluster: &mut Effective, size: &str) {
    if let Some(storage) = &mut cluster.storage {
        let resources = storage.spec.resources.get_or_insert_default();
        let requests = resources.requests.get_or_insert_default();
        requests.insert("storage".to_owned(), Quantity(size.to_owned()));
    }
}

pub fn problems(
    cluster: &Effective,
    current: &ClusterState,
    refusals: &RefusedSizes,
) -> Option<Problem> {
    let problem = |reason, message| Some(Problem::new(reason, message));
    if let Some(message) = going(cluster, current) {
        return problem(Reason::VolumeGoing, message);
    }
    if let Some(message) = pending(current) {
        return problem(Reason::VolumePending, message);
    }
    if let Some(message) = changing(cluster, current) {
        return problem(Reason::VolumesChanging, message);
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
                "the volume of {name} stays at {has}, because Kubernetes refuses to resize it to {wanted}: {why}; to \
                 replace it, delete its PersistentVolumeClaim and its pod while all other members are healthy"
            );
            return problem(Reason::VolumeNotGrown, message);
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
        return problem(Reason::VolumeGrowing, message);
    };
    problem(Reason::VolumeNotGrown, format!("the volume of {name} stays at {has}, because {why}"))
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

/// The members that have still to be replaced for `spec.storage`.
fn changing(cluster: &Effective, current: &ClusterState) -> Option<String> {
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
fn going(cluster: &Effective, current: &ClusterState) -> Option<String> {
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

/// Whether a `PersistentVolumeClaim` with a volume requests less than is wanted. Without a volume,
/// Kubernetes rejects a larger request.
pub fn is_short(claim: &PersistentVolumeClaim, wanted: &str) -> bool {
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    let less = |asks| bytes(wanted).is_some_and(|wanted| asks < wanted);
    phase == Some("Bound") && requested(claim).and_then(bytes).is_some_and(less)
}

/// Whether the volume is smaller than its `PersistentVolumeClaim` requests.
pub fn is_growing(claim: &PersistentVolumeClaim) -> bool {
    let (has, asks) = (capacity(claim).and_then(bytes), requested(claim).and_then(bytes));
    matches!((has, asks), (Some(has), Some(asks)) if has < asks)
}

pub fn capacity(claim: &PersistentVolumeClaim) -> Option<&str> {
    let capacity = claim.status.as_ref()?.capacity.as_ref()?;
    capacity.get("storage").map(|quantity| quantity.0.as_str())
}
