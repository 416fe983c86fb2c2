//! `status.memberStatuses`: one row for each member.

use std::sync::Arc;

use api::names::labels;
use api::resources::status::{Health, MemberStatus, Role};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use planner::{Member, PodState, list};

use crate::observe::pods::containers::last_ending;
use crate::observe::state::ClusterState;
use crate::record::restore;

/// A row shows a new database size only after a change by a tenth. Otherwise a busy cluster would need a status
/// write in every reconcile.
const SIZE_FRACTION: i64 = 10;

/// A row shows a new database size only after a change by this many bytes. A single page is more than a tenth of an
/// empty database, and etcd takes and frees some pages without any write of a client.
const SMALL_CHANGE: i64 = 64 << 10;

/// The message of a member without any other problem.
const STARTS: &str = "it is starting";

/// The message of a member while the cluster is hibernated. [`Health`] has no value for that.
const STOPPED: &str = "it is stopped, because the cluster is hibernated";

/// A member that is behind by fewer entries is not reported: an etcd leader keeps 5,000 for slow members.
const SMALL_LAG: u64 = 1024;

/// The rows after this reconcile. While the member list is unknown, the rows stay and only their health changes,
/// since they show which members vote.
pub fn member_statuses(
    current: &ClusterState,
    before: &[MemberStatus],
    now: Timestamp,
) -> Vec<MemberStatus> {
    let mut rows: Vec<MemberStatus> = match current.members() {
        Some(members) => members
            .members
            .iter()
            .map(|member| member_status(current, member, members.leader, before, now))
            .collect(),
        None => before.iter().map(|row| without_quorum(current, row, now)).collect(),
    };
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    rows
}

/// The rows of members that have ended on purpose. They return on any node, also while their last ones are away.
pub fn ended(rows: Vec<MemberStatus>) -> Vec<MemberStatus> {
    let stopped =
        |row| MemberStatus { node: None, address: None, message: Some(STOPPED.into()), ..row };
    rows.into_iter().map(stopped).collect()
}

/// Says which labels of the member's pod were changed, and how to revert them.
pub fn changed_labels(current: &ClusterState, number: u32) -> Option<String> {
    let (pod, uid) = (current.pods.get(&number)?, current.cluster.uid()?);
    let wanted = [
        (labels::APP, labels::APP_ETCD),
        (labels::CLUSTER, current.name.name.as_str()),
        (labels::CLUSTER_UID, uid.as_str()),
    ];
    let is_changed =
        |(key, value): &(&str, &str)| pod.labels().get(*key).map(String::as_str) != Some(*value);
    let changed = wanted.into_iter().filter(is_changed);
    let (keys, pairs): (Vec<String>, Vec<String>) =
        changed.map(|(key, value)| (key.to_owned(), format!("{key}={value}"))).unzip();
    let (noun, verb) = match keys.len() {
        0 => return None,
        1 => ("label", "was"),
        _ => ("labels", "were"),
    };
    let (namespace, name) = (&current.name.namespace, pod.name_any());
    Some(format!(
        "the {noun} {} of pod {name} {verb} changed, so Services do not select it: run `kubectl -n {namespace} label \
         --overwrite pod {name} {}`",
        list(&keys),
        pairs.join(" ")
    ))
}

/// The name of the member's row.
fn member_name(current: &ClusterState, member: &Member) -> String {
    let number = member.number;
    number.map_or_else(|| restore::unmanaged_name(member.id), |number| current.name.member(number))
}

fn member_status(
    current: &ClusterState,
    member: &Member,
    leader: Option<u64>,
    before: &[MemberStatus],
    now: Timestamp,
) -> MemberStatus {
    let name = member_name(current, member);
    let role = match member {
        Member { started: false, .. } => Role::Unstarted,
        Member { learner: true, .. } => Role::Learner,
        Member { id, .. } if Some(*id) == leader => Role::Leader,
        _ => Role::Follower,
    };
    let earlier = before.iter().find(|row| row.name == name);
    let health = if member.healthy { Health::Healthy } else { Health::Unhealthy };
    let status = current.etcd.status_of(member);
    let size = status.and_then(|status| i64::try_from(status.db_size).ok());
    let size = reported_size(size, earlier.and_then(|row| row.db_size_bytes));
    let in_use = status.and_then(|status| i64::try_from(status.db_size_in_use).ok());
    let trouble = trouble(current, member.number, member.learner).filter(|_| !member.healthy);
    let message = (!member.healthy).then(|| trouble.as_deref().unwrap_or(STARTS).to_owned());
    let error = trouble.as_deref().filter(|_| !restarts_as_planned(current, member.number));
    MemberStatus {
        id: Some(etcd::MemberId(member.id).to_string()),
        role,
        health,
        last_error: last_error(earlier, error),
        message,
        version: status
            .map(|status| status.version.clone())
            .or_else(|| earlier.and_then(|row| row.version.clone())),
        db_size_bytes: size,
        // The two sizes are not updated at the same time.
        db_size_in_use_bytes: reported_size(
            in_use,
            earlier.and_then(|row| row.db_size_in_use_bytes),
        )
        .min(size),
        surviving_revision: None,
        raft_lag: status.and_then(|status| lag(status.raft_applied_index, leaders_index(current)?)),
        node: node(current, member.number).or_else(|| earlier.and_then(|row| row.node.clone())),
        address: address(current, member.number)
            .or_else(|| earlier.and_then(|row| row.address.clone())),
        since: since(earlier, health, now),
        name,
    }
}

