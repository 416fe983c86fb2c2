//! Tells the running sidecar that a restore has replaced its etcd cluster, or where members have returned.
//!
//! The mounted configuration takes up to a minute to show the new cluster ID, and DNS half a minute to show the new
//! members. New writes would not be protected meanwhile.

use std::net::IpAddr;

use api::names::ports;
use api::resources::status::{ClusterStatus, RestoreCause};
use api::sidecar_protocol::Announcement;
use etcd::ClusterId;
use jiff::{SignedDuration, Timestamp};

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::error::Error;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::status::backups::has_just_returned;

/// Each reconcile repeats the announcement for this long, so that it also reaches a sidecar that was down.
const REPEATED_FOR: SignedDuration = SignedDuration::from_mins(2);

/// Announces a cluster that was just restored, or is back from a hibernation or an outage. If that fails, the sidecar follows once its configuration is updated.
pub async fn send(
    at: &BackupContext<'_>,
    current: &ClusterState,
    backups: &BackupState,
) -> Result<(), Error> {
    let is_reachable = backups.seen.status.is_some() && backups.seen.unreachable.is_none();
    let status = current.cluster.status.as_ref();
    let is_restored = status.is_some_and(|it| is_just_restored(it, now()));
    let is_searching = backups.seen.status.as_ref().is_some_and(|report| {
        report.failing.is_some() || report.log.as_ref().is_some_and(|log| log.problem.is_some())
    });
    let has_returned = is_searching && status.is_some_and(|it| has_just_returned(it, now()));
    if !is_reachable || !is_restored && !has_returned {
        return Ok(());
    }
    let Some(announcement) = announcement(at, current) else { return Ok(()) };
    let Some(sidecar) = at.sidecar().await? else { return Ok(()) };
    sidecar.announce(&announcement).await.map_err(Error::sidecar("announcing the restored cluster"))
}

/// The sidecar of a new cluster starts after the restore, and so with the right configuration.
fn is_just_restored(status: &ClusterStatus, now: Timestamp) -> bool {
    let last = status.last_restore.as_ref().filter(|last| last.cause == RestoreCause::Recovery);
    status.restore.is_none()
        && last.is_some_and(|last| now.duration_since(last.time.0).abs() < REPEATED_FOR)
}

/// Only a cluster that is recorded and has just answered is announced, so a stale cache never names an undone one.
fn announcement(at: &BackupContext<'_>, current: &ClusterState) -> Option<Announcement> {
    let recorded = current.observed.record.cluster_id?;
    let numbers = current.members().filter(|members| members.cluster_id == recorded)?.numbers();
    let url = |number: &u32| {
        let ip = current.pods.get(number)?.status.as_ref()?.pod_ip.as_ref()?;
        let host = match ip.parse::<IpAddr>().ok()? {
            IpAddr::V4(ip) => ip.to_string(),
            IpAddr::V6(ip) => format!("[{ip}]"),
        };
        Some(at.cluster.client_tls().clients.url(&host, ports::CLIENT))
    };
    let endpoints = numbers.iter().filter_map(url).collect();
    Some(Announcement { etcd_cluster_id: ClusterId(recorded).to_string(), endpoints })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::pinned;

    #[test]
    fn only_a_cluster_that_was_just_replaced_is_announced() {
        let is_announced = |cause: &str, now: &str| {
            let status = json!({"lastRestore": {
                "cause": cause, "revision": 7, "time": "2026-11-24T03:00:00Z", "backup": pinned("u-1", "b"),
            }});
            is_just_restored(&serde_json::from_value(status).unwrap(), now.parse().unwrap())
        };
        assert!(is_announced("Recovery", "2026-11-24T03:01:59Z"));
        assert!(!is_announced("Recovery", "2026-11-24T03:02:00Z"));
        assert!(!is_announced("Manual", "2026-11-24T03:00:01Z"));
    }
}
