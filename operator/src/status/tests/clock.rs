//! What stalls a cluster and what holds the clock, minute by minute, from observed facts to the conditions.

use std::sync::Arc;

use api::names::condition::{READY, RECONCILING, STALLED};
use api::names::reason::Reason;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use planner::{
    Archive, Exception, ImageChange, Input, MaintenanceTask, Member, MemberPod, MemberRevision,
    Members, Membership, NodeState, OldMembers, OrderState, Outage, Phase, PodRole, PodState,
    Prospect, RecordedMember, Rollout, RunningTask, plan,
};
use serde_json::{from_value, json};

use super::reconciled::Fact::{Planned, Problem};
use super::reconciled::{Detail, Operator, Reconciled, at, find, image, rollout};
use crate::observe::progress_clock::MOST_ATTEMPTS;

/// The number of the member that is not healthy.
const SICK: u32 = 2;

/// The first minute at which the cluster is stalled, if that is within two hours.
fn first_stall(found_at: impl Fn(i64) -> Reconciled) -> Option<i64> {
    let mut operator = Operator::default();
    (0..120).find(|minute| operator.stalls(&found_at(*minute), *minute))
}

fn count(minute: i64) -> u32 {
    u32::try_from(minute).unwrap()
}

fn voter(number: u32) -> Member {
    let id = u64::from(number) + 1;
    Member { id, number: Some(number), started: true, learner: false, healthy: true }
}

fn running_pod() -> MemberPod {
    MemberPod {
        role: PodRole::Seed,
        terminating: false,
        shutting_down: false,
        marked: true,
        published: true,
        node: NodeState::Ready,
        state: PodState::Running { ready: true, restarts: 0, since: at(-600) },
    }
}

fn revision(version: &str) -> MemberRevision {
    MemberRevision {
        image: image(version),
        reports: None,
        storage_version: None,
        lag: Some(0),
        change: None,
        pull: None,
        template: None,
        must_recreate: false,
        unschedulable: None,
        failure: None,
    }
}

fn pod_that_runs(container: &str, restarts: u32) -> Arc<Pod> {
    let status = json!({"name": container, "image": "i", "imageID": "", "ready": false,
        "restartCount": restarts, "state": {"running": {}}});
    let pod =
        json!({"metadata": {"name": "orders-0002"}, "status": {"initContainerStatuses": [status]}});
    Arc::new(from_value(pod).unwrap())
}

impl Reconciled {
    /// A cluster of size three with this many healthy voters.
    fn with_voters(phase: Phase, voters: u32) -> Self {
        let mut found = Self::new(&[Planned(phase, Detail::Nothing)]);
        found.cluster.desired.size = 3;
        let pod = |number| {
            let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
            json!({"metadata": {"name": format!("orders-000{number}")}, "status": status})
        };
        found.current.pods = (0..voters).map(|it| (it, from_value(pod(it)).unwrap())).collect();
        let observed = &mut found.current.observed;
        let members = (0..voters).map(voter).collect();
        let members = Members { cluster_id: 0xc, leader: Some(1), learner_limit: 1, members };
        observed.membership = Membership::Known(members);
        observed.pods = (0..voters).map(|number| (number, running_pod())).collect();
        let recorded = RecordedMember { voter: true, node: NodeState::Ready };
        observed.record.members = (0..voters).map(|number| (number, recorded.clone())).collect();
        observed.record.reached_size = 3;
        found
    }

    /// Three members, of which one is not healthy and has a pod in this state.
    fn with_sick_member(state: PodState) -> Self {
        let mut found = Self::with_voters(Phase::Healing, 3);
        found.members()[2].healthy = false;
        found.current.observed.pods.insert(SICK, MemberPod { state, ..running_pod() });
        found.cluster.desired.replace_after = SignedDuration::from_mins(5);
        found
    }

    fn members(&mut self) -> &mut Vec<Member> {
        let Membership::Known(members) = &mut self.current.observed.membership else { panic!() };
        &mut members.members
    }

