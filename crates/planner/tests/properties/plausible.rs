//! A plausible cluster: members with their pods, a record that agrees, pods that wait, and up to three faults.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use planner::names::ClusterName;
use planner::{
    AutoCompaction, BackupRef, Desired, Member, MemberPod, Members, Membership, NodeState,
    Observed, PodRole, PodState, QuorumLossPolicy, Record, RecordedMember,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use crate::arbitrary::{NOW, desired, node, pod_state};
use crate::input::Input;

/// A fault of one member or of a pod that waits.
#[derive(Clone, Debug)]
enum Fault {
    Down,
    Terminating,
    ShuttingDown,
    PodGone,
    Unstarted,
    Unmarked,
    Unpublished,
    Node(NodeState),
    Pod(PodState),
}

fn fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        Just(Fault::Down),
        Just(Fault::Terminating),
        Just(Fault::ShuttingDown),
        Just(Fault::PodGone),
        Just(Fault::Unstarted),
        Just(Fault::Unmarked),
        Just(Fault::Unpublished),
        node().prop_map(Fault::Node),
        pod_state().prop_map(Fault::Pod),
    ]
}

pub(crate) fn plausible() -> BoxedStrategy<Input> {
    let counts = (1..=7u32, 0..=2u32, 0..=2u32, prop::bool::weighted(0.1));
    let faults = vec((0..9u32, fault()), 0..=3);
    let moves = option::weighted(0.1, 0..4u32);
    (desired(), counts, 0..9u64, (1..=4usize, moves), faults)
        .prop_map(|(desired, counts, leader, (learner_limit, moves), faults)| {
            let (voters, learners, waiting, has_unmanaged) = counts;
            let mut members = members(voters, learners, leader % u64::from(voters));
            members.learner_limit = learner_limit;
            if has_unmanaged {
                members.members.push(Member { id: 99, number: None, ..member(0, voters) });
            }
            let observed = observed(members, voters, waiting);
            let mut input = Input::new(desired, observed, now());
            input.sharing.moves = moves;
            for (number, fault) in faults {
                apply_fault(&mut input.observed, number % (voters + learners + waiting), fault);
            }
            input
        })
        .boxed()
}

/// A cluster of this size without any fault.
pub(crate) fn healthy_cluster(size: u32) -> Input {
    let cluster = ClusterName { namespace: "prod".into(), name: "orders".into() };
    let replace_after = SignedDuration::from_mins(5);
    let desired = Desired {
        cluster,
        size: size as usize,
        paused: false,
        hibernated: false,
        replace_after,
        from_backup: false,
        adopts: None,
        quorum_loss: QuorumLossPolicy::Automatic,
        approved: None,
        image: None,
        auto_compaction: AutoCompaction::Off,
        template: String::new(),
        client_secret: None,
    };
    let observed = observed(members(size, 0, 0), size, 0);
    Input::new(desired, observed, now())
}

fn now() -> Timestamp {
    Timestamp::from_second(NOW).unwrap()
}

fn member(number: u32, voters: u32) -> Member {
    let (id, learner) = (u64::from(number), number >= voters);
    Member { id, number: Some(number), started: true, learner, healthy: true }
}

fn members(voters: u32, learners: u32, leader: u64) -> Members {
    let members = (0..voters + learners).map(|number| member(number, voters)).collect();
    Members { cluster_id: 100, leader: Some(leader), learner_limit: 1, members }
}

fn observed(members: Members, voters: u32, waiting: u32) -> Observed {
    let count = u32::try_from(members.numbers().len()).unwrap();
    let pods = (0..count + waiting).map(|number| (number, pod(number, count))).collect();
    Observed {
        record: record(count, voters),
        pods,
        membership: Membership::Known(members),
        ..Observed::default()
    }
}

fn pod(number: u32, members: u32) -> MemberPod {
    let joined = number < members;
    let since = Timestamp::from_second(NOW - 5_000).unwrap();
    let running = PodState::Running { ready: true, restarts: 0, since };
    MemberPod {
        role: if number == 0 { PodRole::Seed } else { PodRole::Joiner((0..=number).collect()) },
        terminating: false,
        shutting_down: false,
        marked: joined,
        published: true,
        node: NodeState::Ready,
        state: if joined { running } else { PodState::Gated },
    }
}

fn record(count: u32, voters: u32) -> Record {
    let seen = |number| (number, RecordedMember { voter: number < voters, node: NodeState::Ready });
    Record {
        next_number: count + 2,
        served: true,
        cluster_id: Some(100),
        reached_size: voters as usize,
        members: (0..count).map(seen).collect::<BTreeMap<_, _>>(),
        ..Record::default()
    }
}

fn apply_fault(observed: &mut Observed, number: u32, fault: Fault) {
    if let Membership::Known(members) = &mut observed.membership {
        let member = members.members.iter_mut().find(|member| member.number == Some(number));
        if let Some(member) = member {
            apply_to_member(member, &fault);
        }
    }
    if matches!(fault, Fault::PodGone) {
        observed.pods.remove(&number);
    }
    let Some(pod) = observed.pods.get_mut(&number) else { return };
    match fault {
        Fault::Terminating => pod.terminating = true,
        Fault::ShuttingDown => pod.shutting_down = true,
        Fault::Unmarked => pod.marked = false,
        Fault::Unpublished => pod.published = false,
        Fault::Node(node) => pod.node = node,
        Fault::Pod(state) => pod.state = state,
        Fault::Down | Fault::PodGone | Fault::Unstarted => {}
    }
}

fn apply_to_member(member: &mut Member, fault: &Fault) {
    match fault {
        Fault::Unstarted => member.started = false,
        Fault::Down | Fault::PodGone => member.healthy = false,
        Fault::Pod(state) => member.healthy &= matches!(state, PodState::Running { .. }),
        Fault::Terminating
        | Fault::ShuttingDown
        | Fault::Unmarked
        | Fault::Unpublished
        | Fault::Node(_) => {}
    }
}

/// A backup of the cluster with this revision.
pub(crate) fn backup(revision: i64) -> BackupRef {
    BackupRef {
        id: format!("b-{revision}"),
        manifest_digest: "ab".into(),
        location: "s3://backups".into(),
        revision,
        applied: None,
        cluster_id: Some(100),
        finished: now(),
    }
}
