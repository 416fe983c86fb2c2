//! Reads a cluster's backups from its backup sidecar, and converts them to the planner's [`Archive`].
//!
//! A background task polls each sidecar, and most reconciles use its last *report*. The list is fetched directly
//! only while an order is open, or if [`needs_fresh_list`] says so.

use api::sidecar_protocol::{BackupRequest, RequestState, StoredBackup};
use jiff::Timestamp;
use kube::ResourceExt;
use planner::{Archive, BackupRef, OrderState, UnusableBackup};

use crate::error::SidecarError;
use crate::k8s::watches::ReadFrom;
use crate::observe::backups::suspects;
use crate::observe::state::ClusterState;
use crate::record::restore;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::watch::{SidecarReport, SidecarWatches};
use crate::spec::in_place;

/// Returns the backups that a recovery of this cluster may use, and the state of its order.
pub async fn archive(current: &ClusterState, watches: &SidecarWatches, from: ReadFrom) -> Archive {
    if current.cluster.spec.backup.is_none() {
        return Archive::NoPolicy;
    }
    read_archive(current, watches, from).await.unwrap_or_else(Archive::Unknown)
}

/// Reads the archive of a cluster that has `spec.backup`. The error says why the backups are unknown.
async fn read_archive(
    current: &ClusterState,
    watches: &SidecarWatches,
    from: ReadFrom,
) -> Result<Archive, String> {
    let uid = current.cluster.uid().unwrap_or_default();
    let order_id = current.observed.record.order_id();
    let reported = last_report(&watches.report(&uid), &uid);
    let Some(sidecar) = watches.client(&uid) else {
        // A sidecar that has reported its backups has no client only if it is outdated.
        reported?;
        return Err("it is of another release, and must be replaced first".into());
    };
    let (order, ClusterBackups { mut usable, unusable }) =
        if order_id.is_some() || needs_fresh_list(current, from, &reported) {
            let fetched = fetch_order_and_list(&sidecar, order_id.as_deref()).await;
            let (order, listed) = fetched.map_err(|error| error.to_string())?;
            (order, backups_of_cluster(&listed, &uid))
        } else {
            (OrderState::None, reported?)
        };
    if may_choose_a_backup(current) {
        remove_skipped_suspects(&mut usable, current, &sidecar).await?;
    }
    // A recovery must not bring back the changes that a rollback by an `EtcdRestore` has undone. So only backups
    // after the last undone revision count.
    let last_undone_revision = current.cluster.status.as_ref().and_then(in_place::undone);
    Ok(Archive::Known { backups: usable, unusable, order }.after(last_undone_revision))
}

/// Whether the cluster may hold data (`has_served`), and no trusted member list was read. Reading one needs a quorum.
fn may_have_lost_quorum(current: &ClusterState) -> bool {
    current.observed.has_served() && current.members().is_none()
}

/// Whether the planner may choose one of the cluster's backups in this reconcile. It chooses when the quorum is lost,
/// and may change its choice until the restore is finished.
fn may_choose_a_backup(current: &ClusterState) -> bool {
    let is_restoring = current.observed.record.restore.is_some();
    // A cluster that has not served yet is restored from another cluster's backup, and not from one of these.
    may_have_lost_quorum(current) || (current.observed.has_served() && is_restoring)
}

/// Removes the suspect backups that a recovery does not need.
///
/// A backup is *suspect* if it was taken from a member that was found corrupt. The sidecar marks it as skipped if an
/// earlier backup and the change log have the same writes. If that earlier backup cannot be restored, the sidecar is
/// told so and decides again. A skipped backup is therefore not listed as unusable: the planner would record it as
/// refused, and could not return to it.
async fn remove_skipped_suspects(
    usable: &mut Vec<BackupRef>,
    current: &ClusterState,
    sidecar: &SidecarClient,
) -> Result<(), String> {
    let suspects = suspects::ask(current, sidecar).await.map_err(|error| error.to_string())?;
    usable.retain(|backup| {
        !suspects.iter().any(|suspect| suspect.is_skipped && suspect.id == backup.id)
    });
    Ok(())
}

