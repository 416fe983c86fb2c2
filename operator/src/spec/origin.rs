//! Where the data of a new cluster came from, and whether it is still being compared with its stores. Pure.

use api::names::annotations;
use api::resources::{Cluster, spec::RestorePolicy, status::RestoreCause};
use api::sidecar_protocol::later_data::Origin;
use kube::ResourceExt;

use crate::spec::confirmation::is_confirmed;

/// Whether the cluster's start is compared with its stores, unless the user has acknowledged the result.
pub fn is_comparing(cluster: &Cluster) -> bool {
    let records = cluster.status.as_ref().and_then(|status| status.records.as_ref());
    records.is_some_and(|it| it.is_comparing) && !is_acknowledged(cluster)
}

/// Whether the user has decided to do without later data.
pub fn is_acknowledged(cluster: &Cluster) -> bool {
    is_confirmed(cluster, annotations::IGNORE_LATER_DATA)
}

/// The UID in the annotation `take-over`, unless it is this cluster's own.
pub fn predecessor(cluster: &Cluster) -> Option<&String> {
    let uid = cluster.annotations().get(annotations::TAKE_OVER);
    uid.filter(|uid| Some(*uid) != cluster.metadata.uid.as_ref())
}

/// What the status says about the data that a cluster has started with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// It does not serve yet.
    NotYet,
    /// It started with this data.
    With(Box<Origin>),
    /// A recovery or a restore in place has replaced the record.
    Forgotten,
}

/// The UID of the cluster that a backup is of, from its location:
/// `…/v1/NAMESPACE/CLUSTER/UID/snapshots/…`.
pub fn uid_in(location: &str) -> Option<String> {
    let (archive, _) = location.rsplit_once("/snapshots/")?;
    archive.rsplit('/').next().filter(|uid| !uid.is_empty()).map(str::to_owned)
}

/// The data that the cluster has started with.
pub fn start(cluster: &Cluster) -> Start {
    let Some(status) = cluster.status.as_ref().filter(|status| status.served) else {
        return Start::NotYet;
    };
    let mut origin = Origin::default();
    match (&status.last_restore, predecessor(cluster)) {
        (Some(last), _) if last.cause == RestoreCause::Manual => {
            origin.cluster_uid = uid_in(&last.backup.location);
            origin.backup = Some(last.backup.id.clone());
            origin.revision = last.up_to.unwrap_or(last.backup.revision);
            let chosen = cluster.spec.restore.clone().filter(is_chosen);
            origin.chosen = chosen.map(RestorePolicy::without_fallback);
            origin.wants_latest = wants_latest(cluster);
        }
        (Some(_), _) => return Start::Forgotten,
        (None, _) if status.restore.is_some() => return Start::Forgotten,
        (None, Some(uid)) => {
            let Some(revision) = status.highest_revision else { return Start::NotYet };
            origin.cluster_uid = Some(uid.clone());
            origin.revision = revision;
        }
        (None, None) => {}
    }
    Start::With(Box::new(origin))
}

/// Whether clients must wait, because their writes would hide how old the volumes are that the cluster has taken over.
pub fn is_start_unread(cluster: &Cluster) -> bool {
    is_comparing(cluster) && start(cluster) == Start::NotYet
}

/// Whether the user has asked for particular data, and not for the newest.
pub(super) fn is_chosen(restore: &RestorePolicy) -> bool {
    let has_uid = restore.location.as_ref().is_some_and(|location| location.uid.is_some());
    has_uid || restore.target.is_some() || restore.backup.is_some()
}

/// Whether `export` has chosen the target, and not the user.
pub fn wants_latest(cluster: &Cluster) -> bool {
    let target = cluster.spec.restore.as_ref().and_then(|it| it.target.as_ref()?.revision);
    let latest = cluster.annotations().get(annotations::LATEST_REVISION);
    target.is_some() && target == latest.and_then(|revision| revision.parse().ok())
}
