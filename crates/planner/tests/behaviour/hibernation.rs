//! Clusters that hibernate: what is stored before members end, and how they return from every point.

use jiff::SignedDuration;
use planner::{
    Archive, BackupRef, Hibernation, MemberVolume, NodeState, OrderState, Phase, PodData, PodState,
    RecordChange, RestoreStage, Step,
};

use crate::archive::backup;
use crate::builder::{CLUSTER_ID, Cluster, FIRST, ago, cluster, now, unserved};

pub(crate) const ALL: [u32; 3] = [FIRST, FIRST + 1, FIRST + 2];
/// The revision of the cluster.
const REVISION: i64 = 950;

impl Cluster {
    pub(crate) fn hibernated(mut self, hibernated: bool) -> Self {
        self.desired.hibernated = hibernated;
        self
    }

    pub(crate) fn with_volumes(mut self) -> Self {
        for number in ALL {
            let holds = Some(CLUSTER_ID);
            let volume =
                MemberVolume { terminating: false, holds, node_away: None, is_closed: false };
            self.observed.volumes.insert(number, volume);
        }
        self
    }

    pub(crate) fn frozen(mut self, members: &[u32]) -> Self {
        self.observed.space.frozen = members.iter().copied().collect();
        self
    }

    pub(crate) fn ordered(mut self, order: OrderState) -> Self {
        let backups = match &order {
            OrderState::Stored(backup) => vec![backup.clone()],
            _ => Vec::new(),
        };
        self.observed.archive = Archive::Known { backups, unusable: Vec::new(), order };
        self
    }

    pub(crate) fn recorded(self, ending: bool, backup: Option<BackupRef>) -> Self {
        let hibernation =
            Hibernation { began: now(), order: 0, ending, backup, auth_revision: None };
        self.edit_record(|record| record.hibernation = Some(hibernation))
    }

    pub(crate) fn ended(self, numbers: &[u32]) -> Self {
        numbers.iter().fold(self, |cluster, number| cluster.without_pod(*number))
    }
}

/// Three members without volumes, with a backup policy.
pub(crate) fn in_pods() -> Cluster {
    let mut cluster = cluster(3).ordered(OrderState::None).hibernated(true);
    cluster.observed.space.revision = REVISION;
    cluster.observed.space.auth_revision = Some(1);
    cluster
}

pub(crate) fn last() -> BackupRef {
    backup("b-last", REVISION, 0)
}

/// The same, whose last backup is stored and whose members end.
pub(crate) fn ending() -> Cluster {
    in_pods().frozen(&ALL).recorded(true, Some(last())).stored(last())
}

fn recorded_by(step: Option<Step>) -> Option<Hibernation> {
    let recorded = match step {
        Some(Step::SaveRecord(RecordChange::Hibernation(hibernation))) => Some(hibernation),
        _ => None,
    };
    recorded.expect("a record of the hibernation")
}

#[test]
fn without_volumes_and_without_a_backup_policy_no_member_ends() {
    let cluster = cluster(3).hibernated(true);
    assert!(cluster.waits().contains("set spec.backup"), "{}", cluster.waits());
    assert_eq!(cluster.phase(), Phase::Running);
}

#[test]
fn without_volumes_etcd_is_frozen_before_the_backup_and_members_end_after_it() {
    let begun = recorded_by(in_pods().step()).unwrap();
    assert!(!begun.ending);
    let saving = in_pods().recorded(false, None);
    for some in [&[][..], &ALL[..2]] {
        assert_eq!(saving.clone().frozen(some).step(), Some(Step::SetFrozen(true)));
    }
    let frozen = saving.frozen(&ALL);
    assert!(matches!(frozen.step(), Some(Step::OrderBackup { member: None, .. })));
    let stored = |revision| {
        let order = OrderState::Stored(backup("b-last", revision, 0));
        recorded_by(frozen.clone().ordered(order).step()).unwrap()
    };
    assert!(stored(REVISION).ending && stored(REVISION).backup == Some(last()));
    let lagged = stored(REVISION - 1);
    assert_eq!((lagged.ending, lagged.backup, lagged.order), (false, None, 1));
    assert_eq!(ending().step(), Some(Step::DeletePod { number: FIRST }));
}

#[test]
fn nothing_ends_while_a_write_or_the_backup_may_be_missing() {
    let written = ending().frozen(&[]);
    assert!(!recorded_by(written.step()).unwrap().ending, "a person has ended the freeze");
    let gone = ending().archive(Vec::new());
    assert!(!recorded_by(gone.step()).unwrap().ending);
    let mut silent = ending();
    silent.observed.archive = Archive::Unknown("it is away".into());
    assert!(silent.waits().contains("b-last"));
    assert_eq!(gone.ended(&ALL[..2]).no_quorum().step(), None);
}

