//! Since when members have been unhealthy, and since when the others have been a quorum.
//!
//! The times come from the status and the pods, so a restart of the operator does not restart a deadline.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use api::resources::status::{Health, Phase};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use planner::{Healing, Member, Members, Outage, PodState, quorum};

use crate::observe::state::ClusterState;
use crate::record::failed_joins;

/// What the status and the pods do not record about outages.
#[derive(Default)]
pub struct Outages {
    /// When the etcd of each unhealthy member was first seen to run, by member ID. The start of its container or pod
    /// does not do, because a hung etcd is restarted or evicted again and again.
    first_starts: HashMap<u64, Timestamp>,
    /// When a pause or unusable certificates last kept the operator from giving a member a new pod.
    last_held: Option<Timestamp>,
}

impl Outages {
    /// What the planner's deadline depends on. The leader is known not to replicate to the `silent` members.
    pub fn read(
        &mut self,
        current: &ClusterState,
        silent: &BTreeSet<u32>,
        now: Timestamp,
    ) -> Healing {
        let phase = current.cluster.status.as_ref().and_then(|status| status.phase);
        let lacks_certificates =
            current.certificates.problem().is_some_and(|it| it.concerns_members);
        if phase == Some(Phase::Paused) || lacks_certificates {
            self.last_held = Some(now);
        }
        let Some(members) = current.members() else { return Healing::default() };
        let earlier = std::mem::take(&mut self.first_starts);
        let mut outages = of_waiting_pods(current, members);
        for member in members.members.iter().filter(|member| !member.healthy) {
            let Some(number) = member.number else { continue };
            let known = earlier.get(&member.id).copied();
            let running_since = known.or_else(|| started(current, number));
            self.first_starts.extend(running_since.map(|since| (member.id, since)));
            let since = reported_since(current, member, Health::Unhealthy).unwrap_or(now);
            let since = self.last_held.map_or(since, |held| held.max(since));
            let is_replicated = !silent.contains(&number);
            outages.insert(number, Outage { since, running_since, is_replicated });
        }
        Healing {
            quorum_since: quorum_since(current, members, now),
            outages,
            failed_joins: failed_joins::numbers(&current.cluster, &current.name),
            ..Healing::default()
        }
    }
}

/// The time of a pod that is not a member yet begins when it gets its node.
fn of_waiting_pods(current: &ClusterState, members: &Members) -> BTreeMap<u32, Outage> {
    let listed = members.numbers();
    let waiting = current.pods.iter().filter(|(number, _)| !listed.contains(number));
    let outage = |since| Outage { since, running_since: None, is_replicated: false };
    waiting
        .filter_map(|(number, pod)| Some((*number, outage(true_since(pod, "PodScheduled")?))))
        .collect()
}

fn quorum_since(current: &ClusterState, members: &Members, now: Timestamp) -> Option<Timestamp> {
    let voters = || members.members.iter().filter(|member| !member.learner);
    let healthy = voters().filter(|voter| voter.healthy);
    let mut times: Vec<Timestamp> = healthy.map(|it| healthy_since(current, it, now)).collect();
    times.sort_unstable();
    times.get(quorum(voters().count()) - 1).copied()
}

/// The status does not show an outage during which the operator was down too. The pod does.
fn healthy_since(current: &ClusterState, voter: &Member, now: Timestamp) -> Timestamp {
    let reported = reported_since(current, voter, Health::Healthy).unwrap_or(now);
    let pod = voter.number.and_then(|number| current.pods.get(&number));
    let ready = pod.and_then(|pod| true_since(pod, "Ready"));
    let started = voter.number.and_then(|number| started(current, number));
    [ready, started].into_iter().flatten().fold(reported, Timestamp::max)
}

/// Since when the status has reported this health of the member.
fn reported_since(current: &ClusterState, member: &Member, health: Health) -> Option<Timestamp> {
    let id = etcd::MemberId(member.id).to_string();
    let rows = &current.cluster.status.as_ref()?.member_statuses;
    let row = rows.iter().find(|row| row.id.as_ref() == Some(&id) && row.health == health)?;
    Some(row.since.as_ref()?.0)
}

fn started(current: &ClusterState, number: u32) -> Option<Timestamp> {
    match current.observed.pods.get(&number)?.state {
        PodState::Running { since, .. } => Some(since),
        _ => None,
    }
}

