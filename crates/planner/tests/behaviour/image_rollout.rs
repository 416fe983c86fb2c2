//! Members get another version one at a time, and the cluster serves all the time.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use planner::{
    Archive, Image, ImageChange, ImageFailure, ImagePull, MemberRevision, Membership, NodeState,
    OrderState, Phase, PodState, PullState, RecordChange, Refusal, RestoreStage, Rollout, Step,
};

use crate::archive::backup;
use crate::builder::{Cluster, FIRST, REPLACE_AFTER, ago, cluster, id, now};

pub(crate) const OLD: &str = "3.6.16";
pub(crate) const NEW: &str = "3.7.3";
const SECOND: u32 = FIRST + 1;
const THIRD: u32 = FIRST + 2;

pub(crate) fn image(version: &str) -> Image {
    Image { reference: format!("r.test/etcd:v{version}"), version: version.parse().unwrap() }
}

/// Three members run the old version, and the spec has the new one.
fn upgrade_requested() -> Cluster {
    let mut cluster = cluster(3);
    cluster.desired.image = Some(image(NEW));
    cluster.observed.record.version = Some(image(OLD).version);
    for number in FIRST..FIRST + 3 {
        cluster.observed.revisions.insert(number, revision(OLD));
    }
    cluster
}

pub(crate) fn revision(version: &str) -> MemberRevision {
    MemberRevision {
        image: image(version),
        reports: Some(image(version).version),
        storage_version: Some("3.6.0".parse().unwrap()),
        lag: Some(3),
        change: None,
        pull: None,
        template: None,
        must_recreate: false,
        unschedulable: None,
        failure: None,
    }
}

/// A change from this version whose container has started again.
pub(crate) fn change(from: &str, since: Timestamp) -> ImageChange {
    ImageChange {
        from: image(from),
        since,
        again: false,
        back: false,
        started: true,
        failure: None,
    }
}

pub(crate) fn new_rollout() -> Rollout {
    Rollout {
        from: image(OLD),
        to: image(NEW),
        template: Some(String::new()),
        began: now(),
        attempt: 0,
        backup: None,
        rolling: true,
        again: BTreeSet::new(),
        replaced: BTreeSet::new(),
        recreating: None,
        size: None,
        stopped: None,
    }
}

/// The upgrade is under way, and members are being changed.
fn rolling() -> Cluster {
    upgrade_requested().rollout(new_rollout())
}

impl Cluster {
    /// This rollout is under way. If it changes members, the nodes of all members without its image have pulled it.
    pub(crate) fn rollout(mut self, record: Rollout) -> Self {
        let reference = &record.to.reference;
        let is_going = record.rolling && record.stopped.is_none();
        for revision in self.observed.revisions.values_mut() {
            revision.pull = (is_going && revision.image.reference != *reference)
                .then(|| ImagePull { reference: reference.clone(), state: PullState::Done });
        }
        self.observed.record.rollout = Some(record);
        self
    }

    fn wants(mut self, version: &str) -> Self {
        self.desired.image = Some(image(version));
        self
    }

    pub(crate) fn edit_revision(
        mut self,
        number: u32,
        edit: impl FnOnce(&mut MemberRevision),
    ) -> Self {
        edit(self.observed.revisions.get_mut(&number).expect("a revision of this member"));
        self
    }

    /// The member runs the new version.
    fn upgraded(self, number: u32) -> Self {
        self.edit_revision(number, |it| *it = revision(NEW))
    }

    /// The member was changed to the new version two seconds ago and is down.
    pub(crate) fn changing(self, number: u32, failure: Option<ImageFailure>, again: bool) -> Self {
        let since = ago(SignedDuration::from_secs(2));
        self.down(number).edit_revision(number, |it| {
            it.image = image(NEW);
            it.reports = None;
            it.change = Some(ImageChange { again, failure, ..change(OLD, since) });
        })
    }

    fn pulls(mut self, state: &PullState) -> Self {
        for revision in self.observed.revisions.values_mut() {
            let reference = image(NEW).reference;
            revision.pull = Some(ImagePull { reference, state: state.clone() });
        }
        self
    }