#[test]
fn members_on_volumes_end_after_a_backup_or_without_one_and_return_on_their_volumes() {
    let durable = || in_pods().with_volumes();
    assert!(!recorded_by(durable().step()).unwrap().ending);
    let saving = durable().recorded(false, None);
    assert!(matches!(saving.step(), Some(Step::OrderBackup { .. })), "without a freeze");
    let stored = recorded_by(saving.clone().ordered(OrderState::Stored(last())).step()).unwrap();
    assert_eq!((stored.ending, stored.backup), (true, None));
    let failing = saving.ordered(OrderState::Pending { why: Some("the store is full".into()) });
    assert!(failing.waits().contains("the store is full"));
    let late = failing.edit_record(|record| {
        record.hibernation.as_mut().unwrap().began = ago(SignedDuration::from_mins(5));
    });
    assert!(recorded_by(late.step()).unwrap().ending);
    let without_policy = cluster(3).with_volumes().hibernated(true);
    assert!(recorded_by(without_policy.step()).unwrap().ending);

    let ending = durable().recorded(true, None);
    assert_eq!(ending.step(), Some(Step::RecreatePod { number: FIRST, image: None }));
    let asleep = ending.ended(&ALL).no_quorum();
    assert_eq!((asleep.step(), asleep.phase()), (None, Phase::Hibernated));
    let awake = asleep.hibernated(false);
    let returns = Step::CreatePod {
        number: FIRST,
        data: PodData::Volume { initial: ALL.into(), marked: true },
    };
    assert_eq!((awake.step(), awake.phase()), (Some(returns), Phase::Scaling));
}

#[test]
fn a_member_whose_volume_is_being_deleted_does_not_end() {
    let mut cluster = in_pods().with_volumes().recorded(true, None).ended(&ALL[1..]).no_quorum();
    cluster.observed.volumes.get_mut(&FIRST).unwrap().terminating = true;
    assert!(cluster.waits().contains("its volume is being deleted"));
}

#[test]
fn a_cluster_is_hibernated_only_once_every_member_has_ended() {
    let ended = ending().ended(&ALL).no_quorum();
    assert_eq!((ended.step(), ended.phase()), (None, Phase::Hibernated));
    let terminating = ending().ended(&ALL[1..]).no_quorum().terminating(FIRST);
    let away = ended.clone().edit_record(|record| {
        record.members.get_mut(&FIRST).unwrap().node = NodeState::Away(now());
    });
    let mut still_running = ended;
    still_running.observed.still_running.insert(FIRST);
    for cluster in [terminating, away, still_running] {
        assert!(cluster.waits().contains("to stop"));
        assert_eq!(cluster.phase(), Phase::Scaling);
    }
}

#[test]
fn while_a_quorum_stays_the_end_of_the_freeze_brings_the_cluster_back() {
    let ending = ending().ended(&ALL[..1]).hibernated(false);
    // The record comes first: nothing may end any more once clients can write.
    let stays = recorded_by(ending.step()).unwrap();
    assert_eq!((stays.ending, stays.backup), (false, None));
    let frozen = ending.recorded(false, None);
    assert_eq!(frozen.step(), Some(Step::SetFrozen(false)));
    let few = frozen.clone().shutting_down(ALL[1]).shutting_down(ALL[2]);
    assert_ne!(few.step(), Some(Step::SetFrozen(false)), "a write would go with those that end");
    let back = frozen.frozen(&[]);
    assert_eq!(recorded_by(back.step()), None);
    let silent = ALL.into_iter().fold(back, Cluster::down);
    assert_ne!(silent.step(), Some(Step::SaveRecord(RecordChange::Hibernation(None))));
}

#[test]
fn a_quorum_that_does_not_answer_does_not_end() {
    for cluster in [ending().no_quorum(), ending().no_quorum().hibernated(false)] {
        assert!(cluster.frozen(&[]).waits().contains("until one confirms that etcd is frozen"));
    }
}

#[test]
fn when_too_few_members_stay_the_others_end_and_the_backup_is_restored() {
    // The members that end still answer, but must not take part in a write.
    let few = ending().terminating(ALL[0]).terminating(ALL[1]).hibernated(false);
    assert_eq!(few.step(), Some(Step::DeletePod { number: ALL[2] }));
    let none = ending().ended(&ALL).no_quorum().hibernated(false);
    let Some(Step::SaveRecord(RecordChange::Restore(restore))) = none.step() else {
        panic!("{:?}", none.step())
    };
    let stage = RestoreStage::Restoring { backup: last(), saved: Some(last()) };
    assert_eq!(restore.stage, stage);
    let restoring = none.edit_record(|record| record.restore = Some(restore));
    let first = Step::CreatePod { number: ALL[2] + 1, data: PodData::Backup(last()) };
    assert_eq!(restoring.step(), Some(first));
}

