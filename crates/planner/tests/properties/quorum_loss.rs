//! Clusters that lost members for good, and restores that are under way, with an archive.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use planner::{
    Archive, BackupRef, DataPosition, Member, Members, Membership, NodeState, OrderState, PodRole,
    PodState, QuorumLossPolicy, ReadBack, Restore, RestoreCause, RestoreSource, RestoreStage,
    UnusableBackup,
};
use proptest::collection::{btree_set, vec};
use proptest::option;
use proptest::prelude::*;

use crate::arbitrary::{self, NOW, data_position, node, pod_state, time};
use crate::input::Input;
use crate::plausible::healthy_cluster;

/// A backup. There are few ids, so that some occur twice.
pub(crate) fn backup() -> impl Strategy<Value = BackupRef> {
    let applied = option::of(0..3u64);
    (0..4u32, (1..6i64, applied), option::weighted(0.8, 100..102u64), 0..900i64).prop_map(
        |(id, (revision, applied), cluster_id, ago)| BackupRef {
            id: format!("b-{id}"),
            manifest_digest: format!("sha256:{id}{revision}"),
            location: "s3://backups".into(),
            revision,
            applied,
            cluster_id,
            finished: Timestamp::from_second(NOW - ago).unwrap(),
        },
    )
}

fn unusable() -> impl Strategy<Value = UnusableBackup> {
    (backup(), prop::bool::weighted(0.2)).prop_map(|(backup, is_unread)| UnusableBackup {
        id: backup.id.replace("b-", "f-"),
        revision: backup.revision,
        finished: backup.finished,
        why: "page 7 is damaged".into(),
        is_unread,
    })
}

fn order() -> impl Strategy<Value = OrderState> {
    prop_oneof![
        2 => Just(OrderState::None),
        1 => option::of(Just("the store is full".into())).prop_map(|why| OrderState::Pending { why }),
        1 => Just(OrderState::Uploading),
        3 => backup().prop_map(OrderState::Stored),
        1 => time().prop_map(|at| OrderState::Failed { why: "no space".into(), at }),
    ]
}

/// What the sidecar reports.
pub(crate) fn archive() -> impl Strategy<Value = Archive> {
    prop_oneof![
        1 => Just(Archive::NoPolicy),
        1 => Just(Archive::Unknown("connection refused".into())),
        5 => (vec(backup(), 0..4), vec(unusable(), 0..2), order())
            .prop_map(|(backups, unusable, order)| Archive::Known { backups, unusable, order }),
    ]
}

pub(crate) fn source() -> impl Strategy<Value = RestoreSource> {
    prop_oneof![
        Just(RestoreSource::None),
        Just(RestoreSource::Before("b-0".into())),
        any::<bool>().prop_map(RestoreSource::ToFreeze),
        Just(RestoreSource::Unresolved("the sidecar starts".into())),
        Just(RestoreSource::Missing("no such backup".into())),
        backup().prop_map(|backup| RestoreSource::Found { backup }),
    ]
}

pub(crate) fn restore() -> impl Strategy<Value = Restore> {
    let cause = prop_oneof![1 => Just(RestoreCause::Manual), 4 => (1..3u32).prop_map(RestoreCause::Recovery)];
    let stage = prop_oneof![
        2 => (0..5u32, 0..2u32).prop_map(|(survivor, order)| RestoreStage::Saving { survivor, order }),
        3 => (backup(), option::of(backup()))
            .prop_map(|(backup, saved)| RestoreStage::Restoring { backup, saved }),
    ];
    (cause, 3..8u32, stage, btree_set((0..4u32).prop_map(|id| format!("b-{id}")), 0..2))
        .prop_map(|(cause, first, stage, refused)| Restore { cause, first, stage, refused })
}

/// What happened to a member.
#[derive(Clone, Debug)]
enum MemberLoss {
    PodGone(NodeState),
    /// The pod is gone, and its etcd still answers.
    StillRunning(NodeState),
    Leaderless(DataPosition),
    Pod(PodState),
    Node(NodeState),
    Terminating(DataPosition),
}

fn member_loss() -> impl Strategy<Value = MemberLoss> {
    prop_oneof![
        6 => Just(MemberLoss::PodGone(NodeState::Ready)),
        1 => node().prop_map(MemberLoss::PodGone),
        1 => node().prop_map(MemberLoss::StillRunning),
        5 => data_position().prop_map(MemberLoss::Leaderless),
        1 => pod_state().prop_map(MemberLoss::Pod),
        1 => node().prop_map(MemberLoss::Node),
        1 => data_position().prop_map(MemberLoss::Terminating),
    ]
}