    pub(crate) fn recorded_rollout(&self) -> Rollout {
        match self.step() {
            Some(Step::SaveRecord(RecordChange::Rollout(rollout))) => rollout,
            other => panic!("{other:?}"),
        }
    }
}

fn set(number: u32, version: &str) -> Step {
    Step::SetImage { number, image: image(version), again: false }
}

fn ended() -> ImageFailure {
    ImageFailure { why: "etcd ended with 2".into(), ended: true }
}

#[test]
fn an_upgrade_is_recorded_first() {
    let recorded = upgrade_requested().recorded_rollout();
    assert_eq!(recorded, Rollout { rolling: false, ..new_rollout() });
    assert_eq!(upgrade_requested().wants(OLD).step(), None);
}

#[test]
fn an_upgrade_does_not_begin_while_a_member_is_not_healthy_and_says_so() {
    let waits = upgrade_requested().down(THIRD).waits();
    assert!(
        waits.contains("the upgrade to 3.7.3 is waiting until every member is healthy"),
        "{waits}"
    );
    let waits = rolling().down(THIRD).waits();
    assert!(
        waits.contains("the upgrade to 3.7.3 is waiting until every member is healthy"),
        "{waits}"
    );
    // The upgrade does not begin while a member is missing either.
    assert!(!matches!(
        upgrade_requested().size(4).step(),
        Some(Step::SaveRecord(RecordChange::Rollout(_)))
    ));
}

#[test]
fn a_version_that_cannot_be_reached_is_refused_and_nothing_is_done() {
    for version in ["3.5.35", "3.8.0"] {
        let cluster = upgrade_requested().wants(version);
        assert_eq!(cluster.step(), None);
        assert!(
            planner::version_refusal(&cluster.desired, &cluster.observed).is_some(),
            "{version}"
        );
    }
}

/// A kubelet ends the old container before it pulls the new image.
#[test]
fn the_image_is_pulled_on_the_node_of_the_next_member_before_that_is_changed() {
    let began = ago(SignedDuration::from_secs(59));
    let preparing =
        || upgrade_requested().rollout(Rollout { rolling: false, began, ..new_rollout() });
    let pulled_for = |cluster: &Cluster| cluster.plan().image_to_pull.map(|it| it.number);
    assert_eq!(pulled_for(&preparing()), Some(SECOND));
    assert_eq!(pulled_for(&rolling().upgraded(SECOND)), Some(THIRD));
    assert_eq!(pulled_for(&rolling().upgraded(SECOND).upgraded(THIRD)), Some(FIRST), "it leads");
    assert_eq!(pulled_for(&upgrade_requested()), None);
    let waits = preparing().pulls(&PullState::Waiting).waits();
    assert!(waits.contains("pulling r.test/etcd:v3.7.3"), "{waits}");
    let cluster = preparing().pulls(&PullState::Fails("not found".into()));
    let waits = cluster.waits();
    assert!(waits.contains("not found; no member was changed"), "{waits}");
    assert_eq!(cluster.problem(), Some(waits));
    assert!(preparing().pulls(&PullState::Done).recorded_rollout().rolling);
}

/// The volume can be used on several nodes, and the pod was deleted during the upgrade.
#[test]
fn a_member_that_has_moved_to_another_node_is_changed_once_that_node_has_the_image() {
    let moved = |state: Option<PullState>| {
        rolling().edit_revision(SECOND, |it| {
            it.pull = state.map(|state| ImagePull { reference: image(NEW).reference, state });
        })
    };
    for state in [None, Some(PullState::Waiting)] {
        let waits = moved(state).waits();
        assert!(waits.contains("pulling r.test/etcd:v3.7.3"), "{waits}");
    }
    let fails = moved(Some(PullState::Fails("not found".into())));
    let expected = "the node of orders-0005: not found; it is not changed until then";
    assert!(fails.waits().contains(expected), "{}", fails.waits());
    let problem = fails.problem();
    assert_eq!(problem, Some(fails.waits()));
    assert_eq!(moved(Some(PullState::Done)).step(), Some(set(SECOND, NEW)));
}

