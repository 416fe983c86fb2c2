//! `spec.restore`: which backup a new cluster starts from. The cluster starts from it once more if it loses everything
//! before it has stored a backup of its own.
//!
//! ```text
//! spec.restore ──> query ──> restore server ──> its list ──> selection ──> RestoreSource
//!                                └── the first member's restore-init downloads the backup from it
//! ```
//!
//! The operator opens no store. The restore server runs in the new cluster's namespace, with the volume or the
//! credentials that the spec names there, and serves only this cluster. It is deleted once the cluster serves.

pub mod check;
mod copy;
pub mod in_place;
mod namesakes;
pub mod selection;

use std::sync::Arc;

use api::labels;
use api::sidecar::StoredBackup;
use api::v1beta1::{Cluster, LastRestoreStatus, PinnedBackup, RestoreCause};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt};
use planner::{Archive, BackupRef, RestoreSource, is_all_lost};

use crate::apply::restore_server::RestoreServer;
use crate::apply::restore_source::selection::{BackupSelection, choose, same};
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::Error;
use crate::k8s::with_timeout;
use crate::observe::state::{ClusterState, SelectedBackup};
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins;
use crate::sidecar::pins::{BackupPin, uid_in};
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::restore;
use crate::spec::restore::{BackupQuery, BackupTarget};

/// Whether the cluster still needs data from what `spec.restore` names.
pub fn is_wanted(current: &ClusterState) -> bool {
    let is_new = !current.observed.has_served();
    let wants = || is_new || is_read(current) || origin(current).is_some();
    let spec = &current.cluster.spec;
    if in_place::find(current).is_some() {
        return false;
    }
    let is_copied = is_new && spec.copied().is_some();
    is_copied || spec.restore.is_some() && wants()
}

/// Whether a backup is of another cluster than the one with this UID.
pub fn is_of_another(location: &str, uid: &str) -> bool {
    uid_in(location).is_some_and(|other| other != uid)
}

/// Whether the current restore reads from the restore server.
pub fn is_read(current: &ClusterState) -> bool {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let uid = current.cluster.metadata.uid.as_deref().unwrap_or_default();
    matches!(stage, Some(planner::RestoreStage::Restoring { backup, .. }) if is_of_another(&backup.location, uid))
        || in_place::is_read(current)
}

/// The backup that this cluster started from, if everything is lost and the cluster never stored a backup of its own.
/// An empty archive does not prove the latter, since a user may have moved the backups.
fn origin(current: &ClusterState) -> Option<&LastRestoreStatus> {
    let status = current.cluster.status.as_ref()?;
    let last = status.last_restore.as_ref().filter(|last| !last.backed_up)?;
    let uid = current.cluster.metadata.uid.as_deref()?;
    let has_none =
        matches!(&current.observed.archive, Archive::Known { backups, .. } if backups.is_empty());
    let is_it = has_none && is_of_another(&last.backup.location, uid);
    (is_it && status.restore.is_none() && is_all_lost(&current.observed)).then_some(last)
}

/// The backup to restore, and how it was selected. Once a backup is recorded, this only keeps it from being pruned, unless
/// the spec asks for another one.
pub async fn find(
    current: &ClusterState,
    backups: &BackupContext<'_>,
    pinned: &mut BackupPin,
) -> (RestoreSource, Option<SelectedBackup>) {
    if let Some(found) = in_place::find(current) {
        return found;
    }
    let defaults = &backups.memory.defaults;
    let asks_for_another = !current.observed.has_served()
        && (asks_for_another(&current.cluster, defaults)
            || copy::to_freeze(current) == Some(true)
            || has_lost_copy(current, backups).await);
    let is_open = current.observed.record.restore.is_none() || asks_for_another;
    if let Some(is_frozen) = copy::to_freeze(current).filter(|_| is_open) {
        return (RestoreSource::ToFreeze(is_frozen), None);
    }
    if current.observed.record.restore.is_some() && !asks_for_another {
        return (keep_recorded(current, backups, pinned).await, None);
    }
    let origin = origin(current).cloned();
    if origin.is_none() && !is_wanted(current) {
        return (RestoreSource::None, None);
    }
    let selection = match query(current, backups) {
        Err(problem) => Ok(BackupSelection::None(problem)),
        Ok(query) => select(&query, origin.as_ref(), backups).await,
    };
    let asked = restore::asked(&current.cluster, defaults);
    match (selection, origin) {
        (Err(why), _) => (RestoreSource::Unresolved(why), None),
        (Ok(BackupSelection::None(problem)), None) => (RestoreSource::Missing(problem), None),
        (Ok(BackupSelection::None(problem)), Some(origin)) => {
            (RestoreSource::Missing(origin_problem(&origin, &problem)), None)
        }
        (Ok(BackupSelection::One { backup, before, message, highest, revision, .. }), _) => {
            pinned.pinned(&backup.id, before, clock::now());
            let message = copy::message(current, &backup).unwrap_or(message);
            let selected = SelectedBackup { message, highest, asked, revision };
            (RestoreSource::Found { backup: *backup }, Some(selected))
        }
    }
}