/// A recovery, or a cluster that needs one. In some, the newest backup was read back, and the question was answered.
pub(crate) fn quorum_lost() -> BoxedStrategy<Input> {
    let read = (0..3i64, prop::bool::weighted(0.8), btree_set(0..5u32, 0..5), any::<bool>());
    (before_reading(), option::weighted(0.4, read))
        .prop_map(|(mut input, read)| {
            let newest = input.observed.archive.backups().iter().max_by_key(|it| it.revision);
            let Some((newest, (logged, is_comparable, has_users_of, answers))) = newest.zip(read)
            else {
                return input;
            };
            let (backup, revision) = (newest.id.clone(), newest.revision + logged);
            input.read_back = Some(ReadBack { backup, revision, is_comparable, has_users_of });
            if let Some(asked) = input.plan().question.filter(|_| answers) {
                input.desired.approved = Some(asked.approval);
            }
            input
        })
        .boxed()
}

fn before_reading() -> BoxedStrategy<Input> {
    let unmanaged = option::weighted(0.2, (arbitrary::unmanaged(), any::<bool>()));
    let approval = (prop::bool::weighted(0.3), any::<bool>(), unmanaged);
    let seed = option::weighted(0.6, (pod_state(), any::<bool>(), answer(), any::<bool>()));
    let losses = vec(member_loss(), 1..=5);
    (
        losses,
        archive(),
        option::weighted(0.7, restore()),
        approval,
        seed,
        option::weighted(0.6, listed_as()),
    )
        .prop_map(
            |(losses, archive, restore, (is_manual, is_approved, unmanaged), seed, listed)| {
                let size = u32::try_from(losses.len()).unwrap();
                let mut input = healthy_cluster(size);
                input.observed.membership = Membership::Unknown;
                input.observed.archive = archive;
                for (number, member_loss) in (0..).zip(losses) {
                    apply_loss(&mut input, number, member_loss);
                }
                input.observed.record.recoveries = 2;
                input.observed.record.restore =
                    restore.map(|restore| Restore { first: size + 2, ..restore });
                if is_manual {
                    input.desired.quorum_loss = QuorumLossPolicy::Manual;
                }
                // Without an approval of this loss there is one of an earlier loss.
                let approval = planner::approval(&input.desired, &input.observed);
                input.desired.approved =
                    approval.filter(|_| is_approved).or(Some("orders-0099".into()));
                if let Some((unmanaged, are_lost)) = unmanaged {
                    add_unmanaged(&mut input, unmanaged, are_lost);
                }
                if let Some(listed) = listed {
                    list_saved_backup(&mut input, listed);
                    choose_survivor(&mut input);
                }
                if let Some((state, is_marked, answers, from_it)) = seed {
                    add_seed(&mut input, size + 2, state, is_marked, answers, from_it);
                }
                input
            },
        )
        .boxed()
}

fn apply_loss(input: &mut Input, number: u32, member_loss: MemberLoss) {
    let observed = &mut input.observed;
    let pod = observed.pods.get_mut(&number).unwrap();
    match member_loss {
        MemberLoss::PodGone(node) => {
            observed.pods.remove(&number);
            observed.record.members.get_mut(&number).unwrap().node = node;
        }
        MemberLoss::StillRunning(node) => {
            apply_loss(input, number, MemberLoss::PodGone(node));
            input.observed.still_running.insert(number);
        }
        MemberLoss::Leaderless(data_position) => {
            observed.leaderless.insert(number, data_position);
        }
        MemberLoss::Terminating(data_position) => {
            pod.terminating = true;
            observed.leaderless.insert(number, data_position);
        }
        MemberLoss::Pod(state) => pod.state = state,
        MemberLoss::Node(node) => pod.node = node,
    }
}

/// Adds unmanaged members, which a person may have declared lost.
fn add_unmanaged(input: &mut Input, unmanaged: BTreeMap<u64, bool>, are_lost: bool) {
    let names = unmanaged.keys().map(|id| format!("foreign-{id:x}"));
    let declared: Vec<String> = input.desired.approved.take().into_iter().chain(names).collect();
    let own = declared.first().cloned();
    input.desired.approved = if are_lost { Some(declared.join(",")) } else { own };
    input.observed.record.unmanaged = unmanaged;
}

/// Makes a member that is left the survivor of the recovery.
fn choose_survivor(input: &mut Input) {
    let observed = &mut input.observed;
    let Some((&left, _)) = observed.leaderless.first_key_value() else { return };
    if let Some(Restore { stage: RestoreStage::Saving { survivor, .. }, .. }) =
        &mut observed.record.restore
    {
        *survivor = left;
    }
}