/// For example, a quota has no room for one more pod. A member that does not start is rolled back all the same.
#[test]
fn without_the_pod_that_pulls_the_image_the_upgrade_goes_on_after_a_minute() {
    // However long ago the upgrade began.
    let preparing = || {
        let began = ago(SignedDuration::from_hours(1));
        upgrade_requested().rollout(Rollout { rolling: false, began, ..new_rollout() })
    };
    let refusal = |why: &str, seconds| Refusal {
        why: why.into(),
        since: ago(SignedDuration::from_secs(seconds)),
    };
    let by_node = |seconds| preparing().pulls(&PullState::Refused(refusal("OutOfcpu", seconds)));
    let by_api_server = |seconds| {
        let mut cluster = preparing();
        cluster.observed.pull_refusal = Some(refusal("exceeded quota: pods=3", seconds));
        cluster
    };
    for (early, late, why) in
        [(by_node(59), by_node(60), "OutOfcpu"), (by_api_server(59), by_api_server(60), "pods=3")]
    {
        let waits = early.waits();
        assert!(waits.contains(why) && waits.contains("no member was changed"), "{waits}");
        let problem = early.problem();
        assert_eq!(problem, Some(waits));
        assert!(late.recorded_rollout().rolling);
        assert_eq!(late.problem(), None);
    }
}

#[test]
fn an_image_with_another_version_than_its_tag_is_rolled_back_at_once() {
    let reports = |version: &str| {
        let changed = rolling().changing(SECOND, None, false);
        let changed = changed.edit_member(SECOND, |it| it.healthy = true);
        changed.edit_revision(SECOND, |it| it.reports = Some(image(version).version))
    };
    let stopped = reports("3.7.2").recorded_rollout().stopped.unwrap();
    assert!(stopped.contains("its etcd reports version 3.7.2"), "{stopped}");
    assert_eq!(reports(OLD).step(), None, "the container before may have answered");
}

#[test]
fn a_backup_is_stored_before_the_first_member_is_changed() {
    let with = |order| {
        let record = Rollout { rolling: false, ..new_rollout() };
        let mut cluster = upgrade_requested().rollout(record).pulls(&PullState::Done);
        cluster.observed.archive =
            Archive::Known { backups: Vec::new(), unusable: Vec::new(), order };
        cluster
    };
    let id = with(OrderState::None).observed.record.order_id().unwrap();
    assert_eq!(with(OrderState::None).step(), Some(Step::OrderBackup { id, member: None }));
    assert!(with(OrderState::Uploading).waits().contains("storing a backup"));
    let failed = |seconds| OrderState::Failed {
        why: "the store is full".into(),
        at: ago(SignedDuration::from_secs(seconds)),
    };
    assert!(with(failed(1)).waits().contains("the store is full"));
    assert_eq!(with(failed(60)).recorded_rollout().attempt, 1);
    let mut unreachable = with(OrderState::None);
    unreachable.observed.archive = Archive::Unknown("it cannot be reached".into());
    assert!(unreachable.waits().contains("it cannot be reached"));
}

/// A stopped upgrade may be weeks old when the spec gets another version.
#[test]
fn before_another_version_a_new_backup_is_stored() {
    let began = ago(SignedDuration::from_hours(24 * 14));
    let stale = Rollout { began, attempt: 2, backup: Some("old".into()), ..new_rollout() };
    let cluster =
        || upgrade_requested().rollout(Rollout { stopped: Some("why".into()), ..stale.clone() });
    let retargeted = cluster().wants("3.7.2").recorded_rollout();
    assert_eq!((retargeted.began, retargeted.attempt, &retargeted.backup), (now(), 0, &None));
    assert!(cluster().rollout(retargeted).observed.record.order_id().is_some());
    // The same goes for the same version with another template.
    let mut again = cluster();
    again.desired.template = "other".into();
    let retargeted = again.recorded_rollout();
    assert_eq!((retargeted.began, retargeted.attempt, &retargeted.backup), (now(), 0, &None));
    // With the same version from another repository, the stored backup stays valid.
    let mut cluster = upgrade_requested().rollout(stale);
    cluster.desired.image = Some(Image { reference: "q.test/etcd:v3.7.3".into(), ..image(NEW) });
    assert_eq!(cluster.recorded_rollout().backup.as_deref(), Some("old"));
}