/// Whether the copy of a running etcd that is recorded is gone with the pod that had it.
async fn has_lost_copy(current: &ClusterState, at: &BackupContext<'_>) -> bool {
    let restore = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) = restore else { return false };
    let Ok(query) = query(current, at) else { return false };
    if query.copied.is_none() {
        return false;
    }
    let listed = list(&query, at).await;
    listed.is_ok_and(|(_, all)| !all.is_empty() && all.iter().all(|it| it.id != backup.id))
}

/// Whether the spec asks for something else than what is recorded. A backup can be exchanged until clients reach the
/// cluster. A removed `spec.restore` asks for nothing.
fn asks_for_another(cluster: &Cluster, defaults: &BackupDefaults) -> bool {
    let recorded = cluster.status.as_ref().and_then(|status| status.restore.as_ref());
    let recorded = recorded.filter(|restore| restore.cause == RestoreCause::Manual);
    let Some(recorded) = recorded.and_then(|restore| restore.asked.as_ref()) else { return false };
    restore::asked(cluster, defaults).is_some_and(|asked| asked != *recorded)
}

/// Selects a backup, which from now on is not pruned. An error says what the restore waits for.
async fn select(
    query: &BackupQuery,
    origin: Option<&LastRestoreStatus>,
    at: &BackupContext<'_>,
) -> Result<BackupSelection, String> {
    if let Some(problem) = missing_volume(query, at).await {
        return Ok(BackupSelection::None(problem));
    }
    let (server, all) = list(query, at).await?;
    let selection = match origin {
        Some(origin) => again(query, origin, &server, &all).await?,
        None => match exactly(query, &server, &all).await? {
            Some(exact) => exact,
            None => choose(query, &all),
        },
    };
    if let BackupSelection::One { backup, .. } = &selection {
        pins::pin(&server, backup).await?;
    }
    Ok(selection)
}

/// The backup that leads exactly to the wanted revision or time. `None` if there is none: then the last backup before
/// that moment is taken.
async fn exactly(
    query: &BackupQuery,
    server: &SidecarClient,
    all: &[StoredBackup],
) -> Result<Option<BackupSelection>, String> {
    let uid = namesakes::meant(query, all).ok().flatten();
    let (Some(to), Some(uid)) = (query.target.name(), uid) else { return Ok(None) };
    let point = server.restore_point(&to, uid).await.map_err(|error| error.to_string())?;
    Ok(point.and_then(|point| selection::exact(query, &point, all)))
}

/// The data with which the cluster began. What the change log had of it may be deleted by now; then the backup alone comes
/// back.
async fn again(
    query: &BackupQuery,
    origin: &LastRestoreStatus,
    server: &SidecarClient,
    all: &[StoredBackup],
) -> Result<BackupSelection, String> {
    let last = origin.backup.revision;
    let up_to = origin.up_to.unwrap_or(last);
    if up_to > last {
        let uid = uid_in(&origin.backup.location);
        let query = BackupQuery { target: BackupTarget::Revision(up_to), uid, ..query.clone() };
        if let Some(exact) = exactly(&query, server, all).await?
            && matches!(exact, BackupSelection::One { revision, .. } if revision == Some(up_to))
        {
            return Ok(exact);
        }
    }
    Ok(same(query, origin, up_to.min(last), all))
}

/// Pins the recorded backup again and again until it is read.
async fn keep_recorded(
    current: &ClusterState,
    at: &BackupContext<'_>,
    pinned: &mut BackupPin,
) -> RestoreSource {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) =
        stage.filter(|_| is_under_way(current))
    else {
        return RestoreSource::None;
    };
    let now = clock::now();
    if pinned.is_due(&backup.id, now) {
        match pin_recorded(backup, at).await {
            Ok(before) => pinned.pinned(&backup.id, before, now),
            Err(why) => {
                tracing::debug!(namespace = current.name.namespace, name = current.name.name, why);
                pinned.failed(&backup.id, now);
            }
        }
    }
    pinned.before(&backup.id).map_or(RestoreSource::None, RestoreSource::Before)
}

/// Pins the backup and returns the ID of the one before it.
async fn pin_recorded(
    backup: &BackupRef,
    at: &BackupContext<'_>,
) -> Result<Option<String>, String> {
    let server = client(at).await?;
    pins::pin(&server, backup).await?;
    let all = server.all_backups().await.map_err(|error| error.to_string())?;
    Ok(pins::before(backup, &all.backups))
}

/// Whether a restore is under way that reads what `spec.restore` named when it began.
fn is_under_way(current: &ClusterState) -> bool {
    let restore = current.observed.record.restore.as_ref();
    restore.is_some_and(|restore| restore.cause == planner::RestoreCause::Manual)
        || is_read(current)
}

fn origin_problem(origin: &LastRestoreStatus, why: &str) -> String {
    let PinnedBackup { id, location, .. } = &origin.backup;
    format!(
        "the cluster started from backup {id} at {location}, which is not restored again: {why}"
    )
}