fn without_quorum(current: &ClusterState, row: &MemberStatus, now: Timestamp) -> MemberStatus {
    let number = current.name.number(&row.name);
    let mut after = row.clone();
    after.health = Health::Unhealthy;
    after.role = if row.role == Role::Leader { Role::Follower } else { row.role };
    after.surviving_revision =
        number.and_then(|it| Some(current.observed.leaderless.get(&it)?.revision));
    let trouble = trouble(current, number, false);
    after.message = Some(trouble.as_deref().unwrap_or(STARTS).to_owned());
    let error = trouble.as_deref().filter(|_| !restarts_as_planned(current, number));
    after.last_error = last_error(Some(row), error);
    after.node = node(current, number).or_else(|| row.node.clone());
    after.address = address(current, number).or_else(|| row.address.clone());
    after.since = since(Some(row), after.health, now);
    after
}

/// Whether the member is stopped on purpose, or its image is being changed and nothing has gone wrong so far.
fn restarts_as_planned(current: &ClusterState, number: Option<u32>) -> bool {
    let revision = number.and_then(|number| current.observed.revisions.get(&number));
    let change = revision.and_then(|it| it.change.as_ref());
    let is_stopped = current.observed.record.hibernation.as_ref().is_some_and(|it| it.ending);
    is_stopped && current.cluster.spec.hibernated
        || change.is_some_and(|change| change.failure.is_none())
}

/// The last error stays after the member has recovered, so that the user can read it later. The start of a new
/// member is no error.
fn last_error(earlier: Option<&MemberStatus>, message: Option<&str>) -> Option<String> {
    let earlier = earlier?;
    let has_served = earlier.health == Health::Healthy || earlier.last_error.is_some();
    let error = message.filter(|_| has_served);
    error.map(str::to_owned).or_else(|| earlier.last_error.clone())
}

fn since(earlier: Option<&MemberStatus>, health: Health, now: Timestamp) -> Option<Time> {
    let unchanged = earlier.filter(|row| row.health == health);
    let seconds = || Timestamp::from_second(now.as_second()).unwrap_or(now);
    unchanged.and_then(|row| row.since.clone()).or_else(|| Some(Time(seconds())))
}

fn reported_size(now: Option<i64>, before: Option<i64>) -> Option<i64> {
    match (now, before) {
        (Some(now), Some(before))
            if (now - before).abs() <= (before / SIZE_FRACTION).max(SMALL_CHANGE) =>
        {
            Some(before)
        }
        (Some(now), _) => Some(now),
        (None, before) => before,
    }
}

/// The last entry that the leader has applied.
fn leaders_index(current: &ClusterState) -> Option<u64> {
    let leader = current.etcd.statuses().find(|status| status.leader == Some(status.member_id))?;
    Some(leader.raft_applied_index)
}

/// The lag is rounded down to a power of two, so that not every entry needs a status write.
fn lag(applied: u64, of_leader: u64) -> Option<i64> {
    let behind = of_leader.checked_sub(applied).filter(|behind| *behind >= SMALL_LAG)?;
    i64::try_from(1_u64 << behind.ilog2()).ok()
}

