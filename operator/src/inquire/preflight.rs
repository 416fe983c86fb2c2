//! Finds out whether the members that a hibernation or a restore in place stops could be created again.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use api::resources::Cluster;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{Client, ResourceExt};
use planner::{Preflight, Storage};

use crate::apply::dry_run::{DryRun, Room};
use crate::error::Error;
use crate::k8s::{is_unacceptable, message};
use crate::observe::backups::in_place;
use crate::observe::members::no_room::NoRoom;
use crate::observe::state::ClusterState;
use crate::sidecar::failing::store_problem;
use crate::sidecar::watch::SidecarReport;
use crate::spec::Effective;

/// How long a restore in place waits for a volume that no provisioner works on.
const BOUND_WITHIN: SignedDuration = SignedDuration::from_mins(2);
/// Kubernetes adds this annotation to a PVC when it asks a provisioner for a volume.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

pub struct PreflightCheck<'a> {
    pub client: &'a Client,
    /// The spec of new members.
    pub cluster: &'a Effective,
    pub current: &'a ClusterState,
    pub init_image: &'a str,
}

impl PreflightCheck<'_> {
    /// Runs the check. Kubernetes is asked only while the answer decides the next step.
    pub async fn run(
        &self,
        report: &SidecarReport,
        no_room: &mut NoRoom,
        now: Timestamp,
    ) -> Preflight {
        let mut preflight = Preflight {
            backups_fail: store_problem(report).is_some(),
            unbound: self.unbound(now),
            ..Preflight::default()
        };
        let tried = if self.is_due(now) { self.try_members().await } else { Ok(Room::Free) };
        let is_taken = matches!(tried, Ok(Room::Taken));
        preflight.no_room_since = no_room.note(is_taken, self.current.claims.len(), now);
        match tried {
            Ok(_) => {}
            Err(error) if is_unacceptable(&error) => {
                preflight.refusal =
                    Some(format!("Kubernetes refuses new members: {}", message(&error)));
            }
            Err(error) => {
                preflight.failure =
                    Some(format!("the dry run of a new member fails: {}", message(&error)));
            }
        }
        preflight
    }

    /// Whether members are about to be frozen or stopped, or a restore in place is about to create its first one.
    fn is_due(&self, now: Timestamp) -> bool {
        let desired = &self.cluster.desired;
        let observed = &self.current.observed;
        let in_place = in_place::read(self.current, now);
        match (&in_place.recorded, &observed.record.restore) {
            _ if desired.paused => false,
            (Some(_), Some(restore)) => {
                observed.pods.range(restore.first..).all(|(_, pod)| pod.terminating)
            }
            (Some(it), None) => it.failure.is_none(),
            (None, _) => {
                let is_ending = observed.record.hibernation.as_ref().is_some_and(|it| it.ending);
                let stops = in_place.requested.is_some() || desired.hibernated && !is_ending;
                stops && self.current.members().is_some()
            }
        }
    }

    /// Tries as many members as there are now, in their place.
    async fn try_members(&self) -> Result<Room, Error> {
        let Self { client, cluster, current, init_image } = *self;
        let number = current.observed.next_number().unwrap_or_default();
        let dry_run = DryRun { client, cluster, init_image, number };
        let pods: Vec<&Pod> = current.pods.values().map(Arc::as_ref).collect();
        let count = current.observed.pods.values().filter(|pod| !pod.terminating).count();
        if returns_on_volumes(&current.cluster) && !is_adding_volumes(cluster) {
            return dry_run.pod(&dry_run.joining(), &pods, count).await.map(|()| Room::Free);
        }
        dry_run.pod(&dry_run.restored(), &pods, count).await?;
        let claims: Vec<&PersistentVolumeClaim> =
            current.claims.values().map(Arc::as_ref).collect();
        dry_run.claim(&claims, count.max(1)).await
    }

    /// Why the PVC of a restored first member is overdue. A provisioner has as long as a member has to recover.
    fn unbound(&self, now: Timestamp) -> Option<String> {
        let first = self.current.observed.record.restore.as_ref()?.first;
        self.current.claims.range(first..).find_map(|(_, claim)| {
            let limit = if claim.annotations().contains_key(PROVISIONER) {
                BOUND_WITHIN.max(self.cluster.desired.replace_after)
            } else {
                BOUND_WITHIN
            };
            let waited = now.duration_since(claim.creation_timestamp()?.0);
            if waited < limit || claim.metadata.deletion_timestamp.is_some() {
                return None;
            }
            Some(format!("after {limit:#}, {}", crate::effective::volumes::unbound(claim, now)?))
        })
    }
}

/// Whether the members stop for a hibernation on their volumes, so that they need no new ones.
fn returns_on_volumes(cluster: &Cluster) -> bool {
    let is_restored = crate::spec::in_place::running(cluster).is_some();
    cluster.spec.hibernated && cluster.storage().is_some() && !is_restored
}

fn is_adding_volumes(cluster: &Effective) -> bool {
    cluster.modes.members.values().any(|mode| mode.storage == Storage::Pod)
}
