//! Every cause alone, beside every other and after every other, from the facts of a reconcile to the conditions.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::names::condition::{
    AUTH_READY, BACKUP_HEALTHY, DEGRADED, IGNORED_FIELD, READY, RECONCILING, STALLED,
    STORAGE_READY, TLS_READY, UNSUPPORTED_FIELD, UNSUPPORTED_VERSION,
};
use api::resources::status::ClusterStatus;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use planner::{
    Archive, FailedTemplate, Image, MemberRevision, Membership, Phase, Plan, Record, Requeue,
    RestoreSource, Rollout, Unschedulable,
};
use serde_json::{from_value, json};

use self::Fact::{Backups, Blocker, Planned, Problem, RolledBack};
use super::{find, with_only_cause, with_ready};
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::progress_clock::ProgressClock;
use crate::observe::state::ClusterState;
use crate::spec::{Effective, SpecProblem, validate};
use crate::status::alarms::tests::current;
use crate::status::causes::Need::{self, Arrival, User, Work};
use crate::status::causes::{Cause, Situation};
use crate::status::conditions::{conditions, with_problem};
use crate::status::progress::{Findings, findings};

#[derive(Clone, Copy, Debug)]
pub(super) enum Fact {
    /// A problem with this condition and reason.
    Problem(&'static str, &'static str),
    /// The same, which also keeps a new cluster from starting.
    Blocker(&'static str, &'static str),
    /// The plan has this phase. A cluster has only one plan.
    Planned(Phase, Detail),
    /// The reason why `BackupHealthy` is false.
    Backups(&'static str),
    RolledBack,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Detail {
    Nothing,
    NoNode,
    NoNodeForSuccessor,
    FullQuota,
    Policy,
    PolicyForSuccessor,
    SilentSidecar,
    NoPolicy,
    Unapproved,
    SilentStore,
    SilentEtcd,
    UnfitEtcd,
    NoBackup,
    TwoHistories,
}

const CAUSES: &[(Fact, Need)] = &[
    (Blocker(UNSUPPORTED_VERSION, "VersionTooOld"), User),
    (Blocker(UNSUPPORTED_FIELD, "NotImplemented"), User),
    (Blocker(DEGRADED, "ServiceClash"), User),
    (Blocker(DEGRADED, "FreezeTimedOut"), User),
    (Blocker(TLS_READY, "Waiting"), User),
    (Problem(UNSUPPORTED_VERSION, "VersionChange"), User),
    (Problem(DEGRADED, "NameClash"), User),
    (Problem(DEGRADED, "NoBackupPolicy"), User),
    (Problem(DEGRADED, "LastBackupMissing"), User),
    (Problem(TLS_READY, "ApprovalRequired"), User),
    (Problem(STORAGE_READY, "VolumeTooSmall"), User),
    (Problem(STORAGE_READY, "VolumeNotGrown"), User),
    (Problem(STORAGE_READY, "ForeignData"), User),
    (Backups("InvalidPolicy"), User),
    (RolledBack, User),
    (Planned(Phase::Failed, Detail::Nothing), User),
    (Planned(Phase::Failed, Detail::NoBackup), User),
    (Planned(Phase::Unrecoverable, Detail::Nothing), User),
    (Planned(Phase::QuorumLost, Detail::NoPolicy), User),
    (Planned(Phase::QuorumLost, Detail::Unapproved), User),
    (Planned(Phase::QuorumLost, Detail::TwoHistories), User),
    (Planned(Phase::Creating, Detail::Policy), User),
    (Planned(Phase::Scaling, Detail::Policy), User),
    (Planned(Phase::Upgrading, Detail::PolicyForSuccessor), User),
    (Planned(Phase::NoQuorum, Detail::Nothing), Arrival),
    (Blocker(TLS_READY, "CertificateMissing"), Arrival),
    (Blocker(TLS_READY, "CertificateUnusable"), Arrival),
    (Blocker(AUTH_READY, "TokenKeyUnusable"), Arrival),
    (Problem(AUTH_READY, "SecretUnusable"), Arrival),
    (Problem(AUTH_READY, "AuthRequired"), Arrival),
    (Problem(DEGRADED, "KubernetesRefused"), Arrival),
    (Problem(STORAGE_READY, "VolumePending"), Arrival),
    (Problem(DEGRADED, "SecretMissing"), Arrival),
    (Planned(Phase::Failed, Detail::SilentEtcd), Arrival),
    (Planned(Phase::Scaling, Detail::FullQuota), Arrival),
    (Planned(Phase::Upgrading, Detail::NoNodeForSuccessor), Arrival),
    (Planned(Phase::QuorumLost, Detail::SilentSidecar), Arrival),
    (Problem(STORAGE_READY, "VolumeGrowing"), Work),
    (Problem(STORAGE_READY, "VolumesChanging"), Work),
    (Planned(Phase::Creating, Detail::SilentStore), Work),
    (Planned(Phase::Scaling, Detail::NoNode), Work),
    (Planned(Phase::Healing, Detail::NoNode), Work),
    (Planned(Phase::Creating, Detail::Nothing), Work),
    (Planned(Phase::Scaling, Detail::Nothing), Work),
    (Planned(Phase::Upgrading, Detail::Nothing), Work),
    (Planned(Phase::Healing, Detail::Nothing), Work),
    (Planned(Phase::Recovering, Detail::Nothing), Work),
];

impl Fact {
    fn message(self) -> String {
        format!("{self:?}")
    }
}

pub(super) fn at(minute: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(1000 + minute)
}

pub(super) fn image(version: &str) -> Image {
    Image { reference: format!("etcd:{version}"), version: version.parse().unwrap() }
}

pub(super) fn rollout(to: &str) -> Rollout {
    Rollout {
        from: image("3.5.35"),
        to: image(to),
        template: None,
        began: at(-1),
        attempt: 0,
        backup: None,
        rolling: true,
        again: [].into(),
        replaced: [].into(),
        recreating: Some(3),
        size: None,
        stopped: None,
    }
}

/// What one reconcile has found.
pub(super) struct Reconciled {
    pub(super) cluster: Effective,
    pub(super) current: ClusterState,
    pub(super) plan: Plan,
    pub(super) answers: crate::observe::answers::Answers,
    pub(super) missing_service: Option<&'static str>,
    pub(super) copying_pods: Vec<Arc<Pod>>,
    is_refused: bool,
    is_ruled_out: bool,
    must_choose_history: bool,
    backups: Option<&'static str>,
}

impl Reconciled {
    pub(super) fn new(facts: &[Fact]) -> Self {
        let current = current("");
        let (phase, requeue) = (Phase::Running, Requeue::Later);
        let mut found = Self {
            cluster: validate(&current.cluster),
            current,
            plan: Plan {
                phase,
                message: String::new(),
                step: None,
                image_to_pull: None,
                prospects: Vec::new(),
                must_stay: [].into(),
                question: None,
                requeue,
            },
            answers: crate::observe::answers::Answers::default(),
            missing_service: None,
            copying_pods: Vec::new(),
            is_refused: false,
            is_ruled_out: false,
            must_choose_history: false,
            backups: None,
        };
        for &fact in facts {
            found.add(fact);
        }
        // As the planner does.
        if let Some(problem) = found.cluster.blocked()
            && !found.current.observed.has_served()
        {
            found.plan.phase = Phase::Failed;
            found.plan.message.clone_from(&problem.message);
        }
        found
    }

    /// The other conditions of the new status, and what follows from them.
    fn judge(&self, before: &[Condition], now: Timestamp) -> (Vec<Condition>, Findings) {
        let Self { cluster, current, plan, .. } = self;
        let mut all = conditions(cluster, current, plan, self.is_refused, before, now);
        if let Some(reason) = self.backups {
            let condition = json!({"type": BACKUP_HEALTHY, "status": "False", "reason": reason,
                "message": Backups(reason).message(), "lastTransitionTime": now});
            all.push(from_value(condition).unwrap());
        }
        let situation = Situation {
            cluster,
            current,
            plan,
            must_choose_history: self.must_choose_history,
            answers: &self.answers,
            is_ruled_out: self.is_ruled_out,
            missing_service: self.missing_service,
            sidecar: None,
            copying_pods: &self.copying_pods,
        };
        let found = findings(&situation, &all, now);
        (all, found)
    }

    pub(super) fn add(&mut self, fact: Fact) {
        let message = fact.message();
        match fact {
            Problem(condition, reason) | Blocker(condition, reason) => {
                let blocks = matches!(fact, Blocker(..));
                self.cluster.problems.push(SpecProblem { condition, reason, message, blocks });
            }
            Planned(phase, detail) => {
                self.plan.phase = phase;
                self.plan.message.clone_from(&message);
                self.add_detail(detail, message);
            }
            Backups(reason) => self.backups = Some(reason),
            RolledBack => {
                let template = self.cluster.desired.template.clone();
                let record = &mut self.current.observed.record;
                record.last_good_template = Some("earlier".into());
                record.failed_template = Some(FailedTemplate { template, why: message });
            }
        }
    }

    fn add_detail(&mut self, detail: Detail, why: String) {
        let observed = &mut self.current.observed;
        observed.archive = Archive::Unknown(why.clone());
        match detail {
            Detail::Nothing | Detail::SilentSidecar => {}
            Detail::NoNode => self.add_unschedulable_pod(why),
            Detail::NoNodeForSuccessor => {
                observed.record.rollout = Some(rollout("3.5.35"));
                self.add_unschedulable_pod(why);
            }
            Detail::FullQuota => self.is_refused = true,
            Detail::Policy => (self.is_refused, self.is_ruled_out) = (true, true),
            Detail::PolicyForSuccessor => {
                observed.record.rollout = Some(rollout("3.5.35"));
                let message = format!("persistentvolumeclaims \"new\" is forbidden: {why}");
                observed.pod_refusal =
                    Some(planner::PodRefusal { message, is_claim: true, fits_without: None });
            }
            Detail::NoPolicy => observed.archive = Archive::NoPolicy,
            Detail::Unapproved => {
                let lost = planner::RecordedMember { voter: true, node: planner::NodeState::Gone };
                observed.record.members = [(9, lost)].into();
                self.cluster.desired.quorum_loss = planner::QuorumLossPolicy::Manual;
            }
            Detail::SilentStore => self.rebuild(RestoreSource::Unresolved(why)),
            Detail::SilentEtcd => {
                self.answers.running = Some(Err(Obstacle::Unavailable(why)));
                self.rebuild(RestoreSource::None);
            }
            Detail::UnfitEtcd => {
                self.answers.running = Some(Err(Obstacle::Unfit(why)));
                self.rebuild(RestoreSource::None);
            }
            Detail::NoBackup => self.rebuild(RestoreSource::Missing(why)),
            Detail::TwoHistories => self.must_choose_history = true,
        }
    }

    fn add_unschedulable_pod(&mut self, why: String) {
        let pod = planner::MemberPod {
            role: planner::PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: false,
            published: false,
            node: planner::NodeState::Ready,
            state: planner::PodState::Pending(why.clone()),
        };
        let revision = MemberRevision {
            image: image("3.5.35"),
            reports: None,
            storage_version: None,
            lag: None,
            change: None,
            pull: None,
            template: Some(self.cluster.desired.template.clone()),
            must_recreate: false,
            unschedulable: Some(Unschedulable { why, since: at(-1), kept_apart_from: 0 }),
            failure: None,
        };
        self.current.observed.pods.insert(4, pod);
        self.current.observed.revisions.insert(4, revision);
    }

    fn rebuild(&mut self, source: RestoreSource) {
        Arc::make_mut(&mut self.current.cluster).spec.restore = from_value(json!({})).unwrap();
        let observed = &mut self.current.observed;
        let Record { last_good_template, failed_template, .. } = observed.record.clone();
        observed.record = Record { last_good_template, failed_template, ..Record::default() };
        observed.membership = Membership::Unknown;
        self.answers.source = source;
    }
}

/// What lasts from one reconcile to the next.
#[derive(Default)]
pub(super) struct Operator {
    pub(super) status: ClusterStatus,
    clock: ProgressClock,
    generation: i64,
}

impl Operator {
    /// Reports what was found at this minute, and returns whether that sets `Stalled`.
    pub(super) fn stalls(&mut self, found: &Reconciled, minute: i64) -> bool {
        let (before, now) = (&self.status, at(minute));
        let (conditions, findings) = found.judge(&before.conditions, now);
        let after = ClusterStatus {
            observed_generation: Some(self.generation),
            conditions,
            ..ClusterStatus::default()
        };
        self.status = with_ready(after, before, 0, findings, &mut self.clock, now);
        find(&self.status, STALLED).is_some()
    }

    /// The same for a reconcile that fails for this reason before it has read the cluster.
    fn stalls_undecided(&mut self, reason: &'static str, is_ruled_out: bool, minute: i64) -> bool {
        let message = Problem(DEGRADED, reason).message();
        let problem = SpecProblem { condition: DEGRADED, reason, message, blocks: false };
        let cause = Cause::of_undecided(&problem, is_ruled_out);
        let (generation, now) = (Some(self.generation), at(minute));
        let last = with_problem(self.status.clone(), problem, generation, now);
        self.status = with_only_cause(last, &cause, generation, &mut self.clock, now);
        let is_stalled = find(&self.status, STALLED).is_some();
        assert_ne!(is_stalled, find(&self.status, RECONCILING).is_some());
        is_stalled
    }

    fn names(&self, type_: &str, fact: Fact) -> bool {
        find(&self.status, type_).is_some_and(|it| it.message.contains(&fact.message()))
    }
}

fn pairs() -> impl Iterator<Item = [(Fact, Need); 2]> {
    CAUSES.iter().flat_map(|first| CAUSES.iter().map(|second| [*first, *second]))
}

/// Checks from this minute on that one of the causes in `winners` is reported as its need demands.
fn check(operator: &mut Operator, facts: &[Fact], winners: &[Fact], need: Need, start: i64) {
    let found = Reconciled::new(facts);
    for minute in [0, 9, 10, 600] {
        let expected = need == User || minute >= 10;
        assert_eq!(operator.stalls(&found, start + minute), expected, "{facts:?} at {minute}");
        let type_ = if expected { STALLED } else { RECONCILING };
        let is_named = winners.iter().any(|it| operator.names(type_, *it));
        assert!(is_named, "{facts:?}: {:?}", find(&operator.status, type_));
    }
}

#[test]
fn of_every_pair_of_causes_the_higher_one_is_reported_with_its_own_remedy() {
    for pair in pairs().filter(|pair| !matches!(pair, [(Planned(..), _), (Planned(..), _)])) {
        let is_needed = |need: &Need| pair.iter().any(|it| it.1 == *need);
        let need = [User, Arrival, Work].into_iter().find(is_needed).unwrap();
        let winners: Vec<Fact> = pair.iter().filter(|it| it.1 == need).map(|it| it.0).collect();
        let mut operator = Operator::default();
        check(&mut operator, &pair.map(|it| it.0), &winners, need, 0);
        let explains_ready = |it: &Fact| matches!(it, Backups(_)) || operator.names(READY, *it);
        assert!(winners.iter().any(explains_ready), "{pair:?}");
    }
}

#[test]
fn the_end_of_a_cause_restarts_the_clock() {
    let causes = |fact: Fact| -> BTreeSet<_> {
        Reconciled::new(&[fact]).judge(&[], at(0)).1.causes.iter().map(Cause::key).collect()
    };
    let has_ended = |[a, b]: &[(Fact, Need); 2]| !causes(a.0).is_subset(&causes(b.0));
    for [(first, _), (second, need)] in pairs().filter(has_ended) {
        let mut operator = Operator::default();
        operator.stalls(&Reconciled::new(&[first]), 0);
        check(&mut operator, &[second], &[second], need, 60);
    }
}

#[test]
fn causes_that_alternate_stall_as_one() {
    for [(first, _), (second, _)] in pairs() {
        let mut operator = Operator::default();
        let both: Vec<_> = [first, second].iter().map(|it| Reconciled::new(&[*it])).collect();
        let minutes = [0, 1, 2, 3, 8, 12, 13].into_iter().zip(both.iter().cycle());
        let stalls: Vec<_> =
            minutes.map(|(minute, found)| operator.stalls(found, minute)).collect();
        assert!(stalls[6], "{first:?} and {second:?}");
    }
}

#[test]
fn a_warning_neither_stalls_nor_hides_a_cause() {
    for warning in [
        Problem(DEGRADED, "ServiceClash"),
        Problem(DEGRADED, "OldEtcdServes"),
        Problem(DEGRADED, "ClientsRefused"),
        Problem(DEGRADED, "SecretUnusable"),
        Problem("MembersTogether", "AnyReason"),
        Problem(IGNORED_FIELD, "ClusterHasData"),
        Backups("Denied"),
    ] {
        let mut operator = Operator::default();
        let found = Reconciled::new(&[warning]);
        assert!(!operator.stalls(&found, 0) && !operator.stalls(&found, 600));
        assert!(find(&operator.status, RECONCILING).is_none());
        assert_eq!(find(&operator.status, READY).unwrap().status, "True");
        for &(cause, need) in CAUSES {
            check(&mut Operator::default(), &[warning, cause], &[cause], need, 0);
        }
    }
}

#[test]
fn authentication_that_waits_for_the_members_leaves_the_status_to_their_cause() {
    let waiting = Problem(AUTH_READY, "Waiting");
    for &(cause, need) in CAUSES.iter().filter(|it| matches!(it.0, Planned(..))) {
        let mut operator = Operator::default();
        check(&mut operator, &[waiting, cause], &[cause], need, 0);
        assert!(operator.names(READY, cause), "{cause:?}");
    }
    check(&mut Operator::default(), &[waiting], &[waiting], Arrival, 0);
}

#[test]
fn a_cluster_stays_stalled_across_a_restart_and_until_the_spec_changes() {
    let (old, new) =
        (Problem(STORAGE_READY, "VolumePending"), Problem(AUTH_READY, "SecretUnusable"));
    let (mut operator, both) = (Operator::default(), Reconciled::new(&[old, new]));
    assert!(!operator.stalls(&Reconciled::new(&[old]), 0));
    assert!(operator.stalls(&both, 10) && operator.names(STALLED, old));
    operator.clock = ProgressClock::default();
    assert!(operator.stalls(&both, 11) && operator.stalls(&both, 12));
    operator.generation += 1;
    assert!(!operator.stalls(&both, 13) && operator.stalls(&both, 23));
    operator.clock = ProgressClock::default();
    assert!(!operator.stalls(&Reconciled::new(&[new]), 24), "the cause has ended meanwhile");
}

#[test]
fn a_cause_that_the_running_work_may_end_does_not_stall() {
    let stalls = |found: &Reconciled| Operator::default().stalls(found, 0);
    let (going, upgrading) =
        (Problem(STORAGE_READY, "VolumeGoing"), Planned(Phase::Upgrading, Detail::Nothing));
    assert!(stalls(&Reconciled::new(&[going])) && !stalls(&Reconciled::new(&[going, upgrading])));

    let corrupt =
        |facts| Reconciled { current: current("alarm:CORRUPT "), ..Reconciled::new(facts) };
    assert!(stalls(&corrupt(&[])));
    assert!(!stalls(&corrupt(&[Planned(Phase::Healing, Detail::Nothing)])));

    let mut next_step =
        Reconciled::new(&[Problem(UNSUPPORTED_VERSION, "VersionChange"), upgrading]);
    next_step.current.observed.record.rollout = Some(rollout("3.6.16"));
    assert!(!stalls(&next_step));
}

#[test]
fn an_invalid_backup_policy_stalls_a_cluster_that_is_ready() {
    let mut operator = Operator::default();
    assert!(operator.stalls(&Reconciled::new(&[Backups("InvalidPolicy")]), 0));
    assert_eq!(find(&operator.status, READY).unwrap().status, "True");
}

#[test]
fn a_cluster_that_cannot_be_read_is_ranked_against_every_cause_from_before() {
    for (reason, is_ruled_out, own) in [
        ("NameClash", false, User),
        ("KubernetesRefused", true, User),
        ("KubernetesRefused", false, Arrival),
    ] {
        for &(cause, need) in CAUSES {
            let mut operator = Operator::default();
            operator.stalls(&Reconciled::new(&[cause]), 0);
            for minute in [0, 9, 10] {
                let expected = own == User || need == User || minute == 10;
                assert_eq!(
                    operator.stalls_undecided(reason, is_ruled_out, minute),
                    expected,
                    "{cause:?}"
                );
            }
            let winner = if need < own { cause } else { Problem(DEGRADED, reason) };
            assert!(operator.names(STALLED, winner), "{reason} after {cause:?}");

            let written = operator.status.clone();
            operator.clock = ProgressClock::default();
            operator.stalls_undecided(reason, is_ruled_out, 11);
            assert_eq!(operator.status, written, "a restart changes nothing");

            operator.generation += 1;
            assert_eq!(operator.stalls_undecided(reason, is_ruled_out, 12), own == User);
            assert_eq!(operator.status.observed_generation == Some(1), own == User);
        }
    }
}

#[test]
fn a_failed_read_restarts_no_wait() {
    let mut operator = Operator::default();
    let no_quorum = Reconciled::new(&[Planned(Phase::NoQuorum, Detail::Nothing)]);
    assert!(!operator.stalls(&no_quorum, 0));
    assert!(!operator.stalls_undecided("KubernetesRefused", false, 5));
    assert!(operator.stalls(&no_quorum, 10));
}

#[test]
fn a_missing_quorum_does_not_hide_its_cause() {
    let cause = Blocker(TLS_READY, "CertificateUnusable");
    let facts = [Planned(Phase::NoQuorum, Detail::Nothing), cause];
    check(&mut Operator::default(), &facts, &[cause], Arrival, 0);
}

/// Without its certificates, the operator may take a good etcd for one that would lock it out.
#[test]
fn an_unfit_etcd_needs_the_user_once_no_secret_is_missing() {
    let unfit = Planned(Phase::Failed, Detail::UnfitEtcd);
    let missing = Blocker(TLS_READY, "CertificateMissing");
    let mut operator = Operator::default();
    assert!(!operator.stalls(&Reconciled::new(&[unfit, missing]), 0));
    assert!(operator.stalls(&Reconciled::new(&[unfit]), 1));
}
