//! Outages, and what must be true before their deadline costs a member.

use jiff::{SignedDuration, Timestamp};
use planner::{
    Healing, Image, InTheWay, Member, MemberPod, MemberRevision, MemberVolume, Membership,
    NodeState, Outage, PodRole, PodState, Step, Unschedulable,
};
use proptest::collection::{btree_map, btree_set};
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::arbitrary::{NOW, pod_state};
use crate::input::Input;
use crate::plausible::healthy_cluster;
use crate::rules::{Planned, Rule, rules};

pub(crate) const RULES: &[Rule] = rules![
    a_voter_whose_data_may_be_sound_keeps_its_volume_until_its_successor_has_started,
    a_pod_on_foreign_data_is_not_deleted_beside_a_quorum,
];

/// Any outages, also of members that are healthy or do not exist.
pub(crate) fn healing() -> impl Strategy<Value = Healing> {
    let time = || option::weighted(0.3, ago(3_000));
    let outage = (ago(3_000), time(), time(), prop::bool::weighted(0.2)).prop_map(
        |(since, running_since, moving_since, is_replicated)| Outage {
            since,
            restarted_at: moving_since,
            running_since,
            moving_since,
            is_replicated,
        },
    );
    let numbers = |most| btree_set(0..9u32, 0..=most);
    let outages = btree_map(0..9u32, outage, 0..8);
    let held = btree_map(
        0..9u32,
        prop_oneof![ago(600).prop_map(InTheWay::Pod), Just(InTheWay::Volume)],
        0..6,
    );
    (outages, numbers(3), numbers(1), held, option::of(0..9u32), any::<bool>()).prop_map(
        |(
            outages,
            failed_joins,
            foreign_data,
            in_the_way,
            volume_given_up,
            moves_by_replacement,
        )| Healing {
            without_node: [].into(),
            outages,
            failed_joins,
            foreign_data,
            in_the_way,
            volume_given_up,
            moves_by_replacement,
        },
    )
}

/// Up to this many seconds before the decision, or a little after it.
fn ago(seconds: i64) -> impl Strategy<Value = Timestamp> {
    (-seconds..30).prop_map(|offset| Timestamp::from_second(NOW + offset).unwrap())
}

/// A cluster whose last voter is down, with a pod that was made to succeed it. Another voter may be down too.
pub(crate) fn with_successor() -> BoxedStrategy<Input> {
    let successor = (any::<bool>(), ago(150), 0..6usize);
    let flags = (prop::bool::weighted(0.7), prop::bool::weighted(0.2));
    (2..=5u32, pod_state(), successor, flags)
        .prop_map(|(size, state, (is_gated, since, kept_apart_from), (on_volumes, both_down))| {
            let mut input = healthy_cluster(size);
            let (observed, last) = (&mut input.observed, size - 1);
            if let Membership::Known(members) = &mut observed.membership {
                let down = members.members.iter_mut().rev().take(1 + usize::from(both_down));
                down.for_each(|member| member.healthy = false);
            }
            observed.pods.get_mut(&last).unwrap().state = state;
            if on_volumes {
                let holds = observed.record.cluster_id;
                let volume =
                    MemberVolume { terminating: false, holds, node_away: None, is_closed: false };
                observed.volumes = (0..size).map(|number| (number, volume.clone())).collect();
            }
            let why = "no node is free".to_owned();
            let pod = MemberPod {
                role: PodRole::Joiner((0..last).chain([size]).collect()),
                marked: false,
                state: if is_gated { PodState::Gated } else { PodState::Pending(why.clone()) },
                ..observed.pods[&0].clone()
            };
            observed.pods.insert(size, pod);
            observed.revisions = (0..=size).map(|number| (number, revision())).collect();
            observed.revisions.get_mut(&size).unwrap().unschedulable =
                (!is_gated).then_some(Unschedulable { why, since, kept_apart_from });
            input
        })
        .boxed()
}

fn revision() -> MemberRevision {
    let version = "3.6.16".parse().unwrap();
    MemberRevision {
        image: Image { reference: "r.test/etcd:v3.6.16".into(), version },
        reports: None,
        storage_version: None,
        lag: None,
        change: None,
        pull: None,
        template: None,
        must_recreate: false,
        unschedulable: None,
        failure: None,
    }
}

impl Input {
    /// Whether this member does not answer, and has had all the time that it gets beside a quorum.
    pub(crate) fn is_overdue(&self, number: u32) -> bool {
        let mut members = self.members().into_iter().flat_map(|members| &members.members);
        let is_down = members.any(|it: &Member| it.number == Some(number) && !it.healthy);
        let Some(outage) = self.healing.outages.get(&number) else { return false };
        let (since, start) = (outage.since, outage.running_since.unwrap_or(outage.since));
        let may_replay = self.now.duration_since(start) < SignedDuration::from_mins(15);
        let pod = self.observed.pods.get(&number);
        let running = pod.filter(|pod| matches!(pod.state, PodState::Running { .. }));
        is_down
            && self.now.duration_since(since) >= self.desired.replace_after
            && !running.is_some_and(|pod| may_replay && pod.node.works() || outage.is_replicated)
    }
}

fn a_voter_whose_data_may_be_sound_keeps_its_volume_until_its_successor_has_started(
    input: &Planned,
) -> TestCaseResult {
    let Some(Step::RemoveMember { id, number }) = input.step() else { return Ok(()) };
    let leaving = input.member(id).expect("a member is removed");
    let volume = input.observed.volumes.get(&number);
    let has_volume =
        volume.is_some_and(|it| !it.terminating && it.node_away != Some(NodeState::Gone));
    let may_be_sound = input.pod_of(leaving).is_none_or(|pod| {
        !matches!(pod.state, PodState::DataLost | PodState::RestoreRefused(_) | PodState::Corrupt)
    });
    let is_needed = !leaving.learner && input.numbers().len() <= input.desired.size;
    let has_no_alarm = input.observed.space.alarms.is_empty();
    if has_volume
        && may_be_sound
        && has_no_alarm
        && is_needed
        && leaving.started
        && !leaving.healthy
    {
        prop_assert!(input.is_overdue(number));
        let mut new = input.observed.pods.iter().filter(|(it, _)| !input.numbers().contains(it));
        let can_run = new.any(|(_, pod)| pod.state == PodState::Gated && !pod.terminating);
        prop_assert!(can_run || input.healing.volume_given_up == Some(number));
        prop_assert!(!input.observed.space.is_disputed);
    }
    Ok(())
}

/// Rule 3.
fn a_pod_on_foreign_data_is_not_deleted_beside_a_quorum(input: &Planned) -> TestCaseResult {
    if let Some(Step::DeletePod { number }) = input.step()
        && input.may_hold_data()
        && input.observed.record.restore.is_none()
    {
        prop_assert!(!input.healing.foreign_data.contains(&number));
    }
    Ok(())
}
