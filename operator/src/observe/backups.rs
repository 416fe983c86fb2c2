//! The backups of a cluster, as its sidecar lists them, in the form that the planner reads.
//!
//! Most reconciles use the sidecar's last report. Before and during a recovery the sidecar is asked
//! again: first for the state of the order and then for the list, so that a backup that is reported
//! as stored is in the list.

use api::sidecar::{BackupRequest, RequestState, StoredBackup};
use jiff::Timestamp;
use kube::ResourceExt;
use planner::{Archive, BackupRef, OrderState, UnusableBackup};

use crate::error::SidecarError;
use crate::k8s::watches::ReadFrom;
use crate::observe::state::ClusterState;
use crate::observe::suspects;
use crate::record::restore;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::watch::{SidecarReport, SidecarWatches};
use crate::spec::in_place;

/// The archive of this cluster, or why it is unknown.
pub async fn archive(current: &ClusterState, watches: &SidecarWatches, from: ReadFrom) -> Archive {
    if current.cluster.spec.backup.is_none() {
        return Archive::NoPolicy;
    }
    let uid = current.cluster.uid().unwrap_or_default();
    let order = current.observed.record.order_id();
    let reported = last_report(&watches.report(&uid), &uid);
    let archive = match watches.client(&uid) {
        Some(sidecar) if order.is_some() || must_ask(current, from, &reported) => {
            ask(&sidecar, order.as_deref()).await.map(|(order, all)| (order, own(&all, &uid)))
        }
        _ => reported.map(|own| (OrderState::None, own)),
    };
    let archive = match (archive, watches.client(&uid)) {
        (Ok((order, own)), Some(sidecar)) if chooses_a_backup(current) => {
            without_suspects(own, current, &sidecar).await.map(|own| (order, own))
        }
        (archive, _) => archive,
    };
    match archive {
        Ok((order, OwnBackups { backups, unusable })) => {
            let undone = current.cluster.status.as_ref().and_then(in_place::undone);
            Archive::Known { backups, unusable, order }.after(undone)
        }
        Err(why) => Archive::Unknown(why),
    }
}

/// The planner may change its choice until a restore is finished.
fn chooses_a_backup(current: &ClusterState) -> bool {
    current.observed.has_served()
        && (current.members().is_none() || current.observed.record.restore.is_some())
}

/// Leaves out the backups of corrupt members whose writes are also stored elsewhere. They are not listed as unusable,
/// because the planner would never return to them.
async fn without_suspects(
    mut own: OwnBackups,
    current: &ClusterState,
    sidecar: &SidecarClient,
) -> Result<OwnBackups, String> {
    let suspects = suspects::ask(current, sidecar).await.map_err(|error| error.to_string())?;
    own.backups.retain(|backup| !suspects.iter().any(|it| it.is_skipped && it.id == backup.id));
    Ok(own)
}

/// Whether the last report is not enough. That is so before a change without a quorum, during a
/// restore, while no backup is stored, since the user may copy one into the store, and while members
/// end whose data is only in a backup.
fn must_ask(current: &ClusterState, from: ReadFrom, reported: &Result<OwnBackups, String>) -> bool {
    let is_lost = current.observed.has_served() && current.members().is_none();
    let restores = current.observed.record.restore.is_some();
    let has_none = reported.as_ref().is_ok_and(|own| own.backups.is_empty());
    let hibernation = current.observed.record.hibernation.as_ref();
    hibernation.is_some_and(|it| it.backup.is_some())
        || is_lost && (from == ReadFrom::Fresh || restores || has_none)
}

async fn ask(
    sidecar: &SidecarClient,
    order: Option<&str>,
) -> Result<(OrderState, Vec<StoredBackup>), String> {
    let why = |error: SidecarError| error.to_string();
    let order = match order {
        Some(id) => {
            let request = sidecar.request(id).await.map_err(why)?;
            request.as_ref().map_or(OrderState::None, order_state)
        }
        None => OrderState::None,
    };
    Ok((order, sidecar.backups().await.map_err(why)?))
}

/// The backups in the sidecar's last report, or why there are none.
fn last_report(seen: &SidecarReport, uid: &str) -> Result<OwnBackups, String> {
    if let Some(unreachable) = &seen.unreachable {
        return Err(unreachable.why.clone());
    }
    if let Some(why) = &seen.unlisted {
        return Err(why.clone());
    }
    let all = seen.backups.as_ref().ok_or("it has not listed the backups yet")?;
    Ok(own(&all.backups, uid))
}

/// The backups of one cluster.
#[derive(Debug)]
struct OwnBackups {
    backups: Vec<BackupRef>,
    unusable: Vec<UnusableBackup>,
}

/// Selects the backups of the cluster with this UID. The store may hold those of earlier clusters
/// of the same name.
fn own(all: &[StoredBackup], uid: &str) -> OwnBackups {
    let own = || all.iter().filter(|backup| backup.cluster_uid == uid);
    let sound = own().filter(|backup| backup.damaged.is_none());
    OwnBackups {
        backups: sound.map(reference).collect(),
        unusable: own().filter_map(unusable).collect(),
    }
}

fn unusable(stored: &StoredBackup) -> Option<UnusableBackup> {
    Some(UnusableBackup {
        id: stored.id.clone(),
        revision: stored.revision,
        finished: restore::whole_seconds(stored.finish_time),
        why: stored.damaged.clone()?,
        is_unread: stored.is_unread,
    })
}

/// Names one backup in the form that the planner and the status use.
pub fn reference(stored: &StoredBackup) -> BackupRef {
    BackupRef {
        id: stored.id.clone(),
        manifest_digest: stored.manifest_digest.clone(),
        location: stored.location.clone(),
        revision: stored.revision,
        applied: stored.raft_applied_index,
        cluster_id: stored.etcd_cluster_id.as_deref().and_then(restore::number),
        finished: restore::whole_seconds(stored.finish_time),
    }
}

/// The state of an order, as the sidecar reports it.
pub fn order_state(request: &BackupRequest) -> OrderState {
    let message = request.message.clone();
    match (request.state, &request.backup) {
        (RequestState::Stored, Some(backup)) => OrderState::Stored(reference(backup)),
        (RequestState::Pending, _) => OrderState::Pending { why: message },
        // The sidecar names a backup together with the state `Stored`.
        (RequestState::Uploading | RequestState::Stored, _) => OrderState::Uploading,
        (RequestState::Failed, _) => OrderState::Failed {
            why: message.unwrap_or_else(|| "the backup sidecar gave no reason".into()),
            at: request.failed.unwrap_or(Timestamp::MIN),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::sidecar::BackupList;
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
        let own = own(&all, "u-1");
        assert_eq!(ids(&own.backups), ["a"]);
        let flaws: Vec<_> = own.unusable.iter().map(|one| (&one.id[..], one.is_unread)).collect();
        assert_eq!(flaws, [("c", false), ("d", true)]);
        assert_eq!(own.unusable[0].why, "read back and found damaged");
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
        assert_eq!(ids(&last_report(&seen, "u-1").unwrap().backups), ["a"]);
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