#[test]
fn followers_go_first_and_one_at_a_time() {
    let plan = rolling().plan();
    assert_eq!(plan.step, Some(set(SECOND, NEW)));
    assert_eq!(plan.phase, Phase::Upgrading);
    assert_eq!(plan.message, "upgrading orders-0005 from 3.6.16 to 3.7.3 (1 of 3)");
    let waiting = rolling().changing(SECOND, None, false);
    assert!(waiting.waits().contains("(1 of 3)"));
    assert_eq!(waiting.phase(), Phase::Upgrading);
    assert_eq!(rolling().upgraded(SECOND).step(), Some(set(THIRD, NEW)));
}

/// Otherwise no message would ever say why the upgrade does not go on.
#[test]
fn a_member_with_another_patch_version_than_its_tag_is_upgraded() {
    let reported = |version: &str| {
        rolling().edit_revision(SECOND, |it| it.reports = Some(image(version).version)).step()
    };
    assert_eq!(reported("3.6.15"), Some(set(SECOND, NEW)));
    assert_eq!(reported("3.5.35"), Some(set(THIRD, NEW)));
}

#[test]
fn the_leader_moves_its_leadership_and_is_changed_last() {
    let followers = rolling().upgraded(SECOND).upgraded(THIRD);
    assert_eq!(followers.step(), Some(Step::MoveLeader { to: id(SECOND), number: SECOND }));
    // The follower with most of the log leads next: no client can write until the new leader has all of it.
    let behind = followers.clone().edit_revision(SECOND, |revision| revision.lag = Some(400));
    assert_eq!(behind.step(), Some(Step::MoveLeader { to: id(THIRD), number: THIRD }));
    assert_eq!(followers.leader(SECOND).step(), Some(set(FIRST, NEW)));
    let all = rolling().upgraded(FIRST).upgraded(SECOND).upgraded(THIRD);
    let version = image(NEW).version;
    assert_eq!(all.step(), Some(Step::SaveRecord(RecordChange::RolloutFinished(version))));
}

#[test]
fn the_next_member_waits_until_the_last_one_has_the_version_and_the_log() {
    let changed = |edit: fn(&mut MemberRevision)| {
        rolling()
            .changing(SECOND, None, false)
            .edit_member(SECOND, |it| it.healthy = true)
            .edit_revision(SECOND, |it| {
                it.reports = Some(image(NEW).version);
                edit(it);
            })
    };
    assert_eq!(changed(|_| ()).step(), Some(Step::ConfirmImage { number: SECOND }));
    assert_eq!(changed(|it| it.reports = Some(image(OLD).version)).step(), None);
    assert_eq!(changed(|it| it.lag = Some(100_000)).step(), None);
    assert_eq!(changed(|it| it.lag = None).step(), None);
    let since = ago(SignedDuration::from_secs(1));
    let unready = changed(|_| ()).edit_pod(SECOND, |pod| {
        pod.state = PodState::Running { ready: false, restarts: 1, since };
    });
    assert_eq!(unready.step(), None);
}

/// The old container answers for a moment after its image was changed, and may have the same version.
#[test]
fn a_member_that_has_not_started_again_does_not_count_as_changed() {
    let other = Image { reference: "q.test/etcd:v3.6.16".into(), ..image(OLD) };
    let changed = |started| {
        let mut cluster = rolling().rollout(Rollout { to: other.clone(), ..new_rollout() });
        cluster.desired.image = Some(other.clone());
        cluster.edit_revision(SECOND, |it| {
            it.image = other.clone();
            it.change = Some(ImageChange { started, ..change(OLD, now()) });
        })
    };
    assert_eq!(changed(false).step(), None);
    assert_eq!(changed(true).step(), Some(Step::ConfirmImage { number: SECOND }));
}

/// Otherwise `kubectl wait` for `Running` would end at once after a change of the spec.
#[test]
fn the_phase_is_upgrading_before_the_first_member_is_changed() {
    assert_eq!(upgrade_requested().wants(OLD).phase(), Phase::Running);
    assert_eq!(upgrade_requested().phase(), Phase::Upgrading);
    // This version is refused, so no upgrade is under way.
    assert_eq!(upgrade_requested().wants("3.5.35").phase(), Phase::Running);
}

