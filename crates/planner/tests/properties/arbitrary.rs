//! Any input, contradictions included: every part is drawn independently.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use planner::names::ClusterName;
use planner::{
    AutoCompaction, DataPosition, DatabaseState, Desired, Member, MemberPod, MemberVolume, Members,
    Membership, NodeState, Observed, OldMembers, PodRole, PodState, QuorumLossPolicy, Record,
    RecordedMember,
};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;

use crate::adoption::adopted;
use crate::deadline::{healing, with_successor};
use crate::input::Input;
use crate::maintenance::full;
use crate::plausible::plausible;
use crate::quorum_loss::{archive, quorum_lost, restore, source};
use crate::rollout::in_rollout;

/// The time of most decisions.
pub(crate) const NOW: i64 = 1_795_000_000;

/// Any input. Most are plausible clusters with something wrong.
pub(crate) fn input() -> BoxedStrategy<Input> {
    let clusters = prop_oneof![
        4 => plausible(),
        4 => contradictory(),
        4 => quorum_lost(),
        4 => in_rollout(),
        3 => full(),
        2 => on_volumes(),
        2 => with_successor(),
        1 => adopted(),
    ];
    (clusters, healing())
        .prop_map(|(input, healing)| Input(planner::Input { healing, ..input.0 }))
        .boxed()
}

/// A cluster whose members have volumes, with something wrong and some volumes gone.
fn on_volumes() -> BoxedStrategy<Input> {
    let parts = (btree_set(number(), 0..3), btree_set(number(), 0..3), volumes());
    (prop_oneof![plausible(), quorum_lost()], parts)
        .prop_map(|(mut input, (gone, failed, others))| {
            let observed = &mut input.observed;
            let ended = Timestamp::from_second(NOW - 900).unwrap();
            for (_, pod) in observed.pods.iter_mut().filter(|(number, _)| failed.contains(number)) {
                pod.state = PodState::Failed(ended);
            }
            if let Membership::Known(members) = &mut observed.membership {
                let of_failed =
                    |it: &Member| it.number.is_some_and(|number| failed.contains(&number));
                members
                    .members
                    .iter_mut()
                    .filter(|it| of_failed(it))
                    .for_each(|it| it.healthy = false);
            }
            let numbers = observed.record.members.keys().chain(observed.pods.keys());
            let numbers: BTreeSet<u32> = numbers.copied().filter(|it| !gone.contains(it)).collect();
            observed.volumes = others;
            for number in numbers {
                let holds = observed.record.cluster_id;
                let volume =
                    MemberVolume { terminating: false, holds, node_away: None, is_closed: false };
                observed.volumes.entry(number).or_insert(volume);
            }
            input
        })
        .boxed()
}

/// An input whose parts are drawn independently.
pub(crate) fn contradictory() -> BoxedStrategy<Input> {
    let leaderless = btree_map(number(), data_position(), 0..4);
    let rest = (membership(), leaderless, archive(), source(), other_signs(), volumes());
    (desired(), record(), btree_map(number(), pod(), 0..6), rest)
        .prop_map(
            |(
                desired,
                record,
                pods,
                (membership, leaderless, archive, source, (still_running, has_traces), volumes),
            )| {
                Input(planner::Input {
                    desired,
                    observed: Observed {
                        pod_refusal: None,
                        pull_refusal: None,
                        record,
                        pods,
                        volumes,
                        membership,
                        leaderless,
                        still_running,
                        has_traces,
                        archive,
                        revisions: BTreeMap::new(),
                        space: DatabaseState::default(),
                    },
                    source,
                    now: Timestamp::from_second(NOW).unwrap(),
                    ..planner::Input::default()
                })
            },
        )
        .boxed()
}

/// The volumes of members; none in most cases.
pub(crate) fn volumes() -> impl Strategy<Value = BTreeMap<u32, MemberVolume>> {
    let holds = option::weighted(0.7, 100..102u64);
    let nodes = prop_oneof![time().prop_map(NodeState::Away), Just(NodeState::Gone)];
    let volume = (prop::bool::weighted(0.2), holds, option::of(nodes)).prop_map(
        |(terminating, holds, node_away)| MemberVolume {
            terminating,
            holds,
            node_away,
            is_closed: false,
        },
    );
    prop_oneof![4 => Just(BTreeMap::new()), 1 => btree_map(number(), volume, 0..5)]
}

pub(crate) fn desired() -> impl Strategy<Value = Desired> {
    let flags = (prop::bool::weighted(0.05), prop::bool::weighted(0.1), any::<bool>(), adopts());
    (1..=7usize, flags, 0..900i64).prop_map(|(size, flags, seconds)| {
        let (paused, from_backup, is_manual, adopts) = flags;
        Desired {
            cluster: ClusterName { namespace: "prod".into(), name: "orders".into() },
            size,
            paused,
            hibernated: false,
            replace_after: SignedDuration::from_secs(seconds),
            from_backup,
            adopts,
            quorum_loss: if is_manual {
                QuorumLossPolicy::Manual
            } else {
                QuorumLossPolicy::Automatic
            },
            approved: None,
            image: None,
            auto_compaction: AutoCompaction::Off,
            template: String::new(),
            client_secret: None,
        }
    })
}