/// Why a member is not healthy. `None` if it is merely starting.
fn trouble(current: &ClusterState, number: Option<u32>, is_learner: bool) -> Option<String> {
    let Some(number) = number else { return Some("the operator did not add it".into()) };
    let Some(pod) = current.observed.pods.get(&number) else { return Some("it has no pod".into()) };
    Some(match &pod.state {
        _ if pod.terminating => "its pod is being deleted".into(),
        PodState::Pending(why) => format!("its pod is pending: {why}"),
        PodState::Outdated => "its pod was created from an earlier spec".into(),
        PodState::Gated => "its pod is starting".into(),
        PodState::DataLost => "its data is gone".into(),
        PodState::RestoreRefused(why) => format!("its backup was refused: {why}"),
        PodState::CrashLooping(_) => {
            let why = current.pods.get(&number).and_then(|pod| last_ending(pod));
            why.map_or_else(
                || "it is crash-looping".into(),
                |why| format!("it is crash-looping: {why}"),
            )
        }
        PodState::Failed(_) => "its pod failed".into(),
        PodState::AuthRequired { .. } => {
            "it refuses the operator: spec.auth.rootSecret must name a Secret with root's password"
                .into()
        }
        PodState::Unlabelled => changed_labels(current, number)
            .unwrap_or_else(|| "its pod's labels were changed".into()),
        PodState::Corrupt => "its data differs from the other members'".into(),
        PodState::Running { .. } if current.observed.space.is_defragmenting(number) => {
            "it is being defragmented".into()
        }
        PodState::Running { restarts, .. } => {
            match current.etcd.answers.get(&number).map(|a| &a.status) {
                Some(Err(_)) if is_learner && *restarts == 0 => {
                    "it is catching up with the leader".into()
                }
                Some(Err(error)) => format!("it does not answer: {}", error.reason()),
                Some(Ok(status)) if status.leader.is_none() => "it sees no leader".into(),
                _ => return None,
            }
        }
    })
}

fn node(current: &ClusterState, number: Option<u32>) -> Option<String> {
    current.pods.get(&number?)?.spec.as_ref()?.node_name.clone()
}

fn address(current: &ClusterState, number: Option<u32>) -> Option<String> {
    let ip = current.pods.get(&number?)?.status.as_ref()?.pod_ip.clone();
    ip.filter(|ip| !ip.is_empty())
}

/// Names of the members with a ready pod, and of the others.
pub fn by_readiness(current: &ClusterState, rows: &[MemberStatus]) -> (Vec<String>, Vec<String>) {
    let is_ready = |row: &MemberStatus| {
        let number = current.name.number(&row.name);
        let pod = number.and_then(|number| current.pods.get(&number));
        row.health == Health::Healthy && pod.is_some_and(pod_is_ready)
    };
    let (ready, unready): (Vec<_>, Vec<_>) = rows.iter().partition(|row| is_ready(row));
    let names = |rows: Vec<&MemberStatus>| rows.into_iter().map(|row| row.name.clone()).collect();
    (names(ready), names(unready))
}

/// Number of ready members that vote.
pub fn ready_voters(rows: &[MemberStatus], ready: &[String]) -> usize {
    let votes = |row: &&MemberStatus| matches!(row.role, Role::Leader | Role::Follower);
    rows.iter().filter(votes).filter(|row| ready.contains(&row.name)).count()
}

/// Whether the pod is ready and is not being deleted.
pub fn pod_is_ready(pod: &Arc<Pod>) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    let ready =
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
    ready && pod.metadata.deletion_timestamp.is_none()
}

#[cfg(test)]
mod tests {
    use etcd::MemberId;
    use planner::Membership;
    use serde_json::json;

    use super::*;
    use crate::observe::etcd::member_answer::MemberAnswer;
    use crate::status::alarms::tests::current;

    #[test]
    fn the_last_error_stays_after_the_member_has_recovered() {
        let row = |health: Health, last: Option<&str>| -> MemberStatus {
            let row =
                json!({"name": "kv-0001", "role": "Follower", "health": health, "lastError": last});
            serde_json::from_value(row).unwrap()
        };
        let (new, healthy) = (row(Health::Unhealthy, None), row(Health::Healthy, None));
        let failed = row(Health::Unhealthy, Some("it is crash-looping"));
        let (crashes, unreachable) = ("it is crash-looping", "it does not answer: Timeout");
        for (earlier, message, expected) in [
            (None, Some(crashes), None),
            (Some(&new), Some(crashes), None),
            (Some(&new), None, None),
            (Some(&healthy), None, None),
            (Some(&healthy), Some(crashes), Some(crashes)),
            (Some(&failed), Some(unreachable), Some(unreachable)),
            (Some(&failed), None, Some(crashes)),
        ] {
            assert_eq!(
                last_error(earlier, message).as_deref(),
                expected,
                "{earlier:?} {message:?}"
            );
        }
    }

    #[test]
    fn a_row_has_the_lag_and_the_last_error_of_its_member() {
        let mut current = current("");
        let Membership::Known(members) = &mut current.observed.membership else { panic!() };
        members.members.push(planner::Member {
            id: 8,
            number: Some(4),
            ..members.members[0].clone()
        });
        let mut leader = current.etcd.answers[&3].status.as_ref().unwrap().clone();
        let behind = etcd::MemberStatus { member_id: MemberId(8), ..leader.clone() };
        leader.raft_applied_index = 5000;
        for (number, status) in [(3, leader), (4, behind)] {
            current.etcd.answers.insert(number, MemberAnswer { client: None, status: Ok(status) });
        }
        let earlier = json!({"name": "orders-0004", "role": "Follower", "health": "Healthy",
            "lastError": "it is crash-looping"});
        let rows = member_statuses(
            &current,
            &[serde_json::from_value(earlier).unwrap()],
            Timestamp::UNIX_EPOCH,
        );
        assert_eq!((rows[0].raft_lag, rows[1].raft_lag), (None, Some(4096)));
        assert_eq!(rows[1].last_error.as_deref(), Some("it is crash-looping"));
    }