    /// Lets the planner decide, for an outage that began at minute 0.
    fn planned(mut self, is_replicated: bool, minute: i64) -> Self {
        let mut all = Input {
            desired: self.cluster.desired.clone(),
            observed: self.current.observed.clone(),
            now: at(minute),
            ..Input::default()
        };
        all.healing.outages.insert(
            SICK,
            Outage {
                since: at(0),
                restarted_at: None,
                running_since: None,
                moving_since: None,
                is_replicated,
            },
        );
        self.plan = plan(&all);
        self
    }
}

/// A cluster whose member is kept for this exception, and the minute at which that stalls it.
fn kept_for(exception: Exception, minute: i64) -> (Reconciled, i64) {
    let mut found = Reconciled::with_sick_member(running_pod().state);
    let observed = &mut found.current.observed;
    let state = &mut observed.pods.get_mut(&SICK).unwrap().state;
    let stalls_at = match exception {
        Exception::OwnChange => {
            *state = PodState::CrashLooping(at(0));
            let change = Some(ImageChange {
                from: image("3.5.35"),
                since: at(0),
                again: false,
                back: false,
                started: false,
                failure: None,
            });
            observed.revisions.insert(SICK, MemberRevision { change, ..revision("3.5.35") });
            10
        }
        Exception::OwnAccess => 10,
        Exception::NoPlace => {
            *state = PodState::Pending("PodInitializing".into());
            observed.pod_refusal = Some(planner::PodRefusal::of_pod("exceeded quota: all"));
            found.cluster.desired.replace_after = SignedDuration::ZERO;
            10
        }
        Exception::OwnVolume => {
            *state = PodState::CrashLooping(at(0));
            let refusal = planner::PodRefusal::of_pod("exceeded quota: all");
            observed.pod_refusal =
                Some(planner::PodRefusal { fits_without: Some(SICK), ..refusal });
            let volume = planner::MemberVolume {
                terminating: false,
                holds: Some(7),
                node_away: None,
                is_closed: false,
            };
            observed.volumes.insert(SICK, volume);
            found.cluster.desired.replace_after = SignedDuration::ZERO;
            0
        }
        Exception::UserEdit => {
            *state = PodState::Unlabelled;
            0
        }
        Exception::DisputedData => {
            observed.space.is_disputed = true;
            0
        }
        Exception::Unmanaged => {
            found.members().push(Member { number: None, ..voter(8) });
            0
        }
    };
    (found.planned(exception == Exception::OwnAccess, minute), stalls_at)
}

#[test]
fn each_exception_sets_stalled_and_a_pause_does_not() {
    use Exception::{DisputedData, NoPlace, OwnAccess, OwnChange, OwnVolume, Unmanaged, UserEdit};
    for exception in [OwnChange, OwnAccess, UserEdit, DisputedData, NoPlace, OwnVolume, Unmanaged] {
        let mut operator = Operator::default();
        for minute in 0..20 {
            let (found, stalls_at) = kept_for(exception, minute);
            assert!(
                found.plan.prospects.contains(&Prospect::Kept(exception)),
                "{:?}",
                found.plan.prospects
            );
            let is_stalled = operator.stalls(&found, minute);
            assert_eq!(is_stalled, minute >= stalls_at, "{exception:?} at {minute}");
        }
        let message = &find(&operator.status, STALLED).unwrap().message;
        assert!(message.contains("orders-0002") || message.contains("`kubectl"), "{message}");

        let paused = |minute| {
            let (mut found, _) = kept_for(exception, minute);
            found.cluster.desired.paused = true;
            found.planned(true, minute)
        };
        assert_eq!(first_stall(paused), None, "{exception:?}");
    }
}

#[test]
fn a_member_that_answers_in_a_pod_that_is_never_ready_stalls_a_running_cluster() {
    let unready = |minute| {
        let mut found = Reconciled::with_voters(Phase::Running, 3);
        let state = PodState::Running { ready: false, restarts: 0, since: at(0) };
        found.current.observed.pods.insert(SICK, MemberPod { state, ..running_pod() });
        found.planned(true, minute)
    };
    assert_eq!(unready(0).plan.phase, Phase::Running);
    assert_eq!(first_stall(unready), Some(10));
}