/// Whether the backups must be listed again, because an outdated report could lead to a wrong step.
fn needs_fresh_list(
    current: &ClusterState,
    from: ReadFrom,
    reported: &Result<ClusterBackups, String>,
) -> bool {
    let record = &current.observed.record;
    // Members that hibernate without volumes leave their data only in this backup, so it must still exist.
    if record.hibernation.as_ref().is_some_and(|hibernation| hibernation.backup.is_some()) {
        return true;
    }
    // A reconcile bypasses its caches just before it changes something.
    let is_about_to_act = from == ReadFrom::Fresh;
    // During a restore, the planner may switch to another backup.
    let is_restoring = record.restore.is_some();
    // Without a usable backup a recovery cannot begin, and the user may copy one into the store at any time.
    let awaits_a_backup = reported.as_ref().is_ok_and(|backups| backups.usable.is_empty());
    may_have_lost_quorum(current) && (is_about_to_act || is_restoring || awaits_a_backup)
}

/// Asks the sidecar for the state of the order, and then for the backups. In this sequence, an order that is reported
/// as stored is always in the list.
async fn fetch_order_and_list(
    sidecar: &SidecarClient,
    order_id: Option<&str>,
) -> Result<(OrderState, Vec<StoredBackup>), SidecarError> {
    let request = match order_id {
        Some(id) => sidecar.request(id).await?,
        None => None,
    };
    // A sidecar that restarts may forget an order. With `OrderState::None`, the planner sends it again.
    let order = request.as_ref().map_or(OrderState::None, order_state);
    Ok((order, sidecar.backups().await?))
}

/// Returns the cluster's backups from the sidecar's last report. Fails if the sidecar is unreachable or could not list
/// the store, because the list in the report may then be outdated.
fn last_report(report: &SidecarReport, uid: &str) -> Result<ClusterBackups, String> {
    if let Some(unreachable) = &report.unreachable {
        return Err(unreachable.why.clone());
    }
    if let Some(listing_error) = &report.unlisted {
        return Err(listing_error.clone());
    }
    let list = report.backups.as_ref().ok_or("it has not listed the backups yet")?;
    Ok(backups_of_cluster(&list.backups, uid))
}

#[derive(Debug)]
struct ClusterBackups {
    usable: Vec<BackupRef>,
    unusable: Vec<UnusableBackup>,
}

/// Selects the backups of the cluster with this UID. The store may also hold those of earlier clusters of its name.
fn backups_of_cluster(listed: &[StoredBackup], uid: &str) -> ClusterBackups {
    let with_uid = listed.iter().filter(|backup| backup.cluster_uid == uid);
    let intact = with_uid.clone().filter(|backup| backup.damaged.is_none());
    ClusterBackups {
        usable: intact.map(reference).collect(),
        unusable: with_uid.filter_map(as_unusable).collect(),
    }
}

/// Converts a backup that cannot be restored, and returns `None` for a usable one. `damaged` has the reason, even if
/// the backup may be intact and merely cannot be read (`is_unread`), for example without its key.
fn as_unusable(stored: &StoredBackup) -> Option<UnusableBackup> {
    Some(UnusableBackup {
        id: stored.id.clone(),
        revision: stored.revision,
        finished: restore::whole_seconds(stored.finish_time),
        why: stored.damaged.clone()?,
        is_unread: stored.is_unread,
    })
}

/// Converts a listed backup to the form that the planner and the status use. The status stores whole seconds, so the
/// time drops its fraction: the listed and the recorded backup must compare equal.
pub fn reference(stored: &StoredBackup) -> BackupRef {
    BackupRef {
        id: stored.id.clone(),
        manifest_digest: stored.manifest_digest.clone(),
        location: stored.location.clone(),
        revision: stored.revision,
        applied: stored.raft_applied_index,
        // The sidecar writes the ID in hexadecimal.
        cluster_id: stored.etcd_cluster_id.as_deref().and_then(restore::number),
        finished: restore::whole_seconds(stored.finish_time),
    }
}