fn adopts() -> impl Strategy<Value = Option<OldMembers>> {
    prop_oneof![
        8 => Just(None),
        1 => Just(Some(OldMembers::Stay)),
        1 => Just(Some(OldMembers::Leave)),
    ]
}

/// The position of a member's data.
pub(crate) fn data_position() -> impl Strategy<Value = DataPosition> {
    (1..6i64, 0..3u64).prop_map(|(revision, applied)| DataPosition { revision, applied })
}

/// The members that answer without a pod, and whether there are objects of a cluster that has served.
fn other_signs() -> impl Strategy<Value = (BTreeSet<u32>, bool)> {
    (btree_set(number(), 0..2), prop::bool::weighted(0.1))
}

fn number() -> impl Strategy<Value = u32> {
    0..8u32
}

/// From well before the decision to a little after it, since clocks differ.
pub(crate) fn time() -> impl Strategy<Value = Timestamp> {
    (-1_000..30i64).prop_map(|offset| Timestamp::from_second(NOW + offset).unwrap())
}

pub(crate) fn node() -> impl Strategy<Value = NodeState> {
    prop_oneof![
        4 => Just(NodeState::Ready),
        1 => Just(NodeState::Gone),
        1 => Just(NodeState::Unknown),
        2 => time().prop_map(NodeState::Away),
    ]
}

pub(crate) fn pod_state() -> impl Strategy<Value = PodState> {
    prop_oneof![
        Just(PodState::Pending("pulling".into())),
        Just(PodState::Gated),
        Just(PodState::Outdated),
        Just(PodState::DataLost),
        Just(PodState::Unlabelled),
        Just(PodState::Corrupt),
        any::<bool>().prop_map(|ready| PodState::AuthRequired { ready }),
        Just(PodState::RestoreRefused("page 7 is damaged".into())),
        (any::<bool>(), 0..3u32, time()).prop_map(|(ready, restarts, since)| PodState::Running {
            ready,
            restarts,
            since
        }),
        time().prop_map(PodState::CrashLooping),
        time().prop_map(PodState::Failed),
    ]
}

fn role() -> impl Strategy<Value = PodRole> {
    prop_oneof![
        4 => Just(PodRole::Seed),
        1 => (0..4u32).prop_map(|id| PodRole::Restored(format!("b-{id}"))),
        5 => btree_set(number(), 0..6).prop_map(PodRole::Joiner),
    ]
}

fn pod() -> impl Strategy<Value = MemberPod> {
    let ends = (prop::bool::weighted(0.2), prop::bool::weighted(0.2));
    let flags = (ends, any::<bool>(), any::<bool>());
    (role(), flags, node(), pod_state()).prop_map(|(role, flags, node, state)| {
        let ((terminating, shutting_down), marked, published) = flags;
        MemberPod { role, terminating, shutting_down, marked, published, node, state }
    })
}

fn record() -> impl Strategy<Value = Record> {
    let seen = (any::<bool>(), node()).prop_map(|(voter, node)| RecordedMember { voter, node });
    let id = option::of(100..102u64);
    let under_way = option::weighted(0.2, restore());
    let known = (btree_map(number(), seen, 0..5), unmanaged());
    let numbers = (0..10u32, 0..8usize);
    (numbers, any::<bool>(), id, known, under_way).prop_map(
        |((next_number, reached_size), served, cluster_id, (members, unmanaged), restore)| Record {
            next_number,
            served,
            cluster_id,
            reached_size,
            members,
            unmanaged,
            old_members: BTreeMap::new(),
            recoveries: 2,
            restore,
            hibernation: None,
            version: None,
            rollout: None,
            last_good_template: None,
            failed_template: None,
        },
    )
}

/// The IDs of unmanaged members, and whether each votes.
pub(crate) fn unmanaged() -> impl Strategy<Value = BTreeMap<u64, bool>> {
    btree_map(0xf0..0xf3u64, prop::bool::weighted(0.8), 0..2)
}

fn membership() -> impl Strategy<Value = Membership> {
    prop_oneof![1 => Just(Membership::Unknown), 3 => members().prop_map(Membership::Known)]
}

fn members() -> impl Strategy<Value = Members> {
    let member = (prop::bool::weighted(0.1), any::<[bool; 4]>());
    let leader = option::weighted(0.9, 0..8u64);
    (100..102u64, leader, 1..=4usize, vec((number(), member), 0..7)).prop_map(
        |(cluster_id, leader, learner_limit, drawn)| {
            let drawn: BTreeMap<u32, _> = drawn.into_iter().collect();
            let members = drawn.into_iter().map(|(number, (is_unmanaged, flags))| {
                let [started, learner, healthy, also_started] = flags;
                let started = started || also_started;
                let managed_number = (!is_unmanaged).then_some(number);
                let id = u64::from(number);
                Member { id, number: managed_number, started, learner, healthy }
            });
            Members { cluster_id, leader, learner_limit, members: members.collect() }
        },
    )
}
