//! Finds the member that a backup is taken from.

use std::time::Duration;

use archive::formats::manifest::Reason;
use etcd::{ClusterId, MemberId, Window};

use super::handling::Handling;
use super::job::BackupJob;
use crate::error::BackupError;
use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::source::{self, ReachableMember, SourceError};

/// This module logs under the name of `runner`, so one `--log` filter selects both.
const LOG_TARGET: &str = "etcd_backup_sidecar::backup::runner";
/// How long a backup before a recovery from quorum loss waits for members other than the named one. It is short because
/// the operator has already compared all members that answer, and clients are waiting.
const DISCOVERY_BEFORE_RECOVERY: Duration = Duration::from_millis(300);

/// Returns all members that answer, and the member to take the snapshot from. Leaves out the `failed` members.
///
/// `cluster_info` has the endpoints and the cluster ID that the operator has announced. `window` is the HTTP/2 window
/// of the connections.
pub(super) async fn choose(
    members: &EtcdConnection,
    cluster_info: &ClusterInfoSource,
    job: &BackupJob,
    window: Window,
    failed: &[MemberId],
) -> Result<(Vec<ReachableMember>, ReachableMember), BackupError> {
    let mut members = cluster_info.with_announced_endpoints(members);
    if let Some(url) = &job.member {
        // The other members are still discovered through this one. They may report that it is corrupt or isolated.
        members.endpoints = vec![url.clone()];
        // `server_name` is for the configured endpoints, which may lead to any member. This URL names one member, so
        // its certificate is checked against the host in the URL.
        members.server_name = None;
    }
    // The command `once` can also name a member before a recovery, but it sets no cluster ID.
    let is_chosen_by_operator =
        job.reason == Reason::BeforeRecovery && job.member.is_some() && job.cluster.is_some();
    let discovery_timeout = is_chosen_by_operator.then_some(DISCOVERY_BEFORE_RECOVERY);
    let found = members
        .find_within(expected_cluster(cluster_info, job).await, window, discovery_timeout)
        .await;
    let mut all = found.map_err(|problem| {
        // A retry cannot help if the job names a member of another cluster. `is_final`, which `BackupError::permanent`
        // also sets, makes the job fail at once.
        let is_final = problem.reason == "OtherCluster" && job.member.is_some();
        BackupError { is_final, ..problem }
    })?;
    all.retain(|member| !failed.contains(&member.status.member_id));
    // The purpose decides which members are suitable, for example whether one without a leader will do.
    let handling = Handling::of(job.reason);
    let purpose = if job.member.is_some() { handling.named_member } else { handling.any_member };
    let chosen = choice::choose(&all, purpose, job.member.as_deref()).map_err(|error| {
        match job.member {
            // The caller has named this member, so no other member may take its place.
            Some(_) => BackupError::permanent(error.reason(), error),
            None => error.into(),
        }
    })?;
    let fallbacks: &[ReachableMember] = if job.member.is_some() { &[] } else { &all };
    let chosen = up_to_date(chosen, fallbacks, purpose).await?.clone();
    tracing::info!(target: LOG_TARGET, member = chosen.name(), url = chosen.url, reason = ?job.reason, "taking a backup");
    Ok((all, chosen))
}

/// The ID of the etcd cluster that the snapshot must be from, if it is known. The ID in the job comes first.
/// The one in `cluster_info` may be outdated for a while after a restore, which gives the cluster another ID. A backup
/// before a recovery ignores it, so that an outdated ID cannot keep a survivor's data from being saved.
async fn expected_cluster(cluster_info: &ClusterInfoSource, job: &BackupJob) -> Option<ClusterId> {
    if job.cluster.is_some() || job.reason == Reason::BeforeRecovery {
        return job.cluster;
    }
    cluster_info.read().await.etcd_cluster_id
}

/// Returns the `chosen` member once it has all acknowledged writes. If that fails, tries the leader, provided that it
/// is among the `fallbacks`.
async fn up_to_date<'a>(
    chosen: &'a ReachableMember,
    fallbacks: &'a [ReachableMember],
    purpose: Purpose,
) -> Result<&'a ReachableMember, SourceError> {
    // Without a leader no member can confirm that it has all writes. Only a regular backup fails for that, because the
    // other purposes must also work without a quorum.
    if purpose != Purpose::Regular && chosen.status.leader.is_none() {
        return Ok(chosen);
    }
    let is_up_to_date = |member: &'a ReachableMember| async move {
        let result = source::wait_until_up_to_date(member).await;
        if let Err(error) = &result {
            tracing::warn!(target: LOG_TARGET, member = member.name(), %error, "the member cannot confirm that it has all writes");
        }
        result.is_ok()
    };
    match choice::first(&choice::by_preference(chosen, fallbacks), is_up_to_date).await {
        Some(member) => Ok(member),
        // `QuorumLost` and `LastCopy` rescue data before a recovery or the Cluster's deletion. The quorum may be lost
        // then, so unconfirmed data is better than none. A `NamedMember` with a leader must confirm.
        None if matches!(purpose, Purpose::QuorumLost | Purpose::LastCopy) => Ok(chosen),
        None => Err(source::why_unconfirmed(chosen).await),
    }
}