pub fn order_state(request: &BackupRequest) -> OrderState {
    let message = request.message.clone();
    match (request.state, &request.backup) {
        (RequestState::Stored, Some(backup)) => OrderState::Stored(reference(backup)),
        (RequestState::Pending, _) => OrderState::Pending { why: message },
        // The sidecar always sends the backup with `Stored`. Without it, the order counts as unfinished.
        (RequestState::Uploading | RequestState::Stored, _) => OrderState::Uploading,
        (RequestState::Failed, _) => OrderState::Failed {
            why: message.unwrap_or_else(|| "the backup sidecar gave no reason".into()),
            // A failure without a time counts as long past, so that a retry is not delayed.
            at: request.failed.unwrap_or(Timestamp::MIN),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::sidecar_protocol::BackupList;
    use serde_json::{Value, json};

    use super::*;
    use crate::record::restore;
    use crate::sidecar::watch::Unreachable;

    fn stored(id: &str, more: &Value) -> StoredBackup {
        let mut backup = json!({
            "id": id, "clusterUid": "u-1", "etcdClusterId": "00000000000000c1",
            "reason": "scheduled", "etcdVersion": "3.6.16", "revision": 42, "raftAppliedIndex": 5_040, "compactRevision": 7,
            "rawSize": 9, "storedSize": 9, "manifestDigest": "ab",
            "startTime": "2026-11-24T03:00:00.5Z", "finishTime": "2026-11-24T03:00:09.75Z",
            "location": "s3://backups/v1/shop/orders/u-1",
        });
        backup.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(backup).unwrap()
    }

    fn ids(backups: &[BackupRef]) -> Vec<&str> {
        backups.iter().map(|backup| backup.id.as_str()).collect()
    }

    #[test]
    fn only_usable_backups_of_this_cluster_count_and_its_others_are_named() {
        let all = [
            stored("a", &json!({})),
            stored("b", &json!({"clusterUid": "u-0"})),
            stored("c", &json!({"damaged": "read back and found damaged"})),
            stored("d", &json!({"damaged": "it has format 2", "isUnread": true})),
        ];
        let backups = backups_of_cluster(&all, "u-1");
        assert_eq!(ids(&backups.usable), ["a"]);
        let unusable: Vec<_> =
            backups.unusable.iter().map(|one| (&one.id[..], one.is_unread)).collect();
        assert_eq!(unusable, [("c", false), ("d", true)]);
        assert_eq!(backups.unusable[0].why, "read back and found damaged");
    }

    #[test]
    fn a_backup_is_the_same_in_the_list_and_in_the_status() {
        let of_list = reference(&stored("a", &json!({})));
        assert_eq!((of_list.cluster_id, of_list.applied), (Some(0xc1), Some(5_040)));
        let text = serde_json::to_string(&restore::pinned(&of_list)).unwrap();
        assert!(text.contains("2026-11-24T03:00:09Z"), "{text}");
        assert_eq!(of_list.finished, "2026-11-24T03:00:09Z".parse().unwrap());
    }

    #[test]
    fn the_last_list_of_an_unreachable_sidecar_does_not_count() {
        let list = BackupList { backups: vec![stored("a", &json!({}))], ..BackupList::default() };
        let backups = Some(Arc::new(list));
        let mut seen = SidecarReport { backups, ..SidecarReport::default() };
        assert_eq!(ids(&last_report(&seen, "u-1").unwrap().usable), ["a"]);
        let why = "it cannot be reached".to_owned();
        seen.unreachable = Some(Unreachable { since: Timestamp::UNIX_EPOCH, why });
        assert_eq!(last_report(&seen, "u-1").unwrap_err(), "it cannot be reached");
        (seen.unreachable, seen.unlisted) = (None, Some("the store is gone".into()));
        assert_eq!(last_report(&seen, "u-1").unwrap_err(), "the store is gone");
        assert!(last_report(&SidecarReport::default(), "u-1").is_err(), "there is no report yet");
    }

    #[test]
    fn every_state_of_an_order_is_read() {
        let at: Timestamp = "2026-11-24T03:00:09Z".parse().unwrap();
        let request = |state| BackupRequest {
            id: "o".into(),
            state,
            received: 0,
            backup: None,
            message: Some("the store is full".into()),
            failed: None,
            is_behind: false,
        };
        let why = Some("the store is full".to_owned());
        assert_eq!(order_state(&request(RequestState::Pending)), OrderState::Pending { why });
        assert_eq!(order_state(&request(RequestState::Uploading)), OrderState::Uploading);
        let failed = BackupRequest { failed: Some(at), ..request(RequestState::Failed) };
        assert_eq!(
            order_state(&failed),
            OrderState::Failed { why: "the store is full".into(), at }
        );
        let backup = stored("a", &json!({}));
        let expected = OrderState::Stored(reference(&backup));
        let done = BackupRequest { backup: Some(backup), ..request(RequestState::Stored) };
        assert_eq!(order_state(&done), expected);
    }
}
