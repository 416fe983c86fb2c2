//! Reads the `EtcdRestore` that concerns a cluster now.

use std::sync::Arc;

use api::resources::{Cluster, EtcdRestore, EtcdRestorePhase};
use jiff::{SignedDuration, Timestamp};
use kube::runtime::reflector::ObjectRef;
use kube::{Client, Resource, ResourceExt};
use planner::{InPlace, InPlaceRestore};

use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::watches::{Caches, GuardedRestore, ReadFrom};
use crate::observe::pods::restore::repeated_failure;
use crate::observe::state::ClusterState;
use crate::record::restore::{backup, whole_seconds};
use crate::spec::in_place::{self, EXPIRES_AFTER};

/// A restore does not begin in its last minute, since the controller of restores may be marking it as failed.
const MARGIN: SignedDuration = SignedDuration::from_mins(1);

/// The request that is being carried out, or else the one whose turn it is. In between, until the restored cluster has
/// stored a backup, it is the one that the data came from: a recovery would read its source again.
pub async fn request(
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
    from: ReadFrom,
) -> Result<Option<Arc<EtcdRestore>>, Error> {
    let last = cluster.status.as_ref().and_then(|status| status.last_restore.as_ref());
    let origin = in_place::last_succeeded(cluster).filter(|_| last.is_some_and(|it| !it.backed_up));
    let (name, uid) = match (in_place::running(cluster).or(origin), next_in_line(caches, cluster)) {
        (Some(row), _) => (row.name.clone(), row.uid.clone()),
        (None, Some(next)) => (next.name_any(), next.uid().unwrap_or_default()),
        (None, None) => return Ok(None),
    };
    let namespace = cluster.namespace().unwrap_or_default();
    let read = match from {
        ReadFrom::Cached => {
            let found = caches.restores.get(&ObjectRef::new(&name).within(&namespace));
            found.and_then(|guarded| guarded.0.clone().ok())
        }
        ReadFrom::Fresh => {
            let all = Objects::<EtcdRestore>::new(client, &namespace);
            all.get(&name, "reading an EtcdRestore").await?
        }
    };
    let is_it = |it: &EtcdRestore| {
        it.metadata.uid.as_ref() == Some(&uid) && it.metadata.deletion_timestamp.is_none()
    };
    Ok(read.filter(is_it).map(Arc::new))
}

/// Of the unfinished requests for this cluster, the one that is furthest, and then the oldest.
pub fn next_in_line(caches: &Caches, cluster: &Cluster) -> Option<EtcdRestore> {
    let is_open = |guarded: &GuardedRestore| {
        guarded.meta().namespace == cluster.metadata.namespace
            && guarded.0.as_ref().is_ok_and(|it| is_open(it, cluster))
    };
    let open = caches.restores.state_filter(is_open);
    let rank = |it: &&EtcdRestore| {
        let is_selected = it.status.as_ref().is_some_and(|status| status.selected.is_some());
        let is_checked = in_place::phase(it) == Some(EtcdRestorePhase::Checking);
        (!is_selected, !is_checked, it.creation_timestamp(), it.name_any())
    };
    open.iter().filter_map(|guarded| guarded.0.as_ref().ok()).min_by_key(rank).cloned()
}

/// Whether the controller of restores has accepted the request for this cluster, and has not finished it.
pub fn is_open(request: &EtcdRestore, cluster: &Cluster) -> bool {
    let accepted_for = request.status.as_ref().and_then(|status| status.cluster_uid.as_ref());
    accepted_for.is_some_and(|uid| Some(uid) == cluster.metadata.uid.as_ref())
        && request.metadata.deletion_timestamp.is_none()
        && in_place::phase(request).is_some_and(|phase| !phase.is_final())
}

pub fn read(current: &ClusterState, now: Timestamp) -> InPlace {
    let cluster = &current.cluster;
    let mut all = InPlace {
        recorded: in_place::running(cluster).map(|row| {
            let mut it =
                InPlaceRestore::new(row.uid.clone(), backup(&row.selected.backup), row.began.0);
            it.failure.clone_from(&row.failure);
            it
        }),
        ..InPlace::default()
    };
    let is_due = |request: &&EtcdRestore| match in_place::row(cluster, request) {
        Some(row) => row.finished.is_none(),
        // One that has begun and has no row has lost it with the status, and must not run twice.
        None => {
            in_place::phase(request) == Some(EtcdRestorePhase::Pending)
                && is_open(request, cluster)
                && in_place::age(request, now) + MARGIN < EXPIRES_AFTER
        }
    };
    all.requested = current.restore_request.as_deref().filter(is_due).and_then(|request| {
        let target = backup(&request.status.as_ref()?.selected.as_ref()?.backup);
        Some(InPlaceRestore::new(request.uid()?, target, whole_seconds(now)))
    });
    let first = current.observed.record.restore.as_ref().map_or(u32::MAX, |it| it.first);
    all.failing = current.pods.range(first..).find_map(|(_, pod)| repeated_failure(pod));
    all
}