#[test]
fn a_member_that_does_not_come_back_is_rolled_back_and_the_upgrade_stops() {
    let missing = ImageFailure { why: "ErrImagePull".into(), ended: false };
    let cluster = rolling().changing(SECOND, Some(missing), false);
    let stopped = cluster.recorded_rollout();
    assert!(stopped.stopped.as_ref().unwrap().contains("ErrImagePull"));
    let cluster = cluster.rollout(stopped.clone());
    assert_eq!(cluster.step(), Some(set(SECOND, OLD)));
    // The others stay as they are, and the message says that the upgrade stopped.
    let back = upgrade_requested().rollout(stopped);
    assert!(back.waits().contains("stopped"), "{}", back.waits());
    assert_eq!(back.phase(), Phase::Running);
}

/// The member was changed to the new version and has been down for the whole timeout.
fn hanging() -> Cluster {
    let since = ago(REPLACE_AFTER);
    let cluster = rolling().changing(SECOND, None, false);
    let state = PodState::Running { ready: false, restarts: 1, since };
    cluster
        .pod_is(SECOND, state)
        .edit_revision(SECOND, |it| it.change.as_mut().unwrap().since = since)
}

#[test]
fn a_member_that_hangs_is_rolled_back_after_the_timeout_even_without_a_quorum() {
    assert!(hanging().recorded_rollout().stopped.is_some());
    let alone = hanging().down(THIRD).no_quorum();
    assert!(alone.recorded_rollout().stopped.is_some());
    // A member that reports the new version waits for the others.
    let reported = Some(image(NEW).version);
    let other = hanging().down(THIRD).no_quorum().edit_revision(SECOND, |it| it.reports = reported);
    assert_eq!(other.step(), None);
}

/// This is an eviction or a reboot during an upgrade.
#[test]
fn a_member_whose_pod_or_node_is_away_does_not_stop_the_upgrade() {
    let away = NodeState::Away(ago(SignedDuration::from_secs(20)));
    for cluster in [
        rolling().changing(SECOND, Some(ended()), false).edit_pod(SECOND, |pod| pod.node = away),
        rolling()
            .changing(SECOND, Some(ended()), false)
            .edit_pod(SECOND, |it| it.terminating = true),
    ] {
        assert_eq!(cluster.step(), None);
    }
    // The timeout begins when the container starts.
    let just = PodState::Running { ready: false, restarts: 1, since: now() };
    assert_eq!(hanging().edit_pod(SECOND, |pod| pod.state = just).step(), None);
}

#[test]
fn no_member_is_changed_while_another_has_not_caught_up() {
    let waits = rolling().edit_revision(FIRST, |it| it.lag = Some(9_000)).waits();
    assert!(waits.contains("until orders-0004 has caught up"), "{waits}");
}

#[test]
fn a_member_that_exits_in_the_upgrade_to_3_7_is_rolled_back_and_tried_once_more() {
    let cluster = rolling().changing(SECOND, Some(ended()), false);
    let recorded = cluster.recorded_rollout();
    assert_eq!((recorded.again.clone(), recorded.stopped.clone()), ([SECOND].into(), None));
    assert_eq!(cluster.rollout(recorded.clone()).step(), Some(set(SECOND, OLD)));
    let again = Some(Step::SetImage { number: SECOND, image: image(NEW), again: true });
    assert_eq!(upgrade_requested().rollout(recorded.clone()).step(), again);
    // After the second failure the member is rolled back, and then a new one takes its place.
    let second = upgrade_requested().rollout(recorded).changing(SECOND, Some(ended()), true);
    let recorded = second.recorded_rollout();
    assert_eq!((recorded.replaced.clone(), recorded.stopped.clone()), ([SECOND].into(), None));
    assert_eq!(second.rollout(recorded.clone()).step(), Some(set(SECOND, OLD)));
    let removal = Step::RemoveMember { id: id(SECOND), number: SECOND };
    assert_eq!(upgrade_requested().rollout(recorded).step(), Some(removal));
}