#[test]
fn the_ten_minutes_begin_when_a_known_wait_ends_unless_something_else_is_missing() {
    let waiting = |minute| {
        let mut found = Reconciled::with_sick_member(PodState::Pending("PodInitializing".into()));
        found.cluster.desired.replace_after = SignedDuration::from_mins(60);
        found.planned(false, minute)
    };
    assert_eq!(waiting(59).plan.prospects, [Prospect::ReplacedAt(at(60))]);
    assert_eq!(first_stall(waiting), Some(69));

    let beside_a_problem = |minute| {
        let mut found = waiting(minute);
        found.add(Problem(Reason::CertificateMissing));
        found
    };
    assert_eq!(first_stall(beside_a_problem), Some(10));
    for (others, expected) in [
        (vec![Prospect::ReplacedAt(at(700)), Prospect::Removed], None),
        (vec![Prospect::ReplacedAt(at(700)), Prospect::Kept(Exception::NoPlace)], Some(10)),
        (vec![Prospect::ReplacedAt(jiff::Timestamp::MAX)], Some(10)),
    ] {
        let with = |_| {
            let mut found = waiting(0);
            found.plan.prospects.clone_from(&others);
            found
        };
        assert_eq!(first_stall(with), expected, "{others:?}");
    }
}

#[test]
fn each_new_voter_and_each_upgraded_member_is_progress() {
    let scaling = |minute| Reconciled::with_voters(Phase::Scaling, 1 + count(minute / 9).min(2));
    assert_eq!(first_stall(scaling), Some(28));
    let upgrading = |minute| {
        let mut found = Reconciled::with_voters(Phase::Upgrading, 3);
        let version = |number| if number < count(minute / 9) { "3.6.16" } else { "3.5.35" };
        let revisions = (0..3).map(|number| (number, revision(version(number))));
        found.current.observed.revisions = revisions.collect();
        found
    };
    assert_eq!(first_stall(upgrading), Some(37));
}

#[test]
fn members_that_come_and_go_and_a_changing_message_are_no_progress() {
    for period in 1..10 {
        let looping = |minute: i64| {
            let mut found = Reconciled::with_voters(Phase::Healing, 2);
            found.plan.message = format!("attempt {minute}");
            let round = count(minute / period);
            if round % 2 == 1 {
                found.members().push(voter(10 + round));
                found.current.observed.pods.insert(10 + round, running_pod());
            }
            found
        };
        assert_eq!(first_stall(looping), Some(period + 10), "only the first one counts");
    }
}

#[test]
fn a_catch_up_holds_the_clock_for_as_long_as_it_moves() {
    let learning = || Reconciled::with_sick_member(running_pod().state).planned(true, 0);
    let receiving = |minute: i64| {
        let mut found = learning();
        found.answers.repairs.replication.insert(SICK, 1 + u64::from(count(minute.min(45))));
        found
    };
    assert_eq!(first_stall(receiving), Some(55));
    let lagging = |lag: u32| {
        let mut found = learning();
        let revision = MemberRevision { lag: Some(u64::from(lag)), ..revision("3.5.35") };
        found.current.observed.revisions.insert(SICK, revision);
        found
    };
    assert_eq!(first_stall(|minute| lagging(100_000 - count(minute.min(45)))), Some(55));
    assert_eq!(first_stall(|minute| lagging(100_000 + count(minute))), Some(10));
}

/// Each runs as the attempt with this number.
const WORK: [fn(&mut Reconciled, u32); 4] = [
    |found, attempt| {
        found.current.pods.insert(SICK, pod_that_runs("restore", attempt));
    },
    |found, attempt| found.copying_pods.push(pod_that_runs("copy", attempt)),
    |found, attempt| {
        let observed = &mut found.current.observed;
        observed.record.rollout = Some(Rollout { attempt, rolling: false, ..rollout("3.6.16") });
        let order = OrderState::Uploading;
        observed.archive = Archive::Known { backups: Vec::new(), unusable: Vec::new(), order };
    },
    |found, attempt| {
        let task = MaintenanceTask::Defragment { number: SICK };
        found.current.observed.space.running =
            Some(RunningTask { task, since: at(attempt.into()) });
    },
];

