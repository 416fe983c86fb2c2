//! What etcd's alarms mean for clients, and how they end. The planner decides what the operator does about them.
//!
//! An alarm of one member affects the whole cluster: etcd refuses writes. With CORRUPT no member is ready either, so
//! the Services have no endpoints.

use std::collections::BTreeSet;

use api::names::reason::Reason;
use api::resources::status::Problem;
use etcd::{Alarm, AlarmKind, ClusterId};
use planner::{etcdctl_command, list, quorum};

use crate::observe::etcd::corruption::Corruption;
use crate::observe::state::ClusterState;

/// The worst alarm, if one is active.
pub fn worst_alarm(current: &ClusterState) -> Option<Problem> {
    let alarms = current.etcd.alarms(current.observed.record.cluster_id.map(ClusterId));
    let is_there = |alarm: &&Alarm| is_of_member(current, alarm);
    let all = |kind| alarms.iter().filter(move |it| it.kind == kind);
    let of = |kind| all(kind).filter(is_there).copied().collect::<Vec<_>>();
    let (corrupt, full) = (of(AlarmKind::Corrupt), of(AlarmKind::NoSpace));
    if !corrupt.is_empty() {
        let message = format!(
            "etcd serves no clients, because the data of its members differs ({}): {}",
            differing(current, &corrupt),
            remedy(current, &corrupt)
        );
        return Some(Problem::new(Reason::Corrupt, message));
    }
    if all(AlarmKind::Corrupt).next().is_some() {
        return Some(Problem::new(
            Reason::Corrupt,
            removed_member_alarm("serves no clients", "CORRUPT"),
        ));
    }
    let message = || {
        format!(
            "etcd refuses writes except deletions, because the database is full on {}",
            names(current, &full)
        )
    };
    if !full.is_empty() {
        return Some(Problem::new(Reason::NoSpace, message()));
    }
    let full_of_removed = || removed_member_alarm("refuses writes", "NOSPACE");
    all(AlarmKind::NoSpace).next().map(|_| Problem::new(Reason::NoSpace, full_of_removed()))
}

/// The members whose data differs from that of a majority, or else the members that the alarms name.
fn differing(current: &ClusterState, corrupt: &[Alarm]) -> String {
    let Corruption::Outvoted(differing) = &current.etcd.wrong else {
        return names(current, corrupt);
    };
    differing.iter().map(|&number| current.name.member(number)).collect::<Vec<_>>().join(", ")
}

/// What happens next. The operator replaces members only if a healthy majority shows which copy is right; otherwise
/// the user decides.
fn remedy(current: &ClusterState, corrupt: &[Alarm]) -> String {
    let is_known = current.etcd.wrong != Corruption::Disputed;
    let is_named = is_known && corrupt.iter().all(|alarm| alarm.member_id.0 != 0);
    let has_majority = current.members().is_some_and(|all| {
        let voters: Vec<_> = all.members.iter().filter(|member| !member.learner).collect();
        voters.iter().filter(|voter| voter.healthy).count() >= quorum(voters.len())
    });
    if is_named && has_majority {
        return "the operator replaces each one that differs from the majority".into();
    }
    format!(
        "no healthy majority shows which copy is right, so nothing is deleted: compare them with {}, and follow \
         docs/rare.md#members-have-different-data",
        etcdctl_command(&current.name, "endpoint hashkv --cluster")
    )
}

/// Whether the alarm is about a current member. While the member list is unknown, the answer is yes.
fn is_of_member(current: &ClusterState, alarm: &Alarm) -> bool {
    let is_it = |member: &planner::Member| member.id == alarm.member_id.0;
    // etcd's message did not name the member.
    alarm.member_id.0 == 0 || current.members().is_none_or(|all| all.members.iter().any(is_it))
}

/// The message for an alarm of a member that was removed, or that came with a restored backup. The current members
/// have no problem.
fn removed_member_alarm(what: &str, kind: &str) -> String {
    format!(
        "etcd {what}, because a {kind} alarm of a removed member is active: the operator will disarm it"
    )
}

