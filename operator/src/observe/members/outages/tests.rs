use planner::{Member, MemberPod, Members, Membership, NodeState, PodRole, PodState};
use serde_json::{from_value, json};

use super::*;
use crate::observe::state::fixture::state;

const SICK: u32 = 2;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_795_000_000 + second).unwrap()
}

/// Three members on nodes of their own. The etcd of the last one runs, and does not answer.
fn cluster() -> ClusterState {
    let mut current = state(&json!({"size": 3}), &json!({"clusterId": "7", "served": true}));
    let mut members = Vec::new();
    for number in 0..3 {
        let (id, healthy) = (u64::from(number) + 1, number != SICK);
        members.push(Member { id, number: Some(number), started: true, learner: false, healthy });
        let pod = json!({"spec": {"containers": [], "nodeName": format!("n{number}")}});
        current.pods.insert(number, from_value(pod).unwrap());
        let pod = MemberPod {
            role: PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: true,
            published: true,
            node: NodeState::Ready,
            state: PodState::Running { ready: healthy, restarts: 0, since: at(0) },
        };
        current.observed.pods.insert(number, pod);
    }
    let members = Members { cluster_id: 7, leader: Some(1), learner_limit: 1, members };
    current.observed.membership = Membership::Known(members);
    current
}

/// Reads the clock and writes the status. Also returns whether that has changed.
fn reconcile(
    outages: &mut Outages,
    current: &mut ClusterState,
    nodes: &[Arc<Node>],
    second: i64,
) -> (Reading, bool) {
    let reading = outages.read(current, nodes, &Replicated::default(), None, at(second));
    let stored = from_value(json!(reading.downtimes)).unwrap();
    let status = Arc::make_mut(&mut current.cluster).status.as_mut().unwrap();
    let has_changed =
        std::mem::replace(&mut status.records_mut().downtimes, stored) != reading.downtimes;
    (reading, has_changed)
}

#[test]
fn a_new_operator_continues_the_count_without_the_time_in_between() {
    let (mut current, mut last) = (cluster(), None);
    for start in [0, 1_000, 2_000] {
        let mut outages = Outages::default();
        for second in (start..=start + 45).step_by(3) {
            last = Some(reconcile(&mut outages, &mut current, &[], second).0);
        }
    }
    // Each restart has lost the nine seconds after the last write.
    let outage = last.unwrap().healing.outages[&SICK];
    assert_eq!((outage.since, outage.running_since), (at(2_045 - 117), Some(at(2_045 - 117))));
}

#[test]
fn a_member_that_is_down_for_a_day_causes_few_writes_and_keeps_its_deadline() {
    let (mut outages, mut current) = (Outages::default(), cluster());
    let day = (0..86_400).step_by(15);
    let writes = day.filter(|second| reconcile(&mut outages, &mut current, &[], *second).1).count();
    assert!((50..200).contains(&writes), "{writes}");
    let (last, _) = reconcile(&mut outages, &mut current, &[], 86_400);
    assert_eq!(last.healing.outages[&SICK].since, at(0));
}

#[test]
fn the_time_of_a_pause_does_not_count() {
    let (mut outages, mut current) = (Outages::default(), cluster());
    for (second, is_paused) in
        [(0, false), (20, false), (40, true), (60, true), (80, false), (90, false)]
    {
        Arc::make_mut(&mut current.cluster).spec.paused = is_paused;
        reconcile(&mut outages, &mut current, &[], second);
    }
    let (last, _) = reconcile(&mut outages, &mut current, &[], 90);
    assert_eq!(last.healing.outages[&SICK].since, at(90 - 30));
}

#[test]
fn only_a_working_node_suggests_that_a_member_is_replicated() {
    let heard = || Replicated { heard: [SICK].into(), ..Replicated::default() };
    let silent = || Replicated { silent: [SICK].into(), ..Replicated::default() };
    for (node, replicated, expected) in [
        (NodeState::Ready, Replicated::default(), true),
        (NodeState::Ready, silent(), false),
        (NodeState::Away(at(0)), Replicated::default(), false),
        (NodeState::Away(at(0)), heard(), true),
    ] {
        let mut current = cluster();
        current.observed.pods.get_mut(&SICK).unwrap().node = node.clone();
        let reading = Outages::default().read(&current, &[], &replicated, None, at(0));
        assert_eq!(reading.healing.outages[&SICK].is_replicated, expected, "{node:?}");
    }
}

#[test]
fn a_member_that_moves_to_another_node_gets_the_time_for_a_restart() {
    for (moving, expected) in [(None, None), (Some(SICK), Some(at(0)))] {
        let reading =
            Outages::default().read(&cluster(), &[], &Replicated::default(), moving, at(0));
        assert_eq!(reading.healing.outages[&SICK].restarted_at, expected);
    }
}

#[test]
fn a_drain_is_remembered_after_its_node_and_the_operator_are_gone() {
    let node = |name: &str, is_cordoned: bool| -> Arc<Node> {
        from_value(json!({"metadata": {"name": name}, "spec": {"unschedulable": is_cordoned}}))
            .unwrap()
    };
    let mut current = cluster();
    // Something else than a drain evicts the first member.
    current.observed.pods.get_mut(&0).unwrap().shutting_down = true;
    let mut seen =
        |nodes: &[Arc<Node>]| reconcile(&mut Outages::default(), &mut current, nodes, 0).0.drained;
    assert_eq!(seen(&[node("n0", false), node("n1", true), node("n2", false)]), [].into());
    assert_eq!(seen(&[node("n0", false), node("n2", true)]), [SICK].into());
    assert_eq!(seen(&[node("n0", true)]), [0, SICK].into());
}
