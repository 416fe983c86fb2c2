//! Validates an `EtcdRestore`, and reads the restores in place that a cluster has recorded. Pure.

use api::resources::spec::RestorePolicy;
use api::resources::status::ClusterStatus;
use api::resources::{Backup, Cluster, EtcdRestore, EtcdRestorePhase, InPlaceRestoreStatus};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::spec::backup::KeySecret;
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::pod_template::hash;
use crate::spec::restore::{self, BackupQuery};

/// A restore that could not begin within this time fails. Nobody expects a rollback hours after asking for it.
pub const EXPIRES_AFTER: SignedDuration = SignedDuration::from_hours(1);

/// How the message of `status.lastRestore` starts after this request has succeeded.
pub fn restored_by(name: &str) -> String {
    format!("restored in place, as EtcdRestore {name} asks: ")
}

pub fn running(cluster: &Cluster) -> Option<&InPlaceRestoreStatus> {
    cluster.status.as_ref()?.in_place_restores.last().filter(|row| row.finished.is_none())
}

/// The restore from which the cluster's present data descends.
pub fn last_succeeded(cluster: &Cluster) -> Option<&InPlaceRestoreStatus> {
    cluster.status.as_ref()?.in_place_restores.iter().rfind(|row| row.has_succeeded())
}

/// The last revision that a restore in place has undone.
pub fn undone(status: &ClusterStatus) -> Option<i64> {
    let last = status.in_place_restores.iter().rfind(|row| row.has_succeeded())?;
    Some(last.undo.as_ref()?.revision)
}

/// What the cluster has recorded of this request.
pub fn row<'a>(cluster: &'a Cluster, request: &EtcdRestore) -> Option<&'a InPlaceRestoreStatus> {
    let mut rows = cluster.status.as_ref()?.in_place_restores.iter();
    rows.find(|row| Some(&row.uid) == request.metadata.uid.as_ref())
}

/// The phase of a request; `None` before the operator has seen it.
pub fn phase(request: &EtcdRestore) -> Option<EtcdRestorePhase> {
    request.status.as_ref()?.phase
}

/// The time since a request was created.
pub fn age(request: &EtcdRestore, now: Timestamp) -> SignedDuration {
    request.creation_timestamp().map_or_default(|created| now.duration_since(created.0))
}

/// A hash of what is requested.
pub fn asked(request: &EtcdRestore) -> String {
    hash(&serde_json::to_string(&request.spec).unwrap_or_default())
}

/// Where the requested data is. `backup` finds a `Backup` of the namespace by its name.
pub fn query<'a>(
    cluster: &Cluster,
    request: &EtcdRestore,
    defaults: &BackupDefaults,
    backup: impl FnOnce(&str) -> Option<&'a Backup>,
) -> Result<BackupQuery, String> {
    let query = restore::read(&as_new(cluster, request), defaults, backup);
    let query = query.map_err(|problem| own_fields(&problem))?;
    // Earlier clusters of the name may have had the same revisions and times.
    let is_own = request.spec.backup.is_none() && request.spec.location.is_none();
    Ok(if is_own { BackupQuery { uid: cluster.uid(), ..query } } else { query })
}

/// A message about `spec.restore` of a Cluster, with the fields of an `EtcdRestore`.
pub fn own_fields(message: &str) -> String {
    message.replace("spec.restore.", "spec.")
}

/// Whether the restore server reads the data, and not the cluster's own sidecar.
pub fn is_external(cluster: &Cluster, request: &EtcdRestore, query: &BackupQuery) -> bool {
    request.spec.location.is_some() || query.uid != cluster.uid()
}

/// The Secret with the key file of external backups, if they are encrypted.
pub fn key_secret(cluster: &Cluster, request: &EtcdRestore) -> Option<KeySecret> {
    restore::key_secret(&as_new(cluster, request))
}

/// The cluster as if it were created from the requested data.
fn as_new(cluster: &Cluster, request: &EtcdRestore) -> Cluster {
    let (mut new, spec) = (cluster.clone(), request.spec.clone());
    let restore = new.spec.restore.insert(RestorePolicy::default());
    restore.backup_cluster_name = Some(spec.cluster_name);
    restore.backup = spec.backup;
    restore.location = spec.location;
    restore.target = spec.target;
    restore.key_secret = spec.key_secret;
    new
}