#[test]
fn the_only_member_has_no_successor() {
    let mut cluster = cluster(1);
    cluster.desired.image = Some(image(NEW));
    cluster.observed.revisions.insert(FIRST, revision(OLD));
    let again = Rollout { again: [FIRST].into(), ..new_rollout() };
    let cluster = cluster.rollout(again).changing(FIRST, Some(ended()), true);
    assert!(cluster.recorded_rollout().stopped.is_some());
}

#[test]
fn an_upgrade_from_3_5_has_no_second_try() {
    let record = Rollout { from: image("3.5.35"), to: image(NEW), ..new_rollout() };
    let cluster = rolling().rollout(record).changing(SECOND, Some(ended()), false);
    assert!(cluster.recorded_rollout().stopped.is_some());
}

#[test]
fn the_upgrade_to_3_7_waits_for_storage_version_3_6() {
    let storage = Some("3.5.0".parse().unwrap());
    let waits = rolling().edit_revision(THIRD, |it| it.storage_version = storage).waits();
    assert!(waits.contains("until the storage version of orders-0006 is 3.6"), "{waits}");
    assert_eq!(rolling().step(), Some(set(SECOND, NEW)));
}

#[test]
fn a_downgrade_is_possible_while_a_voter_runs_the_old_version() {
    let retargeted = rolling().upgraded(SECOND).wants(OLD).recorded_rollout();
    assert_eq!((retargeted.to, retargeted.rolling), (image(OLD), false));
    let back =
        rolling().upgraded(SECOND).wants(OLD).rollout(Rollout { to: image(OLD), ..new_rollout() });
    assert_eq!(back.step(), Some(set(SECOND, OLD)));
    let all = rolling().upgraded(FIRST).upgraded(SECOND).upgraded(THIRD).wants(OLD);
    let version = image(NEW).version;
    assert_eq!(all.step(), Some(Step::SaveRecord(RecordChange::RolloutFinished(version))));
}

/// If the target changed first, the member would stay on an image that the spec no longer asks for.
#[test]
fn a_member_that_is_being_changed_is_rolled_back_before_the_target_changes() {
    let since = |seconds| ago(SignedDuration::from_secs(seconds));
    let hangs = |seconds, wanted| {
        let cluster = rolling().changing(SECOND, None, false).wants(wanted);
        cluster.edit_revision(SECOND, |it| it.change.as_mut().unwrap().since = since(seconds))
    };
    for wanted in [OLD, "3.7.2"] {
        assert_eq!(hangs(5, wanted).step(), None, "it may come back by itself");
        assert_eq!(hangs(15, wanted).step(), Some(set(SECOND, OLD)));
        let ended = rolling().changing(SECOND, Some(ended()), false).wants(wanted);
        assert_eq!(ended.step(), Some(set(SECOND, OLD)));
        let back = rolling().wants(wanted).edit_revision(SECOND, |it| {
            it.change = Some(ImageChange { back: true, ..change(NEW, now()) });
        });
        assert_eq!(back.step(), Some(Step::ConfirmImage { number: SECOND }));
        let retargeted = rolling().wants(wanted).recorded_rollout();
        assert_eq!((retargeted.to, retargeted.stopped), (image(wanted), None));
    }
    // A version that has to wait for the end of this upgrade does not shorten the timeout.
    assert_eq!(hangs(15, "3.8.0").step(), None);
}

/// Earlier releases changed the target at once and left such members.
#[test]
fn a_member_that_hangs_on_an_earlier_target_is_rolled_back() {
    let retargeted = Rollout { to: image(OLD), rolling: false, ..new_rollout() };
    let cluster = rolling().changing(SECOND, Some(ended()), false).wants(OLD).rollout(retargeted);
    assert_eq!(cluster.step(), Some(set(SECOND, OLD)));
}

#[test]
fn a_version_out_of_reach_waits_until_the_upgrade_under_way_is_finished() {
    let from_3_5 = Rollout { from: image("3.5.35"), to: image(OLD), ..new_rollout() };
    let cluster =
        upgrade_requested().edit_revision(SECOND, |it| *it = revision("3.5.35")).rollout(from_3_5);
    let refusal = planner::version_refusal(&cluster.desired, &cluster.observed).unwrap();
    assert!(refusal.contains("the upgrade to 3.6.16 has to finish first"), "{refusal}");
    assert_eq!(cluster.step(), Some(set(SECOND, OLD)));
}