    #[test]
    fn a_member_that_only_starts_has_no_last_error() {
        let earlier = json!({"name": "orders-0003", "role": "Leader", "health": "Healthy"});
        let earlier: MemberStatus = serde_json::from_value(earlier).unwrap();
        let mut current = current("");
        let pod = planner::MemberPod {
            role: planner::PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: true,
            published: true,
            node: planner::NodeState::Ready,
            state: PodState::Running { ready: false, restarts: 0, since: Timestamp::UNIX_EPOCH },
        };
        current.observed.pods.insert(3, pod);
        current.etcd.answers.clear();
        let row = without_quorum(&current, &earlier, Timestamp::UNIX_EPOCH);
        assert_eq!((row.message.as_deref(), row.last_error), (Some(STARTS), None));
    }

    #[test]
    fn the_restart_for_another_image_leaves_no_last_error() {
        let image =
            planner::Image { reference: "r.test/etcd".into(), version: "3.6.16".parse().unwrap() };
        let crash = planner::ImageFailure { why: "etcd exited with 2".into(), ended: true };
        let earlier = json!([{"name": "orders-0003", "role": "Leader", "health": "Healthy"}]);
        let earlier: Vec<MemberStatus> = serde_json::from_value(earlier).unwrap();
        for failure in [None, Some(crash)] {
            let has_failed = failure.is_some();
            let change = planner::ImageChange {
                from: image.clone(),
                since: Timestamp::UNIX_EPOCH,
                again: false,
                back: false,
                started: true,
                failure,
            };
            let revision = planner::MemberRevision {
                image: image.clone(),
                reports: None,
                storage_version: None,
                lag: None,
                change: Some(change),
                pull: None,
                template: None,
                must_recreate: false,
                unschedulable: None,
                failure: None,
            };
            let mut current = current("");
            current.observed.revisions.insert(3, revision);
            let Membership::Known(members) = &mut current.observed.membership else { panic!() };
            members.members[0].healthy = false;
            let with_quorum = member_statuses(&current, &earlier, Timestamp::UNIX_EPOCH).remove(0);
            for row in [with_quorum, without_quorum(&current, &earlier[0], Timestamp::UNIX_EPOCH)] {
                assert!(row.message.is_some() && row.last_error.is_some() == has_failed, "{row:?}");
            }
        }
    }

    #[test]
    fn the_row_of_a_hibernated_member_says_that_it_is_stopped() {
        let row = json!({"name": "orders-0003", "role": "Leader", "health": "Unhealthy", "message": "it has no pod"});
        let rows = ended(vec![serde_json::from_value(row).unwrap()]);
        assert_eq!(rows[0].message.as_deref(), Some(STOPPED));
    }

    #[test]
    fn a_changed_label_is_named_with_the_command_that_reverts_it() {
        let mut current = current("");
        let kept = json!({labels::APP: labels::APP_ETCD, labels::CLUSTER_UID: "u-1"});
        let pod = json!({"metadata": {"name": "orders-0003", "labels": kept}});
        current.pods.insert(3, Arc::new(serde_json::from_value(pod).unwrap()));
        let message = changed_labels(&current, 3).unwrap();
        assert!(message.starts_with("the label etcd_cluster of pod orders-0003 was"), "{message}");
        let command = "`kubectl -n shop label --overwrite pod orders-0003 etcd_cluster=orders`";
        assert!(message.ends_with(command), "{message}");
    }

    #[test]
    fn a_lag_is_a_power_of_two_and_a_small_one_is_not_reported() {
        for (applied, of_leader, expected) in [
            (5000, 5000, None),
            (5001, 5000, None),
            (3977, 5000, None),
            (3976, 5000, Some(1024)),
            (0, 5000, Some(4096)),
        ] {
            assert_eq!(lag(applied, of_leader), expected, "{applied} of {of_leader}");
        }
    }

    #[test]
    fn a_small_change_of_the_database_size_is_not_reported() {
        let mib = |count: i64| Some(count << 20);
        assert_eq!(reported_size(mib(105), mib(100)), mib(100));
        assert_eq!(reported_size(mib(120), mib(100)), mib(120));
        assert_eq!(reported_size(mib(50), mib(100)), mib(50));
        assert_eq!(reported_size(None, mib(100)), mib(100));
        // One page of an empty database.
        assert_eq!(reported_size(Some(24_576), Some(20_480)), Some(20_480));
    }
}
