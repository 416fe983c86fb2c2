//! The size and the quota of the members' databases, and etcd's alarms.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::resources::Cluster;
use etcd::{ClusterId, MemberStatus};
use k8s_openapi::api::core::v1::{Container, Pod};
use planner::{Alarm, AlarmKind, Database, DatabaseState};

use crate::observe::etcd::EtcdState;
use crate::observe::etcd::corruption::Corruption;
use crate::observe::pods::etcd_container;
use crate::sidecar::watch::SidecarReport;
use crate::spec::in_place;

/// etcd's quota if none is configured (`DefaultQuotaBytes` in `server/storage/quota.go`).
const DEFAULT_QUOTA: u64 = 2 * 1024 * 1024 * 1024;
const QUOTA_FLAG: &str = "--quota-backend-bytes=";
const QUOTA_VARIABLE: &str = "ETCD_QUOTA_BACKEND_BYTES";

pub fn read(
    pods: &BTreeMap<u32, Arc<Pod>>,
    etcd: &EtcdState,
    known: Option<ClusterId>,
) -> DatabaseState {
    let is_ours = |status: &&MemberStatus| known.is_none_or(|known| status.cluster_id == known);
    let answers = etcd.answers.iter();
    let statuses = answers.filter_map(|(&number, it)| Some((number, it.status.as_ref().ok()?)));
    let statuses: BTreeMap<u32, &MemberStatus> =
        statuses.filter(|(_, status)| is_ours(status)).collect();
    let of = |(&number, status): (&u32, &&MemberStatus)| {
        (number, database(pods.get(&number).map(AsRef::as_ref), status))
    };
    let frozen = statuses.iter().filter(|(_, status)| status.is_frozen());
    DatabaseState {
        databases: statuses.iter().map(of).collect(),
        alarms: alarms(statuses.values().copied(), etcd),
        frozen: frozen.map(|(&number, _)| number).collect(),
        is_disputed: etcd.wrong == Corruption::Disputed,
        revision: statuses.values().map(|status| status.revision).max().unwrap_or_default(),
        ..DatabaseState::default()
    }
}

/// Adds how far the store reaches. The last report of a sidecar that is unreachable may be outdated.
pub fn add_store(space: &mut DatabaseState, seen: &SidecarReport) {
    let Some(report) = seen.status.as_ref().filter(|_| seen.unreachable.is_none()) else { return };
    let intact =
        report.store.check().filter(|it| it.missing_object.is_none() && it.unreadable.is_none());
    space.stored = intact.and_then(|it| it.plan.as_ref()).map_or(0, |plan| plan.revision);
    space.is_logging = report.log.as_ref().is_some_and(|log| log.problem.is_none());
}

/// The revision of etcd's users and roles, for the last backup before all members stop. Each read adds an entry to
/// etcd's log.
pub async fn auth_revision(cluster: &Cluster, etcd: &EtcdState) -> Option<u64> {
    let spec = &cluster.spec;
    let is_needed =
        (spec.hibernated || in_place::running(cluster).is_some()) && spec.backup.is_some();
    let (_, reader) = etcd.list.as_ref().filter(|_| is_needed && !spec.paused)?;
    Some(reader.auth_state().await.ok()?.revision)
}

pub fn database(pod: Option<&Pod>, status: &MemberStatus) -> Database {
    let quota = pod.map_or(DEFAULT_QUOTA, quota);
    let (size, in_use) = (status.db_size, status.db_size_in_use);
    Database { size, in_use, quota, defragmented: None }
}

/// The alarms in the status of the member that gave the member list. Other members may not know yet
/// that an alarm was cleared.
fn alarms<'a>(
    statuses: impl Iterator<Item = &'a MemberStatus>,
    etcd: &EtcdState,
) -> BTreeSet<Alarm> {
    let reader = etcd.list.as_ref().map(|(list, _)| list.answered_by);
    let reported = statuses.filter(|status| reader.is_none_or(|reader| status.member_id == reader));
    let read = |alarm: etcd::Alarm| Alarm {
        member: alarm.member_id.0,
        kind: match alarm.kind {
            etcd::AlarmKind::NoSpace => AlarmKind::NoSpace,
            etcd::AlarmKind::Corrupt => AlarmKind::Corrupt,
        },
    };
    let alarms = reported.flat_map(MemberStatus::alarms).map(read);
    let Corruption::Outvoted(wrong) = &etcd.wrong else { return alarms.collect() };
    // The alarm names a member with right data, and stays until the wrong members are replaced.
    let listed = etcd.list.iter().flat_map(|(list, _)| &list.members);
    let listed: BTreeSet<u64> = listed.map(|member| member.id.0).collect();
    let is_about_it =
        |alarm: &Alarm| alarm.kind == AlarmKind::Corrupt && listed.contains(&alarm.member);
    let statuses = wrong.iter().filter_map(|it| etcd.answers.get(it)?.status.as_ref().ok());
    let outvoted = statuses.map(|it| Alarm { member: it.member_id.0, kind: AlarmKind::Corrupt });
    alarms.filter(|alarm| !is_about_it(alarm)).chain(outvoted).collect()
}

/// The quota of the pod's etcd. The flag takes precedence over the variable.
fn quota(pod: &Pod) -> u64 {
    let either = |etcd| flag(etcd).or_else(|| etcd_container::variable(etcd, QUOTA_VARIABLE));
    let configured = etcd_container::find(pod).and_then(either);
    match configured.and_then(|configured| configured.parse::<i64>().ok()) {
        None | Some(0) => DEFAULT_QUOTA,
        // A negative value turns the quota off.
        Some(bytes) => u64::try_from(bytes).unwrap_or(u64::MAX),
    }
}

fn flag(etcd: &Container) -> Option<&str> {
    etcd.args.iter().flatten().find_map(|argument| argument.strip_prefix(QUOTA_FLAG))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::k8s::containers::ETCD_CONTAINER;

    #[test]
    fn the_quota_is_the_one_of_the_running_etcd() {
        for (args, env, expected) in [
            (json!([]), json!([]), DEFAULT_QUOTA),
            (json!(["--quota-backend-bytes=0"]), json!([]), DEFAULT_QUOTA),
            (json!(["--name=a", "--quota-backend-bytes=16777216"]), json!([]), 16 << 20),
            (json!(["--quota-backend-bytes=-1"]), json!([]), u64::MAX),
            (json!([]), json!([{"name": QUOTA_VARIABLE, "value": "1048576"}]), 1 << 20),
            (
                json!(["--quota-backend-bytes=3000"]),
                json!([{"name": QUOTA_VARIABLE, "value": "4000"}]),
                3000,
            ),
        ] {
            let etcd = json!({"name": ETCD_CONTAINER, "args": args, "env": env});
            let pod = json!({"spec": {"containers": [{"name": "other"}, etcd]}});
            assert_eq!(quota(&serde_json::from_value(pod).unwrap()), expected, "{args} {env}");
        }
    }
}
