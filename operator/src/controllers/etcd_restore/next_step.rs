//! What an `EtcdRestore` needs next, and its status. Pure.

#[cfg(test)]
mod tests;

use api::names::objects;
use api::resources::status::ClusterStatus;
use api::resources::{
    Cluster, EtcdRestore, EtcdRestorePhase as Phase, EtcdRestoreStatus, InPlaceRestoreStatus,
};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::spec::in_place::{self, EXPIRES_AFTER};

/// How long a finished restore waits for the first backup of the restored data.
const FIRST_BACKUP: SignedDuration = SignedDuration::from_mins(5);

/// What the controller does before it writes the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreStep {
    /// Nothing.
    Report,
    /// It has the requested data read.
    Check,
    /// It reminds the cluster's reconcile.
    Begin,
    /// It orders the first backup of the restored data.
    BackUp,
}

/// `first` is the request whose turn it is.
pub fn next(
    request: &EtcdRestore,
    cluster: Option<&Cluster>,
    first: Option<&EtcdRestore>,
    now: Timestamp,
) -> (RestoreStep, EtcdRestoreStatus) {
    let status = request.status.clone().unwrap_or_default();
    let report = |status| (RestoreStep::Report, status);
    if status.cluster_uid.is_none() {
        return report(first_status(request, cluster, status));
    }
    let Some(cluster) = cluster.filter(|cluster| cluster.uid() == status.cluster_uid) else {
        return report(with_phase(status, Phase::Failed, "the cluster was deleted".into()));
    };
    if let Some(row) = in_place::row(cluster, request) {
        return progress(status, cluster, row, now);
    }
    if matches!(status.phase, Some(Phase::Saving | Phase::Restoring)) {
        let why = "the cluster's status was lost during the restore; check which data it has";
        return report(with_phase(status, Phase::Failed, why.into()));
    }
    if in_place::age(request, now) >= EXPIRES_AFTER {
        let last = status.message.clone().unwrap_or_default();
        return report(refused(status, &format!("it could not begin within an hour: {last}")));
    }
    if let Some(other) = first.filter(|first| first.uid() != request.uid()) {
        let message = format!("waiting for EtcdRestore {}", other.name_any());
        return report(with_phase(status, Phase::Pending, message));
    }
    match (&status.selected, status.phase) {
        (Some(_), _) => {
            let message = format!(
                "the restore is accepted, and begins within seconds unless the cluster is busy (now: {})",
                message_of(cluster)
            );
            (RestoreStep::Begin, with_phase(status, Phase::Pending, message))
        }
        (None, Some(Phase::Checking)) => (RestoreStep::Check, status),
        (None, _) => {
            report(with_phase(status, Phase::Checking, "reading the requested data".into()))
        }
    }
}

pub fn with_phase(
    mut status: EtcdRestoreStatus,
    phase: Phase,
    message: String,
) -> EtcdRestoreStatus {
    (status.phase, status.message) = (Some(phase), Some(message));
    status
}

pub fn refused(status: EtcdRestoreStatus, why: &str) -> EtcdRestoreStatus {
    with_phase(status, Phase::Failed, format!("nothing was changed: {why}"))
}

/// Ties a new request to the cluster, or ends it.
fn first_status(
    request: &EtcdRestore,
    cluster: Option<&Cluster>,
    mut status: EtcdRestoreStatus,
) -> EtcdRestoreStatus {
    let cluster = match meant(request, cluster) {
        Ok(cluster) => cluster,
        Err(why) => {
            return with_phase(status, Phase::Skipped, format!("nothing was changed: {why}"));
        }
    };
    status.cluster_uid = cluster.uid();
    if cluster.spec.backup.is_none() {
        refused(
            status,
            "the cluster has no spec.backup, so its present data cannot be stored first",
        )
    } else if cluster.spec.paused {
        refused(status, "the cluster is paused; set spec.paused: false, and try again")
    } else if cluster.spec.hibernated {
        refused(status, "the cluster is hibernated; set spec.hibernated: false, and try again")
    } else {
        with_phase(status, Phase::Pending, "waiting for its turn".into())
    }
}

