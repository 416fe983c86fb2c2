//! Finds the data of each [`RestoreKind`] that does not simply use the cluster's newest backup, and runs the restore
//! server for it.
//!
//! ```text
//! spec.restore ──> query ──> restore server ──> its selection ──> RestoreSource
//!                                └── the first member's restore-init downloads the backup from it
//! ```
//!
//! The operator opens no store. The restore server runs in the new cluster's namespace, with the volume or the
//! credentials that the spec names there, and serves only this cluster. It is deleted once the cluster serves.

pub mod check;
mod copy;
mod differences;
pub mod in_place;
mod no_data;
mod repeat;
mod selection;
mod start;

use std::sync::Arc;

use api::cluster::Cluster;
use api::labels;
use api::selection::Purpose;
use api::v1beta1::{LastRestoreStatus, PinnedBackup, RestoreCause, RestoreLocation};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt};
use planner::{BackupRef, RestoreSource};

use crate::apply::restore_server::RestoreServer;
use crate::apply::restore_source::no_data::NoData;
use crate::apply::restore_source::selection::Unselected;
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::{Error, SidecarError};
use crate::k8s::with_timeout;
use crate::observe::backups::reference;
use crate::observe::history::History;
use crate::observe::restore_kind::{Origin, RestoreKind, Server};
use crate::observe::start::StartCheck;
use crate::observe::state::{ClusterState, SelectedBackup};
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins;
use crate::sidecar::pins::BackupPin;
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::restore::BackupQuery;
use crate::spec::{if_no_backup, restore};

/// The backup to restore, and how it was selected. Once a backup is recorded, this only keeps it from being pruned, unless
/// the spec asks for another one.
pub async fn find(
    current: &ClusterState,
    backups: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    history.start = StartCheck::default();
    let is_recorded = current.observed.record.restore.is_some();
    match RestoreKind::of(current) {
        RestoreKind::Requested | RestoreKind::Copy => {
            Box::pin(for_new_cluster(current, backups, history)).await
        }
        RestoreKind::Repeat(Origin::Requested(_)) if is_recorded => {
            (keep_recorded(current, backups, &mut history.pinned_backup).await, None)
        }
        RestoreKind::Repeat(Origin::Requested(origin)) => {
            Box::pin(from_spec(current, Some(origin), backups, history)).await
        }
        RestoreKind::InPlace(row) => (RestoreSource::None, Some(in_place::selected(row))),
        RestoreKind::Repeat(Origin::InPlace(row)) if !is_recorded => in_place::again(current, row),
        RestoreKind::Repeat(Origin::InPlace(_))
        | RestoreKind::GivenUp(_)
        | RestoreKind::Waking
        | RestoreKind::Recovery => (in_place::undone(current), None),
    }
}

async fn for_new_cluster(
    current: &ClusterState,
    backups: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    let asks_for_another = !current.observed.has_served()
        && (asks_for_another(&current.cluster, &backups.memory.defaults)
            || copy::to_freeze(current) == Some(true)
            || has_lost_copy(current, backups).await);
    if current.observed.record.restore.is_some() && !asks_for_another {
        return (keep_recorded(current, backups, &mut history.pinned_backup).await, None);
    }
    if let Some(is_frozen) = copy::to_freeze(current) {
        return (RestoreSource::ToFreeze(is_frozen), None);
    }
    let spec = &current.cluster.spec;
    if spec.restore.is_none() && spec.copied().is_none()
        || if_no_backup::starts_empty(&current.cluster)
    {
        return (RestoreSource::None, None);
    }
    from_spec(current, None, backups, history).await
}