fn true_since(pod: &Pod, type_: &str) -> Option<Timestamp> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let condition = conditions.iter().find(|it| it.type_ == type_ && it.status == "True")?;
    Some(condition.last_transition_time.as_ref()?.0)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use planner::{MemberPod, Membership, NodeState, PodRole};
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    /// Each member has its health now, the health in its row, the time in its row, and the start of its etcd.
    fn cluster(all: &[(bool, &str, i64, i64)]) -> ClusterState {
        let row = |(number, (_, health, since, _)): (usize, &(bool, &str, i64, i64))| {
            json!({"name": format!("kv-000{number}"), "id": format!("{}", number + 1),
                "role": "Follower", "health": health, "since": at(*since)})
        };
        let rows: Vec<_> = all.iter().enumerate().map(row).collect();
        let status = json!({"clusterId": "7", "served": true, "memberStatuses": rows});
        let mut current = state(&json!({"size": all.len()}), &status);
        let mut members = Vec::new();
        for (number, &(healthy, _, _, start)) in (0..).zip(all) {
            let id = u64::from(number) + 1;
            members.push(Member {
                id,
                number: Some(number),
                started: true,
                learner: false,
                healthy,
            });
            let pod = json!({"metadata": {"uid": format!("p-{number}")}});
            current.pods.insert(number, Arc::new(serde_json::from_value(pod).unwrap()));
            let pod = MemberPod {
                role: PodRole::Seed,
                terminating: false,
                shutting_down: false,
                marked: true,
                published: true,
                node: NodeState::Ready,
                state: PodState::Running { ready: healthy, restarts: 0, since: at(start) },
            };
            current.observed.pods.insert(number, pod);
        }
        let members = Members { cluster_id: 7, leader: Some(1), learner_limit: 1, members };
        current.observed.membership = Membership::Known(members);
        current
    }

    fn read(current: &ClusterState) -> Healing {
        Outages::default().read(current, &BTreeSet::new(), at(100))
    }

    const UP: (bool, &str, i64, i64) = (true, "Healthy", 1, 1);
    const DOWN: (bool, &str, i64, i64) = (false, "Unhealthy", 50, 1);

    #[test]
    fn the_quorum_is_as_old_as_the_last_voter_that_it_needs() {
        let back = (true, "Healthy", 90, 1);
        for (situation, members, expected) in [
            ("nothing else happened", vec![UP, UP, DOWN], Some(1)),
            ("it was lost", vec![UP, back, DOWN], Some(90)),
            ("it returns now", vec![UP, (true, "Unhealthy", 50, 1), DOWN], Some(100)),
            ("the operator was off too", vec![UP, (true, "Healthy", 1, 95), DOWN], Some(95)),
            ("a spare voter restarted", vec![UP, back, UP, UP, DOWN], Some(1)),
            ("there is none", vec![UP, DOWN, DOWN], None),
        ] {
            assert_eq!(read(&cluster(&members)).quorum_since, expected.map(at), "{situation}");
        }
    }

    #[test]
    fn an_outage_begins_when_it_is_first_seen_and_outlasts_the_operator() {
        let healing = read(&cluster(&[UP, UP, UP, DOWN, (false, "Healthy", 1, 1)]));
        let since: Vec<_> =
            healing.outages.iter().map(|(number, it)| (*number, it.since)).collect();
        assert_eq!(since, [(3, at(50)), (4, at(100))]);
    }

    #[test]
    fn the_time_of_a_pause_does_not_count() {
        let (mut outages, mut current) = (Outages::default(), cluster(&[UP, UP, DOWN]));
        for (phase, minute) in [(Phase::Paused, 90), (Phase::Healing, 92)] {
            Arc::make_mut(&mut current.cluster).status.as_mut().unwrap().phase = Some(phase);
            let healing = outages.read(&current, &BTreeSet::new(), at(minute));
            assert_eq!(healing.outages[&2].since, at(90));
        }
    }

    #[test]
    fn restarts_give_an_etcd_no_more_time_until_it_has_been_healthy() {
        let mut outages = Outages::default();
        let mut seen = |healthy, start| {
            let current = cluster(&[UP, UP, (healthy, "Unhealthy", 50, start)]);
            let healing = outages.read(&current, &BTreeSet::from([2]), at(100));
            healing.outages.get(&2).map(|it| (it.running_since, it.is_replicated))
        };
        assert_eq!(seen(false, 60), Some((Some(at(60)), false)));
        assert_eq!(seen(false, 70), Some((Some(at(60)), false)));
        assert_eq!(seen(true, 70), None);
        assert_eq!(seen(false, 80), Some((Some(at(80)), false)));
    }

    #[test]
    fn a_new_pod_has_a_deadline_once_it_has_a_node() {
        for (scheduled, expected) in [("True", Some(at(70))), ("False", None)] {
            let mut current = cluster(&[UP]);
            let condition =
                json!({"type": "PodScheduled", "status": scheduled, "lastTransitionTime": at(70)});
            let pod = json!({"status": {"conditions": [condition]}});
            current.pods.insert(1, Arc::new(serde_json::from_value(pod).unwrap()));
            assert_eq!(read(&current).outages.get(&1).map(|it| it.since), expected);
        }
    }
}
