//! Lets members end whose pods are being deleted or whose containers are being restarted.

use std::time::Duration;

use api::leaving;
use etcd::MemberClient;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use planner::{PodState, Restore, RestoreStage};
use tokio::time::timeout;

use crate::observe::pods::state::pod_state;
use crate::observe::state::ClusterState;

/// Lets a member end whose pod was deleted or whose container is being restarted. Without this call
/// its etcd would wait for some seconds. The survivor of a lost quorum ends at once: the restore waits for it, and its
/// data is stored.
pub async fn end(current: &ClusterState, number: u32) {
    let answer = current.etcd.answers.get(&number);
    let Some(client) = answer.and_then(|answer| answer.client.as_ref()) else { return };
    if is_saved_survivor(current.observed.record.restore.as_ref(), number) {
        end_at_once(client).await;
    } else {
        send(client, leaving::END).await;
    }
}

fn is_saved_survivor(restore: Option<&Restore>, number: u32) -> bool {
    restore.is_some_and(|it| {
        number < it.first && matches!(it.stage, RestoreStage::Restoring { saved: Some(_), .. })
    })
}

/// Ends all members of a cluster whose namespace is being deleted. No member replaces them, and Kubernetes checks the
/// namespace again only after half of a grace period.
pub async fn end_all(current: &ClusterState) {
    let answers = current.etcd.answers.values();
    join_all(answers.filter_map(|answer| answer.client.as_ref()).map(end_at_once)).await;
}

/// Ends a member without the seconds in which etcd waits for clients and for a successor.
pub async fn end_at_once(client: &MemberClient) {
    join_all((0..leaving::AT_ONCE).map(|_| send(client, leaving::END))).await;
}

pub(crate) async fn send(client: &MemberClient, service: &str) {
    let answer = timeout(TIMEOUT, client.has_service(service)).await;
    // A member without this message ends a few seconds later, or is called again.
    if !matches!(answer, Ok(Ok(_))) {
        tracing::debug!(service, "cannot tell a member whether it may stop");
    }
}

pub(crate) fn runs(pod: &Pod) -> bool {
    matches!(pod_state(pod), PodState::Running { .. })
}

/// The operator does not wait longer for a member that hangs.
pub const TIMEOUT: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use planner::{BackupRef, RestoreCause};

    use super::*;

    #[test]
    fn only_an_old_member_whose_data_is_stored_ends_at_once() {
        let backup = BackupRef {
            id: "b".into(),
            manifest_digest: "ab".into(),
            location: "s3://backups".into(),
            revision: 42,
            applied: None,
            cluster_id: None,
            finished: jiff::Timestamp::UNIX_EPOCH,
        };
        let at = |stage| Restore {
            cause: RestoreCause::Recovery(1),
            first: 3,
            stage,
            refused: [].into(),
        };
        let restoring = |saved| at(RestoreStage::Restoring { backup: backup.clone(), saved });
        for (restore, number, expected) in [
            (Some(restoring(Some(backup.clone()))), 2, true),
            (Some(restoring(Some(backup.clone()))), 3, false),
            (Some(restoring(None)), 2, false),
            (Some(at(RestoreStage::Saving { survivor: 2, order: 0 })), 2, false),
            (None, 2, false),
        ] {
            assert_eq!(is_saved_survivor(restore.as_ref(), number), expected, "{restore:?}");
        }
    }
}
