//! Lets members end whose pods are being deleted or whose containers are being restarted.

use std::time::Duration;

use api::init_protocol::pre_stop;
use etcd::MemberClient;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use planner::{PodState, Restore, RestoreStage};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::observe::pods::state::pod_state;
use crate::observe::state::ClusterState;

/// The members of deleted clusters that get their signals at a time. The calls to one member take 2 MB, which the
/// allocator does not return, so deleting many clusters at once would otherwise raise the operator's memory for good.
const MOST_ENDING: usize = 4;
static ENDING: Semaphore = Semaphore::const_new(MOST_ENDING);

/// Lets a member end whose pod was deleted or whose container is being restarted. Without this call
/// its etcd would wait for some seconds. The survivor of a lost quorum ends at once: the restore waits for it, and its
/// data is stored.
pub async fn end(current: &ClusterState, number: u32) {
    let answer = current.etcd.answers.get(&number);
    let Some(client) = answer.and_then(|answer| answer.client.as_ref()) else { return };
    if is_saved_survivor(current.observed.record.restore.as_ref(), number) {
        end_at_once(client).await;
    } else {
        send(client, pre_stop::END).await;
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
    join_all(answers.filter_map(|answer| answer.client.as_ref()).map(end_in_turn)).await;
}

/// Like [`end_at_once`], for a member of a deleted cluster. If its turn does not come, it is called again, or ends some
/// seconds later by itself.
pub async fn end_in_turn(client: &MemberClient) {
    in_turn(|| end_at_once(client)).await;
}

/// The wait is limited, because the signals that keep other members running come after it.
async fn in_turn<F: Future<Output = ()>>(work: impl FnOnce() -> F) {
    if let Ok(Ok(_turn)) = timeout(TIMEOUT, ENDING.acquire()).await {
        work().await;
    }
}

/// Ends a member without the seconds in which etcd waits for clients and for a successor.
async fn end_at_once(client: &MemberClient) {
    join_all((0..pre_stop::AT_ONCE).map(|_| send(client, pre_stop::END))).await;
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
    use std::cell::Cell;

    use planner::{BackupRef, RestoreCause};
    use tokio::time::{Instant, sleep};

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

    #[tokio::test(start_paused = true)]
    async fn few_members_are_ended_at_a_time_and_none_waits_long() {
        let (running, most, ended) = (Cell::new(0), Cell::new(0), Cell::new(0));
        let end = || async {
            running.set(running.get() + 1);
            most.set(most.get().max(running.get()));
            sleep(TIMEOUT / 10).await;
            running.set(running.get() - 1);
            ended.set(ended.get() + 1);
        };
        let start = Instant::now();
        join_all((0..3000).map(|_| in_turn(end))).await;
        assert_eq!(most.get(), MOST_ENDING);
        assert!(ended.get() > MOST_ENDING && start.elapsed() < TIMEOUT * 2);
    }
}