#[test]
fn new_members_get_the_image_of_the_others() {
    let new = |cluster: &Cluster| planner::image_for_new_pods(&cluster.desired, &cluster.observed);
    assert_eq!(new(&upgrade_requested()), Some(image(OLD)));
    assert_eq!(new(&upgrade_requested().wants(OLD)), None, "the spec may correct the repository");
    let unserved = upgrade_requested().edit_record(|record| record.served = false);
    assert_eq!(new(&unserved), None, "the spec may correct the version");
    assert_eq!(new(&rolling()), Some(image(NEW)));
    let preparing = upgrade_requested().rollout(Rollout { rolling: false, ..new_rollout() });
    assert_eq!(new(&preparing), Some(image(OLD)));
    let stopped = Rollout { stopped: Some("why".into()), ..new_rollout() };
    assert_eq!(new(&upgrade_requested().rollout(stopped.clone())), Some(image(OLD)));
    // If all remaining members run the new version, new ones get it as well.
    let passed = rolling().upgraded(FIRST).upgraded(SECOND).down(THIRD);
    assert_eq!(new(&passed.clone().rollout(stopped)), Some(image(NEW)));
    // The spec has another version by now, and a member with the old one could not join.
    let retargeted = Rollout { rolling: false, to: image("3.7.4"), ..new_rollout() };
    assert_eq!(new(&passed.rollout(retargeted)), Some(image(NEW)));
}

/// All members were lost after an upgrade had stopped. The image that did not start is not tried again.
#[test]
fn a_recovery_after_a_stopped_upgrade_begins_with_the_old_image() {
    let new = |cluster: &Cluster| planner::image_for_new_pods(&cluster.desired, &cluster.observed);
    let stopped = Rollout { stopped: Some("why".into()), ..new_rollout() };
    let lost = upgrade_requested().rollout(stopped).no_quorum();
    assert_eq!(new(&lost), Some(image(OLD)));
    let recovering = lost
        .clone()
        .recovering(RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None });
    assert_eq!(new(&recovering), Some(image(OLD)));
    // The spec may ask for a third version that etcd can upgrade to.
    assert_eq!(new(&recovering.clone().wants("3.7.2")), Some(image("3.7.2")));
    assert_eq!(new(&recovering.wants("3.5.35")), Some(image(OLD)));
    assert_eq!(new(&lost.wants("3.7.2")), Some(image(OLD)), "the members still have their data");
}

#[test]
fn another_repository_is_rolled_out_without_a_backup() {
    let mut cluster = upgrade_requested().wants(OLD);
    let other = Image { reference: "q.test/etcd:v3.6.16".into(), ..image(OLD) };
    cluster.desired.image = Some(other.clone());
    let begun = cluster.recorded_rollout();
    let mut cluster = cluster.rollout(begun);
    for revision in cluster.observed.revisions.values_mut() {
        let reference = other.reference.clone();
        revision.pull = Some(ImagePull { reference, state: PullState::Done });
    }
    assert_eq!(cluster.observed.record.order_id(), None);
    assert!(cluster.recorded_rollout().rolling);
}

#[test]
fn the_only_member_is_upgraded_in_its_pod() {
    let mut cluster = cluster(1);
    cluster.desired.image = Some(image(NEW));
    cluster.observed.revisions.insert(FIRST, revision(OLD));
    assert_eq!(cluster.rollout(new_rollout()).step(), Some(set(FIRST, NEW)));
}

#[test]
fn the_only_member_is_rolled_back_although_no_quorum_answers() {
    let mut cluster = cluster(1);
    cluster.desired.image = Some(image(NEW));
    cluster.observed.revisions.insert(FIRST, revision(OLD));
    let cluster = cluster.rollout(new_rollout());
    let waiting = cluster.clone().changing(FIRST, None, false).no_quorum();
    assert_eq!((waiting.phase(), waiting.step()), (Phase::Upgrading, None));
    let down = cluster.changing(FIRST, Some(ended()), false).no_quorum();
    let recorded = down.recorded_rollout();
    assert_eq!(recorded.again, [FIRST].into());
    assert_eq!(down.clone().rollout(recorded).step(), Some(set(FIRST, OLD)));
    // A member whose data is gone is not rolled back.
    let gone = down.pod_state(FIRST, PodState::DataLost);
    assert!(!matches!(
        gone.step(),
        Some(Step::SetImage { .. } | Step::SaveRecord(RecordChange::Rollout(_)))
    ));
}