#[test]
fn a_restore_or_a_backup_holds_the_clock_while_it_runs_but_not_through_endless_retries() {
    let attempts = i64::try_from(MOST_ATTEMPTS).unwrap();
    for (index, work) in WORK.into_iter().enumerate() {
        let running = |attempt: i64| {
            let mut found = Reconciled::with_voters(Phase::Recovering, 3);
            work(&mut found, count(attempt));
            found
        };
        assert_eq!(first_stall(|_| running(0)), None, "{index}");
        assert_eq!(first_stall(running), Some(10), "{index} fails at once");
        let hanging = first_stall(|minute| running(minute / 5));
        assert_eq!(hanging, Some(attempts * 5 - 1 + 10), "{index} aborts after five minutes");
        assert_eq!(first_stall(|minute| running(minute.min(8))), None, "{index} runs at last");
    }
}

#[test]
fn a_restore_on_a_node_that_is_down_stalls_and_names_its_pod() {
    let mut found = Reconciled::with_voters(Phase::Recovering, 3);
    found.current.pods.insert(SICK, pod_that_runs("restore", 0));
    found.current.observed.pods.get_mut(&SICK).unwrap().node = NodeState::Away(at(0));
    let mut operator = Operator::default();
    assert_eq!((0..20).find(|minute| operator.stalls(&found, *minute)), Some(10));
    let message = &find(&operator.status, STALLED).unwrap().message;
    assert!(message.contains("`kubectl -n shop describe pod orders-0002`"), "{message}");
}

#[test]
fn an_adoption_may_wait_for_the_removal_of_its_old_members_but_not_for_its_new_ones() {
    let adopting = |old: OldMembers, is_new_healthy: bool| {
        let mut found = Reconciled::with_voters(Phase::Creating, 3);
        found.members()[2].healthy = is_new_healthy;
        found.members().push(Member { number: None, healthy: false, ..voter(8) });
        found.cluster.desired.adopts = Some(old);
        found.current.observed.record.old_members = [(9, "old".to_owned())].into();
        let found = found.planned(true, 0);
        assert!(found.plan.prospects.contains(&Prospect::Kept(Exception::Unmanaged)));
        found
    };
    assert_eq!(first_stall(|_| adopting(OldMembers::Stay, true)), None);
    assert_eq!(first_stall(|_| adopting(OldMembers::Stay, false)), Some(10));
    assert_eq!(first_stall(|_| adopting(OldMembers::Leave, true)), Some(10));
}

#[test]
fn work_that_waits_for_the_end_of_a_hibernation_does_not_stall() {
    let growing = Problem(Reason::VolumeGrowing);
    let stall_in =
        |phase| first_stall(|_| Reconciled::new(&[Planned(phase, Detail::Nothing), growing]));
    assert_eq!((stall_in(Phase::Hibernated), stall_in(Phase::Running)), (None, Some(10)));
}

#[test]
fn a_cluster_is_ready_only_while_its_client_service_exists() {
    let (mut operator, mut found) = (Operator::default(), Reconciled::new(&[]));
    for (minute, missing, reason, other) in [
        (0, None, "QuorumHealthy", None),
        (1, Some("orders-client"), "ServiceMissing", Some(RECONCILING)),
        (11, Some("orders-client"), "ServiceMissing", Some(STALLED)),
        (12, None, "QuorumHealthy", None),
    ] {
        found.missing_service = missing;
        operator.stalls(&found, minute);
        let ready = find(&operator.status, READY).unwrap();
        assert_eq!((ready.status == "True", ready.reason.as_str()), (missing.is_none(), reason));
        assert!(missing.is_none_or(|name| ready.message.contains(name)), "{}", ready.message);
        let is_set = |type_: &&str| find(&operator.status, type_).is_some();
        assert_eq!([RECONCILING, STALLED].into_iter().find(is_set), other, "at {minute}");
    }
}