/// What the spec names, or else the data of `origin` in the same place.
async fn from_spec(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    at: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    match (Box::pin(select(current, origin, at, history)).await, origin) {
        (Ok((backup, selected)), _) => (RestoreSource::Found { backup }, Some(selected)),
        (Err(NoData::Yet(why)), _) => (RestoreSource::Unresolved(why), None),
        (Err(NoData::Missing(why)), None) => (RestoreSource::Missing(why), None),
        (Err(NoData::Missing(why)), Some(origin)) => {
            (RestoreSource::Missing(origin_problem(origin, &why)), None)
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
    let Ok(server) = server_for(&query, at).await else { return false };
    let Ok(all) = server.all_backups().await else { return false };
    !all.backups.is_empty() && all.backups.iter().all(|it| it.id != backup.id)
}

/// Whether the spec asks for something else than what is recorded. A backup can be exchanged until clients reach the
/// cluster. A removed `spec.restore` asks for nothing.
fn asks_for_another(cluster: &Cluster, defaults: &BackupDefaults) -> bool {
    let recorded = cluster.status.as_ref().and_then(|status| status.restore.as_ref());
    let recorded = recorded.filter(|restore| restore.cause == RestoreCause::Manual);
    let Some(recorded) = recorded.and_then(|restore| restore.asked.as_ref()) else { return false };
    // Earlier releases have left the version out of the hash.
    let mut without_version = cluster.clone();
    without_version.spec.version = None;
    let differs = |it| restore::asked(it, defaults).is_some_and(|asked| asked != *recorded);
    differs(cluster) && differs(&without_version)
}

/// Selects a backup, which from now on is not pruned.
async fn select(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    at: &BackupContext<'_>,
    history: &mut History,
) -> Result<(BackupRef, SelectedBackup), NoData> {
    let query = query(current, at).map_err(NoData::Missing)?;
    let query = Box::pin(with_what_is_left(query, current, at)).await;
    let query = query.map_err(|error| NoData::Yet(error.message()))?;
    let is_from_git = if_no_backup::policy(&current.cluster).is_some();
    if let Some(mut problem) = missing_volume(&query, at).await {
        if is_from_git {
            problem.push_str(
                "; bring it back, or remove spec.restore until the cluster has started empty",
            );
        }
        return Err(NoData::Missing(problem));
    }
    let server = server_for(&query, at).await.map_err(NoData::Yet)?;
    let no_data = |unselected| match unselected {
        Unselected::Refused(why) => NoData::Missing(why),
        Unselected::Failed(SidecarError::Refused { message, .. }) => NoData::Yet(message),
        Unselected::Failed(error) => {
            NoData::Yet(RestoreServer { backups: at }.problem(&error.to_string()))
        }
    };
    let (selected, revision, message) = if let Some(origin) = origin {
        let repeated = Box::pin(repeat::select(&server, &query, origin)).await;
        let (selected, revision, message) = repeated.map_err(no_data)?;
        (selected, Some(revision), message)
    } else {
        let selected = if is_from_git {
            let survey = start::survey(&server, &query).await.map_err(no_data)?;
            Box::pin(start::select(&current.cluster, &query, &survey, at, &mut history.start))
                .await?
        } else {
            selection::select(&server, &query, Purpose::NewCluster).await.map_err(no_data)?
        };
        let revision = selection::last_revision(&query, &selected);
        let message = if is_from_git {
            selection::message_with_source(&query, &selected)
        } else {
            selection::message(&query, &selected)
        };
        let mut warnings = differences::warnings(&current.cluster, &selected, is_from_git);
        if revision.is_none() {
            warnings.extend(differences::unused_volumes(&current.cluster, &selected, at.caches));
        }
        let message = differences::with_warnings(message, &warnings);
        history.start.warnings = warnings;
        (selected, revision, message)
    };
    let backup = reference(&selected.backup);
    pins::pin(&server, &backup).await.map_err(NoData::Yet)?;
    history.pinned_backup.pinned(&backup.id, selected.previous, clock::now());
    let message = copy::message(current, &backup).unwrap_or(message);
    let asked = restore::asked(&current.cluster, &at.memory.defaults);
    Ok((backup, SelectedBackup { message, highest: selected.highest_revision, asked, revision }))
}

/// Pins the recorded backup again and again until it is read.
async fn keep_recorded(
    current: &ClusterState,
    at: &BackupContext<'_>,
    pinned: &mut BackupPin,
) -> RestoreSource {
    let stage = current.observed.record.restore.as_ref().map(|restore| &restore.stage);
    let Some(planner::RestoreStage::Restoring { backup, .. }) = stage else {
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

fn origin_problem(origin: &LastRestoreStatus, why: &str) -> String {
    let PinnedBackup { id, location, .. } = &origin.backup;
    format!(
        "the cluster started from backup {id} at {location}, which is not restored again: {why}"
    )
}

/// Creates the restore server when the cluster needs it, and deletes it afterwards.
pub async fn apply(current: &ClusterState, backups: &BackupContext<'_>) -> Result<(), Error> {
    let server = RestoreServer { backups };
    let kind = RestoreKind::of(current);
    let query = match in_place::served(current, kind, backups) {
        Some(query) => query,
        None if is_named_in_spec(current, kind) => match query(current, backups) {
            Ok(query) => Box::pin(with_what_is_left(query, current, backups)).await?,
            // The status says what is wrong with the spec.
            Err(_) => return Ok(()),
        },
        // If its source was removed in the middle of a restore, the present server can still finish it.
        None if kind.server() != Server::Sidecar && current.observed.record.restore.is_some() => {
            return Ok(());
        }
        None => return server.remove().await,
    };
    if missing_volume(&query, backups).await.is_some() {
        return Ok(());
    }
    Box::pin(server.apply(&query)).await
}

/// Whether the Cluster's spec names the data of this restore.
fn is_named_in_spec(current: &ClusterState, kind: RestoreKind<'_>) -> bool {
    match kind {
        RestoreKind::Copy => !current.observed.has_served(),
        RestoreKind::Requested | RestoreKind::Repeat(Origin::Requested(_)) => {
            current.cluster.spec.restore.is_some() && !if_no_backup::starts_empty(&current.cluster)
        }
        RestoreKind::InPlace(_)
        | RestoreKind::GivenUp(_)
        | RestoreKind::Waking
        | RestoreKind::Recovery
        | RestoreKind::Repeat(Origin::InPlace(_)) => false,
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
    Ok(start::with_choice(query, &current.cluster))
}

/// Whether the backups are on a volume whose PVC does not exist.
async fn lacks_volume(query: &BackupQuery, at: &BackupContext<'_>) -> Result<bool, Error> {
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

/// With `ifNoBackup`, the stores must be listed even if the key or the backup volume is lost, or never existed.
async fn with_what_is_left(
    mut query: BackupQuery,
    current: &ClusterState,
    at: &BackupContext<'_>,
) -> Result<BackupQuery, Error> {
    if if_no_backup::policy(&current.cluster).is_none() {
        return Ok(query);
    }
    if lacks_volume(&query, at).await?
        && let Some(copy) = query.place.copy_alone()
    {
        (query.place, query.claim) = (copy, None);
    }
    query.place.key = start::existing_key(query.place.key.take(), at).await?;
    Ok(query)
}

/// The problem if the `PersistentVolumeClaim` of the backups does not exist: a pod with it would wait for ever.
async fn missing_volume(query: &BackupQuery, at: &BackupContext<'_>) -> Option<String> {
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
fn how_to_use_copy(query: &BackupQuery) -> Option<String> {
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

/// The client of the restore server, once that serves this query.
async fn server_for(
    query: &BackupQuery,
    at: &BackupContext<'_>,
) -> Result<Arc<SidecarClient>, String> {
    let server = RestoreServer { backups: at };
    if !server.serves(query) {
        return Err(server.problem("it starts"));
    }
    client(at).await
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

    #[test]
    fn without_the_backup_volume_the_advice_leads_to_the_copy() {
        let read = |cluster: &Cluster| restore::read(cluster, &defaults(), |_| None).unwrap();
        let mut new = cluster("Manual", None, &json!({"backupClusterName": "kv"}));
        assert_eq!(how_to_use_copy(&read(&new)), None);
        let copy = json!({"s3": {"bucket": "far", "credentialsSecret": "far-keys"}});
        new.spec.backup.as_mut().unwrap().copy = serde_json::from_value(copy).unwrap();
        let lost = read(&new);

        let advice = how_to_use_copy(&lost).unwrap();
        let location = advice.split(' ').find(|word| word.starts_with('{')).unwrap();
        new.spec.restore = serde_json::from_str(&format!(r#"{{"location": {location}}}"#)).unwrap();
        let followed = read(&new);
        assert_eq!((&*followed.cluster, followed.claim), ("kv", None));
        assert_eq!(followed.place.store, lost.place.copy.unwrap().store);
    }

    #[test]
    fn a_rebuild_selects_again_only_if_its_version_is_removed_or_changed() {
        let restore = json!({"backupClusterName": "copy", "ifNoBackup": "Wait"});
        let with = |version: Option<&str>, asked: Option<&str>| {
            let mut cluster = cluster("Manual", asked, &restore);
            cluster.spec.version = version.map(str::to_owned);
            cluster
        };
        let set = Some("3.5.17");
        for (before, after, again) in [(set, None, true), (set, set, false), (None, set, false)] {
            let hash = restore::asked(&with(before, None), &defaults());
            assert_eq!(asks_for_another(&with(after, hash.as_deref()), &defaults()), again);
        }
    }
}