/// The member led for a moment with the new version. That raised etcd's cluster version, and the old version refuses to
/// start with it.
#[test]
fn the_only_member_gets_the_new_version_again_if_the_old_one_does_not_start() {
    let stopped = Rollout { stopped: Some("why".into()), ..new_rollout() };
    let mut cluster = cluster(1);
    cluster.desired.image = Some(image(NEW));
    cluster.observed.revisions.insert(FIRST, revision(OLD));
    let back = |from: &str, current: &str, failure| {
        let since = ago(SignedDuration::from_secs(2));
        cluster.clone().rollout(stopped.clone()).no_quorum().edit_revision(FIRST, |it| {
            it.image = image(current);
            it.change = Some(ImageChange { back: true, failure, ..change(from, since) });
        })
    };
    assert_eq!(back(NEW, OLD, Some(ended())).step(), Some(set(FIRST, NEW)));
    assert_eq!(back(NEW, OLD, None).step(), None, "it starts");
    assert_eq!(back(OLD, NEW, Some(ended())).step(), None, "only once");
}

/// A container that exits once is a failure, unless its member serves afterwards.
#[test]
fn a_member_that_serves_with_the_new_version_is_not_rolled_back() {
    let ended_once = rolling().edit_revision(SECOND, |it| {
        *it = revision(NEW);
        let since = ago(SignedDuration::from_secs(2));
        it.change = Some(ImageChange { failure: Some(ended()), ..change(OLD, since) });
    });
    assert_eq!(ended_once.step(), Some(Step::ConfirmImage { number: SECOND }));
    let unready = PodState::Running { ready: false, restarts: 2, since: now() };
    let starting = ended_once.clone().edit_pod(SECOND, |pod| pod.state = unready);
    assert_eq!(starting.step(), None, "its readiness probe has not run yet");
    let locked = ended_once.pod_is(SECOND, PodState::AuthRequired { ready: true });
    assert_eq!(locked.step(), None, "it requires authentication, so it has come back");
}

/// All pods were lost and the members returned on their volumes, one of them with the new image.
#[test]
fn without_a_quorum_the_changed_member_that_fails_is_rolled_back() {
    let stopped = Rollout { stopped: Some("why".into()), ..new_rollout() };
    let missing = || ImageFailure { why: "ErrImagePull".into(), ended: false };
    for (cluster, failure) in [(rolling(), ended()), (rolling().rollout(stopped), missing())] {
        let down = cluster.changing(THIRD, None, false).changing(SECOND, Some(failure), false);
        let down = down.no_quorum();
        let recorded = match down.step() {
            Some(Step::SaveRecord(RecordChange::Rollout(recorded))) => down.rollout(recorded),
            _ => down,
        };
        assert_eq!(recorded.step(), Some(set(SECOND, OLD)));
    }
}

/// The node is away, so the pod still exists with its annotations.
#[test]
fn the_leftover_pod_of_a_removed_member_does_not_block_the_rollout() {
    let mut left = rolling().upgraded(FIRST).wants("3.7.2");
    let change = change(OLD, ago(SignedDuration::from_mins(9)));
    let pull = ImagePull { reference: image(NEW).reference, state: PullState::Waiting };
    let gone = MemberRevision { change: Some(change), pull: Some(pull), ..revision(NEW) };
    left.observed.revisions.insert(FIRST + 9, gone);
    assert_eq!(left.recorded_rollout().to, image("3.7.2"));
}

#[test]
fn without_a_quorum_nothing_is_changed() {
    let mut cluster = rolling();
    cluster.observed.membership = Membership::Unknown;
    assert_eq!(cluster.step(), None);
    assert_eq!(rolling().leader_unknown().step(), None);
}
