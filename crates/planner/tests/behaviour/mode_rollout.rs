//! Members get the storage and the TLS mode of the spec: by a restart on their volumes, or with a successor for each.

use planner::TlsMode::{self, Both, Plain, Secure};
use planner::{Mode, Modes, Phase, Plan, PodData, RecordChange, Rollout, Step, Storage};

use crate::builder::{Cluster, FIRST, id};
use crate::image_rollout::{OLD, image};
use crate::template_rollout::{FOURTH, SECOND, THIRD, recreating, template_changed, template_only};

fn in_pod(tls: TlsMode) -> Mode {
    Mode { tls, storage: Storage::Pod }
}

fn on(class: &str, tls: TlsMode) -> Mode {
    Mode { tls, storage: Storage::Volume(class.into()) }
}

/// An edit of the spec.
#[derive(Clone, Debug)]
struct Edit {
    from: Mode,
    to: Mode,
    /// The members that have the new mode.
    changed: Vec<u32>,
}

impl Edit {
    fn new(from: Mode, to: Mode) -> Self {
        Self { from, to, changed: vec![FOURTH] }
    }

    fn done_for(&self, numbers: &[u32]) -> Self {
        Self { changed: numbers.to_vec(), ..self.clone() }
    }

    /// The spec goes back while only the successor has the new mode.
    fn reverted(self) -> Self {
        Self { from: self.to, to: self.from, changed: vec![FIRST, SECOND, THIRD] }
    }

    /// Gives the members their modes and volumes, and plans.
    fn plan(&self, cluster: &Cluster) -> Plan {
        let mut cluster = cluster.clone().on_volumes();
        let mode = |number| if self.changed.contains(&number) { &self.to } else { &self.from };
        cluster.observed.volumes.retain(|&number, _| mode(number).storage != Storage::Pod);
        cluster.modes = Modes {
            members: cluster.observed.pods.keys().map(|&it| (it, mode(it).clone())).collect(),
            wanted_tls: Some(self.to.tls),
            wanted_storage: Some(self.to.storage.clone()),
        };
        cluster.plan()
    }

    #[track_caller]
    fn step(&self, cluster: &Cluster) -> Step {
        let Plan { step, message, .. } = self.plan(cluster);
        step.unwrap_or_else(|| panic!("{self:?} waits: {message}"))
    }

    #[track_caller]
    fn waits(&self, cluster: &Cluster) -> String {
        let plan = self.plan(cluster);
        assert_eq!(plan.step, None, "{self:?}");
        plan.message
    }
}

fn adding_volumes() -> Edit {
    Edit::new(in_pod(Plain), on("fast", Plain))
}

fn changing_class() -> Edit {
    Edit::new(on("slow", Plain), on("fast", Plain))
}

fn tls_on_volumes(from: TlsMode, to: TlsMode) -> Edit {
    Edit::new(on("slow", from), on("slow", to))
}

fn replacing_volumes() -> Vec<Edit> {
    vec![changing_class(), tls_on_volumes(Both, Secure), tls_on_volumes(Secure, Both)]
}

fn needing_successors() -> Vec<Edit> {
    [replacing_volumes(), vec![adding_volumes(), Edit::new(in_pod(Plain), in_pod(Both))]].concat()
}

/// Members whose pods have the spec's template.
fn members(size: u32) -> Cluster {
    (FIRST..FIRST + size).fold(template_changed(size), Cluster::recreated)
}

fn second_is_next() -> Cluster {
    members(3).rollout(recreating(SECOND))
}

fn successor_waits() -> Cluster {
    second_is_next().waiting(FOURTH).recreated(FOURTH)
}

fn successor_learns() -> Cluster {
    second_is_next().learner(FOURTH).recreated(FOURTH)
}

fn successor_votes() -> Cluster {
    second_is_next().member(FOURTH, false).recreated(FOURTH)
}

fn records(rollout: Rollout) -> Step {
    Step::SaveRecord(RecordChange::Rollout(rollout))
}

fn finishes() -> Step {
    Step::SaveRecord(RecordChange::RolloutFinished(image(OLD).version))
}

fn creates_successor(number: u32, old: u32) -> Step {
    let data = PodData::Members { initial: (FIRST..=number).collect(), instead_of: Some(old) };
    Step::CreatePod { number, data }
}

fn removes(number: u32) -> Step {
    Step::RemoveMember { id: id(number), number }
}

fn restarts(number: u32) -> Step {
    Step::RecreatePod { number, image: Some(image(OLD)) }
}

#[test]
fn another_mode_begins_a_rollout_once_all_members_are_healthy() {
    for edit in needing_successors() {
        assert_eq!(edit.step(&members(3)), records(Rollout { rolling: false, ..template_only() }));
        assert_eq!(edit.plan(&members(3)).phase, Phase::Upgrading);
        assert!(edit.waits(&members(3).down(THIRD)).contains("until every member is healthy"));
        let done = edit.done_for(&[FIRST, SECOND, THIRD]);
        assert_eq!(done.waits(&members(3)), "all 3 members are healthy");
    }
}

#[test]
fn the_leader_gets_the_new_mode_last() {
    let rolling = members(3).rollout(template_only());
    for edit in needing_successors().into_iter().chain([tls_on_volumes(Plain, Both)]) {
        assert_eq!(edit.step(&rolling), records(recreating(SECOND)));
        assert_eq!(edit.done_for(&[SECOND]).step(&rolling), records(recreating(THIRD)));
        let last = edit.done_for(&[SECOND, THIRD]);
        assert_eq!(last.step(&rolling), Step::MoveLeader { to: id(SECOND), number: SECOND });
        assert_eq!(last.step(&rolling.clone().leader(SECOND)), records(recreating(FIRST)));
        assert_eq!(edit.done_for(&[FIRST, SECOND, THIRD]).step(&rolling), finishes());
    }
}