/// How the archive lists the recorded backup of the survivor: as it is, or with one field changed.
#[derive(Clone, Copy, Debug)]
enum ListedAs {
    Recorded,
    Applied(Option<u64>),
    OtherDigest,
    OtherLocation,
    OtherRevision,
}

fn listed_as() -> impl Strategy<Value = ListedAs> {
    prop_oneof![
        6 => Just(ListedAs::Recorded),
        6 => option::of(0..3u64).prop_map(ListedAs::Applied),
        1 => Just(ListedAs::OtherDigest),
        1 => Just(ListedAs::OtherLocation),
        1 => Just(ListedAs::OtherRevision),
    ]
}

/// Adds the backup of the survivor to the archive, or one that is nearly equal.
fn list_saved_backup(input: &mut Input, listed: ListedAs) {
    let stage = input.observed.record.restore.as_ref().map(|restore| restore.stage.clone());
    let Some(RestoreStage::Restoring { saved: Some(saved), .. }) = stage else { return };
    if let Archive::Known { backups, .. } = &mut input.observed.archive {
        backups.push(match listed {
            ListedAs::Recorded => saved,
            ListedAs::Applied(applied) => BackupRef { applied, ..saved },
            ListedAs::OtherDigest => BackupRef { manifest_digest: "sha256:other".into(), ..saved },
            ListedAs::OtherLocation => BackupRef { location: "s3://other".into(), ..saved },
            ListedAs::OtherRevision => BackupRef { revision: saved.revision + 1, ..saved },
        });
    }
}

/// What a first member answers.
#[derive(Clone, Copy, Debug)]
struct Answer {
    /// A new etcd cluster, or the one that was lost.
    cluster_id: u64,
    /// An old member is in the membership.
    has_old_member: bool,
}

fn answer() -> impl Strategy<Value = Option<Answer>> {
    let cluster_id = prop_oneof![4 => Just(200), 1 => Just(100)];
    let answer = (cluster_id, prop::bool::weighted(0.2));
    option::of(
        answer.prop_map(|(cluster_id, has_old_member)| Answer { cluster_id, has_old_member }),
    )
}

fn add_seed(
    input: &mut Input,
    number: u32,
    state: PodState,
    is_marked: bool,
    answer: Option<Answer>,
    from_it: bool,
) {
    let observed = &mut input.observed;
    let chosen = observed.record.restore.as_ref().map(|restore| restore.stage.clone());
    let Some(RestoreStage::Restoring { backup, .. }) = chosen else { return };
    let mut pod = healthy_cluster(1).observed.pods.remove(&0).unwrap();
    pod.role = if from_it { PodRole::Restored(backup.id) } else { PodRole::Restored("b-9".into()) };
    (pod.state, pod.marked) = (state, is_marked);
    observed.pods.insert(number, pod);
    if let Some(Answer { cluster_id, has_old_member }) = answer {
        let alone =
            Member { id: 7, number: Some(number), started: true, learner: false, healthy: true };
        let old = Member { id: 8, number: Some(0), ..alone.clone() };
        observed.membership = Membership::Known(Members {
            cluster_id,
            leader: Some(7),
            learner_limit: 1,
            members: has_old_member.then_some(old).into_iter().chain([alone]).collect(),
        });
    }
}

/// The unmanaged members that may hold data: those that no person has declared lost.
pub(crate) fn unmanaged(input: &Input) -> Vec<(u64, bool)> {
    let declared = input.desired.approved.clone().unwrap_or_default();
    let is_lost =
        |id: u64| declared.split(',').any(|name| name.trim() == format!("foreign-{id:x}"));
    let all = input.observed.record.unmanaged.iter().map(|(&id, &is_voter)| (id, is_voter));
    all.filter(|(id, _)| !is_lost(*id)).collect()
}

/// The recorded members that are lost, as `docs/runbook.md` defines it: without a pod and without anything that could
/// run it, or with a pod without data.
pub(crate) fn gone(input: &Input) -> BTreeSet<u32> {
    let record = &input.observed.record;
    let is_gone = |number: &u32| {
        if let Some(pod) = input.observed.pods.get(number) {
            let is_lost = matches!(pod.state, PodState::DataLost | PodState::RestoreRefused(_));
            return is_lost || pod.node == NodeState::Gone;
        }
        let may_run = matches!(record.members[number].node, NodeState::Away(_));
        !may_run && !input.observed.still_running.contains(number)
    };
    let has_volume = |number: &u32| input.observed.volumes.contains_key(number);
    record.members.keys().copied().filter(|it| !has_volume(it) && is_gone(it)).collect()
}
