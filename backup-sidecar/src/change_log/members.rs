//! The members of the cluster whose changes are written.

use std::time::Duration;

use etcd::Window;
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use tokio::time::sleep;

use super::follow::SLOW_READ;
use crate::error::BackupError;
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::source::ReachableMember;

/// How often the connections to unwatched members are used, to keep their auth tokens valid.
const SIGN_IN_INTERVAL: Duration = Duration::from_mins(1);

/// All members that answer. Starts over when another cluster is announced, instead of waiting for the old addresses.
pub(crate) async fn find(
    members: &EtcdConnection,
    cluster_info: &ClusterInfoSource,
) -> Result<Vec<ReachableMember>, BackupError> {
    loop {
        let replaced = cluster_info.announced().next();
        let expected = cluster_info.read().await.etcd_cluster_id;
        let members = cluster_info.with_announced_endpoints(members);
        tokio::select! {
            found = members.find(expected, Window::default()) => return found,
            () = replaced => {}
        }
    }
}

/// Sends a read to every member periodically, because etcd expires an unused auth token after five minutes.
pub(super) async fn keep_signed_in(members: &[ReachableMember]) -> ! {
    loop {
        sleep(SIGN_IN_INTERVAL).await;
        join_all(members.iter().map(|one| one.client.moment(SLOW_READ))).await;
    }
}

/// The first other voter that answers a linearizable read in time.
pub(super) async fn first_to_answer<'a>(
    members: &'a [ReachableMember],
    but: &ReachableMember,
) -> Option<&'a ReachableMember> {
    let others = members
        .iter()
        .filter(|one| !one.status.is_learner && one.status.member_id != but.status.member_id);
    let asking = others.map(|one| async move { (one, one.client.moment(SLOW_READ).await) });
    let mut answers: FuturesUnordered<_> = asking.collect();
    while let Some((one, answer)) = answers.next().await {
        if answer.is_ok() {
            return Some(one);
        }
    }
    None
}