/// The cluster, unless the request is an old one that a tool such as Flux has applied again.
fn meant<'a>(request: &EtcdRestore, cluster: Option<&'a Cluster>) -> Result<&'a Cluster, String> {
    let name = &request.spec.cluster_name;
    let cluster =
        cluster.ok_or_else(|| format!("there was no Cluster {name} in this namespace"))?;
    let has_run = cluster.status.as_ref().is_some_and(|status| status.reached_size > 0)
        && cluster.creation_timestamp() < request.creation_timestamp();
    match &request.spec.cluster_uid {
        Some(uid) if Some(uid) != cluster.metadata.uid.as_ref() => {
            return Err(format!("spec.clusterUid is that of another cluster named {name}"));
        }
        None if !has_run => {
            return Err(format!(
                "Cluster {name} was still being created; a new cluster gets its data from its own spec.restore"
            ));
        }
        _ => {}
    }
    let mut rows = cluster.status.iter().flat_map(|status| &status.in_place_restores);
    let (own_name, asked) = (request.name_any(), in_place::asked(request));
    match rows.find(|row| row.has_succeeded() && row.name == own_name && row.asked == asked) {
        Some(row) => Err(format!(
            "an EtcdRestore with this name and spec was carried out at {}; to repeat it, use another name",
            row.began.0
        )),
        None => Ok(cluster),
    }
}

/// The status of a restore that the cluster has recorded.
fn progress(
    mut status: EtcdRestoreStatus,
    cluster: &Cluster,
    row: &InPlaceRestoreStatus,
    now: Timestamp,
) -> (RestoreStep, EtcdRestoreStatus) {
    let undo = row.undo.as_ref().map(|undo| objects::backup_record(&cluster.name_any(), &undo.id));
    status.undo_backup = undo;
    (status.start_time, status.finish_time) = (Some(row.began.clone()), row.finished.clone());
    // Only the restore itself finds out, for example, that the users were different.
    let last = cluster.status.as_ref().and_then(|it| it.records().restored_in_place);
    let reported = last.filter(|last| last.name == row.name).map(|last| last.description);
    let restored = format!("restored {}", reported.as_ref().unwrap_or(&row.selected.message));
    let (phase, message) = match (&row.finished, &row.failure) {
        (None, _) if row.undo.is_none() => (Phase::Saving, message_of(cluster)),
        (None, _) => (Phase::Restoring, message_of(cluster)),
        (Some(_), Some(why)) => (Phase::Failed, format!("the restore was given up: {why}")),
        (Some(_), None) if cluster.status.as_ref().is_some_and(|it| is_backed_up(it, row)) => {
            (Phase::Succeeded, restored)
        }
        (Some(finished), None) if now.duration_since(finished.0) >= FIRST_BACKUP => {
            let warning = "it has no backup yet: see the cluster's condition BackupHealthy";
            (Phase::Succeeded, format!("{restored}; {warning}"))
        }
        (Some(_), None) => {
            let message = "the cluster serves the restored data; backing it up".into();
            return (RestoreStep::BackUp, with_phase(status, Phase::Restoring, message));
        }
    };
    (RestoreStep::Report, with_phase(status, phase, message))
}

fn is_backed_up(status: &ClusterStatus, row: &InPlaceRestoreStatus) -> bool {
    let recent = status.backup_service_status.as_ref().and_then(|it| it.recent_backup.as_ref());
    recent.zip(row.undo.as_ref()).is_some_and(|(recent, undo)| recent.revision > undo.revision)
}

fn message_of(cluster: &Cluster) -> String {
    cluster.status.as_ref().and_then(|status| status.message.clone()).unwrap_or_default()
}