#[test]
fn a_member_stays_until_its_successor_votes_and_has_caught_up() {
    for edit in needing_successors() {
        assert_eq!(edit.step(&second_is_next()), creates_successor(FOURTH, SECOND));
        assert_eq!(edit.step(&successor_waits()), Step::AddLearner { number: FOURTH });
        assert_eq!(
            edit.step(&successor_learns()),
            Step::PromoteLearner { id: id(FOURTH), number: FOURTH }
        );
        edit.waits(&successor_votes().edit_revision(FOURTH, |it| it.lag = Some(100_000)));
        edit.waits(&successor_votes().down(THIRD));
        assert_eq!(edit.step(&successor_votes()), removes(SECOND));
    }
}

#[test]
fn the_only_member_hands_over_to_its_successor() {
    let one = members(1).rollout(recreating(FIRST));
    for edit in needing_successors().iter().map(|edit| edit.done_for(&[SECOND])) {
        assert_eq!(edit.step(&one), creates_successor(SECOND, FIRST));
        let two = one.clone().member(SECOND, false).recreated(SECOND);
        assert_eq!(edit.step(&two), Step::MoveLeader { to: id(SECOND), number: SECOND });
        assert_eq!(edit.step(&two.leader(SECOND)), removes(FIRST));
    }
}

#[test]
fn a_member_restarts_on_its_volume_if_that_and_its_peer_url_stay() {
    for edit in [tls_on_volumes(Plain, Both), tls_on_volumes(Both, Plain)] {
        assert_eq!(edit.step(&second_is_next()), restarts(SECOND));
        assert_eq!(edit.step(&members(1).rollout(recreating(FIRST))), restarts(FIRST));
    }
    let with_class = Edit::new(on("slow", Plain), on("fast", Both));
    assert_eq!(with_class.step(&second_is_next()), creates_successor(FOURTH, SECOND));
}

#[test]
fn all_members_stay_while_the_new_pvc_is_pending() {
    for edit in [adding_volumes(), changing_class()] {
        let waits = edit.waits(&successor_waits().unschedulable(FOURTH, 3600));
        for words in ["orders-0007 is meant to replace orders-0005", "correct spec.storage"] {
            assert!(waits.contains(words), "{waits}");
        }
    }
}

#[test]
fn without_a_spare_node_only_a_member_without_a_volume_leaves_first() {
    let crowded = successor_waits().blocked_by_anti_affinity(FOURTH, 3, 3600);
    for edit in replacing_volumes() {
        let waits = edit.waits(&crowded);
        assert!(waits.contains("add a node, or set spec.pod.antiAffinity to false"), "{waits}");
    }
    assert_eq!(adding_volumes().step(&crowded), removes(SECOND));
}

/// `antiAffinity: false` is a new template. The old pod's anti-affinity would still keep the successor from its node.
#[test]
fn without_anti_affinity_a_member_first_restarts_and_then_gets_its_successor() {
    let earlier = || Some("earlier".to_owned());
    let crowded = template_changed(3)
        .waiting(FOURTH)
        .recreated(FOURTH)
        .edit_revision(FOURTH, |it| it.template = earlier())
        .blocked_by_anti_affinity(FOURTH, 3, 3600)
        .rollout(Rollout { template: earlier(), ..recreating(SECOND) });
    for edit in replacing_volumes() {
        assert_eq!(edit.step(&crowded), records(template_only()));
        assert_eq!(
            edit.step(&crowded.clone().rollout(template_only())),
            Step::DeletePod { number: FOURTH }
        );
        let next = template_changed(3).rollout(recreating(SECOND));
        assert_eq!(edit.step(&next), restarts(SECOND));
        let restarted = next.recreated(SECOND);
        edit.waits(&restarted.clone().down(SECOND));
        assert_eq!(edit.step(&restarted), creates_successor(FOURTH, SECOND));
    }
}

#[test]
fn the_message_says_how_and_why_a_member_is_changed() {
    let replacing = "replacing orders-0006 with a new member";
    let restarting = "recreating the pod of orders-0006";
    for (edit, how, why) in [
        (adding_volumes(), replacing, "to follow spec.storage"),
        (changing_class(), replacing, "to follow spec.storage"),
        (tls_on_volumes(Plain, Both), restarting, "to serve clients with and without TLS"),
        (tls_on_volumes(Both, Secure), replacing, "so that clients must use TLS"),
        (tls_on_volumes(Secure, Both), replacing, "to serve clients with and without TLS"),
        (tls_on_volumes(Both, Plain), restarting, "to turn TLS off"),
    ] {
        let plan = edit.done_for(&[SECOND]).plan(&second_is_next());
        assert_eq!(plan.message, format!("{how} {why} (2 of 3)"));
    }
}

#[test]
fn a_revert_removes_the_successor_and_keeps_the_old_member() {
    for revert in needing_successors().into_iter().map(Edit::reverted) {
        assert_eq!(revert.step(&successor_waits()), Step::DeletePod { number: FOURTH });
        assert_eq!(revert.step(&successor_learns()), removes(FOURTH));
        assert_eq!(revert.step(&successor_votes()), removes(FOURTH));
        assert_eq!(revert.step(&second_is_next()), finishes());
    }
}
