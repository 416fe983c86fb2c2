//! Keeps `status.records.modes`.
//!
//! Admission allows a change only while the record exists. So the PVCs of earlier releases are annotated before it is
//! first written, while the spec still describes them.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::{annotations, condition::TLS_READY};
use api::resources::{Cluster, status::MemberModes};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Client, ResourceExt};
use planner::{PresentModes, TlsModes};
use serde_json::json;

use crate::effective::obstacles::may_open;
use crate::error::Error;
use crate::k8s::cluster_status;
use crate::k8s::objects::Objects;
use crate::observe::members::modes::{self as observed, requested_volume};
use crate::observe::state::ClusterState;
use crate::resources::volume::mode_annotations;
use crate::spec::Effective;
use crate::spec::modes::{self, RequestedVolume, recorded};

pub fn due(cluster: &Effective, current: &ClusterState) -> Option<MemberModes> {
    let is_adopting = current.cluster.status.as_ref().is_some_and(|it| it.adoption.is_some());
    if cluster.desired.paused || is_adopting || !has_data(current) {
        return None;
    }
    let before = recorded(&current.cluster);
    let mut record = before.unwrap_or_default();
    modes::write(next_tls(cluster, current, before.map(modes::read))?, &mut record);

    if let Some(tls) = current.cluster.tls() {
        record.has_static_certificates = tls.static_tls.is_some();
    }

    let of_spec = cluster.storage.as_ref().map(|storage| RequestedVolume::of(&storage.spec));
    let claims = current.claims.values();
    let with_data = claims.filter(|claim| claim.annotations().contains_key(annotations::HOLDS));
    let mut volumes: Vec<RequestedVolume> =
        with_data.filter_map(|claim| requested_volume(claim).or_else(|| of_spec.clone())).collect();
    if before.is_none() && volumes.is_empty() {
        volumes.extend(of_spec);
    }
    // The loss of all volumes must not make the spec's storage removable.
    if !volumes.is_empty() {
        record.has_volumes = true;
        record.has_storage_class = volumes.iter().any(|it| it.storage_class_name.is_some());
    } else if current.cluster.storage().is_none() {
        record.has_volumes = false;
        record.has_storage_class = false;
    }
    (before != Some(record)).then_some(record)
}

/// Marked pods and volumes count too, because the status may have been lost.
fn has_data(current: &ClusterState) -> bool {
    let record = &current.observed.record;
    record.served || record.restore.is_none() && current.observed.has_served()
}

fn next_tls(
    cluster: &Effective,
    current: &ClusterState,
    before: Option<TlsModes>,
) -> Option<TlsModes> {
    let present = present(cluster, current);
    let wanted = cluster.tls_progress.wanted;
    let Some(before) = before else { return TlsModes::first(&present.modes, wanted) };
    let has_obstacle = cluster.problems.iter().any(|problem| problem.condition() == TLS_READY);
    let wanted = if has_obstacle { before.new } else { wanted };
    Some(before.next(&present, wanted, may_open(current)))
}

fn present(cluster: &Effective, current: &ClusterState) -> PresentModes {
    let seen = &current.observed;
    let recorded = || seen.record.members.keys().copied().collect();
    let members = current.members().map_or_else(recorded, planner::Members::numbers);
    let mut modes = observed::read(cluster, &current.pods, &current.claims);
    // The pod of a removed member stays for as long as its node is unreachable.
    modes.retain(|number, _| {
        members.contains(number)
            || seen.pods.get(number).is_some_and(|pod| !pod.terminating)
            || seen.volumes.get(number).is_some_and(|volume| !volume.terminating)
    });
    PresentModes {
        is_complete: current.members().is_some()
            && members.iter().all(|number| modes.contains_key(number)),
        modes: modes.values().map(|mode| mode.tls).collect(),
    }
}

/// Returns the Cluster as it was stored.
pub async fn write(
    client: &Client,
    cluster: &Effective,
    current: &ClusterState,
    record: MemberModes,
) -> Result<Arc<Cluster>, Error> {
    annotate_volumes(client, cluster, current).await?;
    let mut status = current.cluster.status.clone().unwrap_or_default();
    status.records_mut().modes = Some(record);
    cluster_status::write(client, &current.cluster, status).await
}

async fn annotate_volumes(
    client: &Client,
    cluster: &Effective,
    current: &ClusterState,
) -> Result<(), Error> {
    let Some(storage) = &cluster.storage else { return Ok(()) };
    let claims = Objects::<PersistentVolumeClaim>::new(client, &cluster.name.namespace);
    for (number, mode) in observed::read(cluster, &current.pods, &current.claims) {
        let Some(claim) = current.claims.get(&number) else { continue };
        let mut missing: BTreeMap<String, String> = mode_annotations(mode.tls, storage);
        missing.retain(|key, _| !claim.annotations().contains_key(key));
        if !missing.is_empty() {
            let change = json!({"metadata": {"annotations": missing}});
            claims.patch(claim.as_ref(), change, "marking a claim").await?;
        }
    }
    Ok(())
}

/// Removes an approval that is no longer needed, so that it does not count for a later change. Returns whether there was
/// one.
pub async fn remove_approval(
    client: &Client,
    cluster: &Effective,
    current: &ClusterState,
) -> Result<bool, Error> {
    let may_be_needed =
        cluster.tls_progress.needs_approval() || recorded(&current.cluster).is_none();
    if may_be_needed || !may_open(current) || cluster.desired.paused {
        return Ok(false);
    }
    let object = current.cluster.as_ref();
    let change = json!({"metadata": {"annotations": {annotations::ALLOW_PLAIN_CLIENTS: null}}});
    let clusters = Objects::<Cluster>::in_namespace_of(client, object);
    clusters.patch_unchanged(object, change, "removing an approval").await.map(|_| true)
}