/// The members that the alarms are about.
fn names(current: &ClusterState, alarms: &[Alarm]) -> String {
    let name = |alarm: &Alarm| {
        let is_it = |status: &etcd::MemberStatus| status.member_id == alarm.member_id;
        let mut answers = current.etcd.answers.iter();
        let number = answers.find(|(_, answer)| answer.status.as_ref().is_ok_and(is_it));
        number.map_or_else(
            || "an unknown member".to_owned(),
            |(&number, _)| current.name.member(number),
        )
    };
    let names: BTreeSet<String> = alarms.iter().map(name).collect();
    list(&names.into_iter().collect::<Vec<_>>())
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use api::names::condition;
    use api::resources::{Cluster, status::ClusterStatus};
    use etcd::{MemberId, MemberStatus};
    use planner::{Membership, Observed, Phase, Record, Requeue};
    use serde_json::json;

    use super::*;
    use crate::observe::etcd::EtcdState;
    use crate::observe::etcd::member_answer::MemberAnswer;
    use crate::spec::validate;
    use crate::status::events;

    /// A cluster of one member whose status lists this error.
    pub fn current(error: &str) -> ClusterState {
        let cluster: Cluster = serde_json::from_value(json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 1}, "status": {"served": true, "clusterId": "c"},
        }))
        .unwrap();
        let name = validate(&cluster).followed.name;
        let status = MemberStatus {
            member_id: MemberId(7),
            cluster_id: ClusterId(0xc),
            version: "3.6.16".into(),
            storage_version: "3.6.0".into(),
            db_size: 1,
            db_size_in_use: 1,
            leader: Some(MemberId(7)),
            revision: 1,
            raft_term: 1,
            raft_index: 1,
            raft_applied_index: 1,
            is_learner: false,
            errors: vec![error.into()],
        };
        let member = planner::Member {
            id: 7,
            number: Some(3),
            started: true,
            learner: false,
            healthy: !error.contains("memberID:7 alarm:CORRUPT"),
        };
        let members = planner::Members {
            cluster_id: 0xc,
            leader: Some(7),
            learner_limit: 1,
            members: vec![member],
        };
        let answer = MemberAnswer { client: None, status: Ok(status) };
        ClusterState {
            cluster: Arc::new(cluster),
            name,
            pods: BTreeMap::new(),
            etcd: EtcdState { answers: BTreeMap::from([(3, answer)]), ..EtcdState::default() },
            observed: Observed {
                record: Record { served: true, cluster_id: Some(0xc), ..Record::default() },
                membership: Membership::Known(members),
                ..Observed::default()
            },
            image_pulls: BTreeMap::new(),
            copied: None,
            restore_request: None,
            claims: BTreeMap::new(),
            certificates: Arc::default(),
        }
    }

    fn report(error: &str) -> ClusterStatus {
        crate::status::tests::reconciled::Reconciled::of(current(error)).status()
    }

    fn condition(status: &ClusterStatus, type_: &str) -> (String, String) {
        let condition = status.conditions.iter().find(|one| one.type_ == type_).unwrap();
        (condition.status.clone(), condition.reason.clone())
    }

    #[test]
    fn an_alarm_is_in_status_conditions_and_events_with_its_remedy() {
        for (error, reason, remedy) in [
            ("memberID:7 alarm:NOSPACE ", Reason::NoSpace, "except deletions"),
            ("memberID:7 alarm:CORRUPT ", Reason::Corrupt, "ctl orders -n shop -- endpoint hashkv"),
            ("alarm:CORRUPT ", Reason::Corrupt, "ctl orders -n shop -- endpoint hashkv"),
        ] {
            let status = report(error);
            let expected = |status: &str| (status.to_owned(), reason.name().to_owned());
            assert_eq!(condition(&status, condition::AVAILABLE), expected("False"));
            assert_eq!(condition(&status, condition::DEGRADED), expected("True"));
            let message = status.message.clone().unwrap();
            let is_named = message.contains("orders-0003") || !error.contains("memberID");
            assert!(message.contains(remedy) && is_named, "{message}");
            let events = |before: &ClusterStatus, after: &ClusterStatus| {
                let name = current(error).name;
                let plan = planner::Plan::wait(Phase::Running, Requeue::AtRest, "");
                let all = events::events(&name, &Record::default(), before, after, &plan, None);
                all.into_iter().map(|one| (one.warning, one.reason)).collect::<Vec<_>>()
            };
            assert_eq!(events(&report("etcdserver: no leader"), &status), [(true, reason.name())]);
            assert_eq!(events(&status, &status), []);
        }
    }

    #[test]
    fn an_alarm_of_a_removed_member_deletes_no_current_member() {
        for (error, reason) in [
            ("memberID:12345 alarm:NOSPACE ", Reason::NoSpace),
            ("memberID:12345 alarm:CORRUPT ", Reason::Corrupt),
        ] {
            let status = report(error);
            assert_eq!(
                condition(&status, condition::AVAILABLE),
                ("False".into(), reason.name().to_owned())
            );
            let message = status.message.unwrap();
            assert!(message.contains("of a removed member"), "{message}");
            assert!(!message.contains("hashkv"), "{message}");
        }
    }

    #[test]
    fn without_an_alarm_the_cluster_is_available() {
        let status = report("etcdserver: no leader");
        assert_eq!(condition(&status, condition::AVAILABLE).0, "True");
        assert_eq!(status.message.as_deref(), Some("planned"));
    }
}