#[test]
fn members_that_hibernate_end_at_once_when_their_pods_are_deleted() {
    let stay = |cluster: &Cluster| cluster.plan().must_stay.len();
    let deleted = |cluster: Cluster| ALL.into_iter().fold(cluster, Cluster::shutting_down);
    assert_eq!(stay(&deleted(ending())), 0);
    assert_eq!(stay(&deleted(in_pods().recorded(false, None))), 3);
}

/// The status may be lost while the last backup is stored.
#[test]
fn a_freeze_that_nothing_records_ends_unless_the_cluster_hibernates() {
    let frozen = in_pods().frozen(&ALL);
    assert!(recorded_by(frozen.clone().step()).is_some());
    assert_eq!(frozen.hibernated(false).step(), Some(Step::SetFrozen(false)));
}

/// The store may be down for hours.
#[test]
fn a_lost_member_is_replaced_while_the_last_backup_fails() {
    let failed = OrderState::Failed { why: "the store is down".into(), at: now() };
    let saving = in_pods().frozen(&ALL).recorded(false, None).ordered(failed);
    assert!(saving.waits().contains("the store is down"));
    let lost = saving.without_pod(FIRST + 2);
    assert!(matches!(lost.step(), Some(Step::RemoveMember { .. })), "{:?}", lost.plan());
}

#[test]
fn users_that_are_changed_during_the_last_backup_need_another_one() {
    let with_users = |mut cluster: Cluster, recorded, present| {
        cluster.observed.space.auth_revision = Some(present);
        if let Some(hibernation) = &mut cluster.observed.record.hibernation {
            hibernation.auth_revision = Some(recorded);
        }
        cluster.step()
    };
    assert_eq!(recorded_by(with_users(in_pods(), 0, 4)).unwrap().auth_revision, Some(4));
    let stored = in_pods().recorded(false, None).frozen(&ALL).ordered(OrderState::Stored(last()));
    assert!(recorded_by(with_users(stored.clone(), 4, 4)).unwrap().ending);
    assert_eq!(with_users(ending(), 4, 4), Some(Step::DeletePod { number: FIRST }));
    for cluster in [stored, ending()] {
        let again = recorded_by(with_users(cluster, 4, 5)).unwrap();
        assert_eq!((again.ending, again.order, again.auth_revision), (false, 1, Some(5)));
    }
}

#[test]
fn a_failed_read_of_the_users_revision_does_not_switch_their_check_off() {
    let unread = |mut cluster: Cluster| {
        cluster.observed.space.auth_revision = None;
        if let Some(hibernation) = &mut cluster.observed.record.hibernation {
            hibernation.auth_revision = Some(4);
        }
        cluster
    };
    let stored = in_pods().recorded(false, None).frozen(&ALL).ordered(OrderState::Stored(last()));
    for cluster in [in_pods(), stored] {
        let plan = unread(cluster).plan();
        assert_eq!(plan.step, None);
        assert!(plan.message.contains("whether its users have changed"), "{}", plan.message);
    }
    let thawed = unread(ending().frozen(&[]));
    assert_eq!(recorded_by(thawed.step()).unwrap().auth_revision, Some(4));
    assert!(recorded_by(unread(in_pods().with_volumes()).step()).is_some());
}

#[test]
fn the_status_says_what_to_do_about_a_node_that_fails_while_its_member_ends() {
    for hibernated in [true, false] {
        let last = ending().hibernated(hibernated).ended(&ALL[1..]).terminating(FIRST);
        assert!(!last.clone().no_quorum().waits().contains("out-of-service"));
        let message =
            last.node_is(FIRST, NodeState::Away(ago(planner::UNUSUAL_WAIT))).no_quorum().waits();
        assert!(message.contains("taint it node.kubernetes.io/out-of-service"), "{message}");
    }
    let mut unreported = ending().ended(&ALL).no_quorum();
    unreported.observed.still_running.insert(FIRST);
    assert!(unreported.waits().ends_with("to stop"));
}

#[test]
fn without_its_backup_policy_a_cluster_without_volumes_says_why_it_cannot_return() {
    let mut woken = ending().ended(&ALL).no_quorum().hibernated(false);
    woken.observed.archive = Archive::NoPolicy;
    assert!(woken.waits().contains("set spec.backup as it was"), "{}", woken.waits());
    assert_eq!(woken.phase(), Phase::Failed);
}

#[test]
fn a_new_cluster_says_that_it_starts_once_before_it_hibernates() {
    let new = unserved().seed(0, PodState::Pending("no node fits".into())).hibernated(true);
    assert!(new.waits().contains("spec.hibernated is waiting"), "{}", new.waits());
}