/// Creates the restore server when the cluster needs it, and deletes it afterwards.
pub async fn apply(current: &ClusterState, backups: &BackupContext<'_>) -> Result<(), Error> {
    let server = RestoreServer { backups };
    if let Some(query) = in_place::served(current, backups) {
        let is_missing = missing_volume(&query, backups).await.is_some();
        return if is_missing { Ok(()) } else { Box::pin(server.apply(&query)).await };
    }
    if !is_wanted(current) {
        // If spec.restore was removed in the middle of a restore, the present server can still finish it.
        return if is_under_way(current) { Ok(()) } else { server.remove().await };
    }
    match query(current, backups) {
        Ok(query) if missing_volume(&query, backups).await.is_some() => Ok(()),
        Ok(query) => Box::pin(server.apply(&query)).await,
        // The status says what is wrong with the spec.
        Err(_) => Ok(()),
    }
}

fn query(current: &ClusterState, at: &BackupContext<'_>) -> Result<BackupQuery, String> {
    if current.cluster.spec.copied().is_some() {
        return copy::query(current);
    }
    let named = current.cluster.spec.restore.as_ref().and_then(|it| it.backup.as_ref());
    let found = named.and_then(|name| in_place::cached_backup(at, name));
    let backup = |_: &str| found.as_ref();
    let query = restore::read(&current.cluster, &at.memory.defaults, backup)?;
    restore::refuse_future(&current.cluster, query.target, clock::now())?;
    Ok(query)
}

/// The problem if the `PersistentVolumeClaim` of the backups does not exist: a pod with it would wait for ever.
async fn missing_volume(query: &BackupQuery, at: &BackupContext<'_>) -> Option<String> {
    let (claim, namespace) = (query.claim.as_ref()?, &at.cluster.name.namespace);
    let is_cached = at.caches.claims.get(&ObjectRef::new(claim).within(namespace)).is_some();
    // The caches hold only objects with the operator's labels.
    let api: Api<PersistentVolumeClaim> = Api::namespaced(at.client.clone(), namespace);
    let read = with_timeout("reading the PersistentVolumeClaim of the backups", api.get_opt(claim));
    if is_cached || !matches!(read.await, Ok(None)) {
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
        "PersistentVolumeClaim {claim} does not exist, and it should hold the backups of {}; {there}",
        query.cluster
    ))
}

/// The client of the restore server, and the backups that it lists.
async fn list(
    query: &BackupQuery,
    at: &BackupContext<'_>,
) -> Result<(Arc<SidecarClient>, Vec<StoredBackup>), String> {
    let server = RestoreServer { backups: at };
    if !server.serves(query) {
        return Err(server.problem("it starts"));
    }
    let client = client(at).await?;
    let all = client.all_backups().await.map_err(|error| server.problem(&error.to_string()))?;
    Ok((client, all.backups))
}

async fn client(at: &BackupContext<'_>) -> Result<Arc<SidecarClient>, String> {
    let client = at.restore_server().await.map_err(|error| error.message())?;
    client.ok_or_else(|| "the restore server is being created".into())
}

#[cfg(test)]
mod tests {
    use crate::spec::backup_defaults;
    use serde_json::{Value, json};

    use super::*;

    fn defaults() -> BackupDefaults {
        BackupDefaults {
            sidecar_image: "sidecar:1".into(),
            namespace: "etcd-operator".into(),
            bucket: None,
            volumes: backup_defaults::VolumeProvisioner::DefaultClass,
            spread: None,
        }
    }

    /// A restore is under way for this cause, for which that was asked.
    fn cluster(cause: &str, asked: Option<&str>, restore: &Value) -> Cluster {
        serde_json::from_value(json!({
            "metadata": {"name": "copy", "namespace": "shop", "uid": "u-9"},
            "spec": {"size": 3, "backup": {"pv": {"volumeSizeInMB": 512}}, "restore": restore},
            "status": {"restore": {
                "cause": cause, "firstMember": 0, "stage": "Restoring", "asked": asked,
            }},
        }))
        .unwrap()
    }

    #[test]
    fn a_spec_that_has_changed_since_it_was_recorded_asks_for_another_backup() {
        let (monday, tuesday) = (json!({"backup": "monday"}), json!({"backup": "tuesday"}));
        let hash = restore::asked(&cluster("Manual", None, &monday), &defaults()).unwrap();
        let is = |cause, asked, restore: &Value| {
            asks_for_another(&cluster(cause, asked, restore), &defaults())
        };
        assert!(!is("Manual", Some(&hash), &monday));
        assert!(is("Manual", Some(&hash), &tuesday));
        assert!(!is("Manual", Some(&hash), &Value::Null), "a removed one asks for nothing");
        assert!(!is("Manual", None, &tuesday), "an earlier operator recorded it");
        assert!(!is("Recovery", Some(&hash), &tuesday), "a recovery goes back to just that one");
    }
}
