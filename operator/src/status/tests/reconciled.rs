//! What a reconcile has found, built from a few facts.

use std::sync::Arc;

use api::decisions::render::{Draft, render};
use api::names::condition::{RECONCILING, STALLED};
use api::names::reason::{Need, Reason};
use api::resources::status::{self, ClusterStatus};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use planner::{
    Archive, Image, MemberRevision, Membership, Phase, Plan, PodData, Record, Requeue,
    RestoreSource, Rollout, Step, StoppedRollout, Unschedulable,
};
use serde_json::{from_value, json};

use self::Fact::{Blocker, Planned, Problem, RolledBack};
use crate::error::Error;
use crate::observe::answers::Answers;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::progress_clock::ProgressClock;
use crate::observe::state::ClusterState;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::sidecar::watch::SidecarReport;
use crate::spec::{Effective, validate};
use crate::status::alarms::tests::current;
use crate::status::outcome::StepAttempt;
use crate::status::situation::Situation;
use crate::status::{consequences, of_members, progress, unread};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fact {
    Problem(Reason),
    /// The same, which also keeps a new cluster from starting.
    Blocker(Reason),
    /// The plan has this phase. A cluster has only one plan.
    Planned(Phase, Detail),
    RolledBack,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Detail {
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

impl Fact {
    pub(crate) fn message(self) -> String {
        format!("{self:?}")
    }
}

pub(crate) fn at(minute: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(1000 + minute)
}

pub(crate) fn image(version: &str) -> Image {
    Image { reference: format!("etcd:{version}"), version: version.parse().unwrap() }
}

pub(crate) fn rollout(to: &str) -> Rollout {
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
pub(crate) struct Reconciled {
    pub(crate) cluster: Effective,
    pub(crate) current: ClusterState,
    pub(crate) plan: Plan,
    pub(crate) answers: Answers,
    pub(crate) attempt: StepAttempt,
    pub(crate) backups: BackupState,
    pub(crate) missing_service: Option<&'static str>,
    pub(crate) copying_pods: Vec<Arc<Pod>>,
}

pub(crate) fn refusal(code: u16, message: &str) -> Error {
    let status = kube::core::Status::failure(message, "Forbidden").with_code(code);
    let source = Box::new(kube::Error::Api(status.boxed()));
    Error::Kubernetes { what: "creating a pod", is_creation: true, source }
}

pub(crate) fn find<'a>(status: &'a ClusterStatus, type_: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|it| it.type_ == type_)
}

/// Runs one part of the report on a status, and renders that.
pub(crate) fn rendered(
    after: ClusterStatus,
    before: &ClusterStatus,
    now: Timestamp,
    part: impl FnOnce(&mut Draft),
) -> ClusterStatus {
    let (problems, facts) = (after.problems.clone(), after.conditions.clone());
    let conditions = facts.iter().chain(&before.conditions).cloned().collect();
    let mut draft = Draft::new(ClusterStatus { conditions, ..after });
    draft.add(problems);
    part(&mut draft);
    let mut after = render(draft, 0, now);
    let is_given = |it: &Condition| facts.iter().any(|fact| fact.type_ == it.type_);
    after.conditions.retain(|it| !is_given(it) && ![RECONCILING, STALLED].contains(&&*it.type_));
    after.conditions.splice(0..0, facts.clone());
    after.records_mut().lease = Some("operator/etcd-operator".into());
    after
}

impl Reconciled {
    pub(crate) fn new(facts: &[Fact]) -> Self {
        let mut found = Self::of(current(""));
        for &fact in facts {
            found.add(fact);
        }
        // As the planner does.
        if let Some(problem) = found.answers.blocked()
            && !found.current.observed.has_served()
        {
            found.plan.phase = Phase::Failed;
            found.plan.message.clone_from(&problem.message);
        }
        found
    }

    pub(crate) fn of(current: ClusterState) -> Self {
        Self {
            cluster: validate(&current.cluster),
            current,
            plan: Plan::wait(Phase::Running, Requeue::Later, "planned"),
            answers: Answers::default(),
            attempt: Ok(None),
            backups: BackupState {
                wanted: DesiredBackup::Nothing,
                seen: SidecarReport::default(),
                error: None,
                shortage: None,
                volume_lost: false,
                follows_spec: true,
                refusal: None,
                stranded: None,
                spread: SignedDuration::ZERO,
            },
            missing_service: None,
            copying_pods: Vec::new(),
        }
    }

    pub(crate) fn situation(&self) -> Situation<'_> {
        Situation {
            cluster: &self.cluster,
            current: &self.current,
            answers: &self.answers,
            open_choice: None,
            plan: &self.plan,
            attempt: &self.attempt,
            met: &[],
            backups: &self.backups,
            missing_service: self.missing_service,
            is_namespace_ending: false,
            copying_pods: &self.copying_pods,
        }
    }

    /// The status after a first reconcile.
    pub(crate) fn status(&self) -> ClusterStatus {
        let mut operator = Operator {
            status: self.current.cluster.status.clone().unwrap_or_default(),
            ..Operator::default()
        };
        operator.stalls(self, 0);
        operator.status
    }

    pub(crate) fn add(&mut self, fact: Fact) {
        let message = fact.message();
        match fact {
            Problem(reason) | Blocker(reason) => {
                self.answers.problems.push(
                    status::Problem::new(reason, message).blocking(matches!(fact, Blocker(_))),
                );
            }
            Planned(phase, detail) => {
                // Without a pod, the only member would be about to stop.
                self.current.pods.extend((phase == Phase::Healing).then(|| (3, Arc::default())));
                self.plan.phase = phase;
                self.plan.message.clone_from(&message);
                self.add_detail(detail, message);
            }
            RolledBack => {
                self.plan.stopped_rollout = Some(StoppedRollout { why: message, needs_user: true });
            }
        }
    }

    fn refuse(&mut self, message: &str) {
        self.plan.step = Some(Step::CreatePod { number: 4, data: PodData::Empty });
        self.attempt = Err(refusal(403, message));
    }

    fn add_detail(&mut self, detail: Detail, why: String) {
        let observed = &mut self.current.observed;
        observed.archive = Archive::Unknown(why.clone());
        match detail {
            Detail::Nothing | Detail::SilentSidecar => {}
            Detail::NoNode => self.add_unschedulable_pod(why),
            Detail::NoNodeForSuccessor => {
                observed.record.rollout = Some(rollout("3.5.35"));
                self.plan
                    .stopped_rollout
                    .get_or_insert(StoppedRollout { why: why.clone(), needs_user: false });
                self.add_unschedulable_pod(why);
            }
            Detail::FullQuota => self.refuse("exceeded quota: all"),
            Detail::Policy => {
                self.refuse("ValidatingAdmissionPolicy 'p' with binding 'p' denied request: no");
            }
            Detail::PolicyForSuccessor => {
                self.plan.stopped_rollout = Some(StoppedRollout { why, needs_user: true });
            }
            Detail::NoPolicy => observed.archive = Archive::NoPolicy,
            Detail::Unapproved => self.plan.needs_approval = true,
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
            Detail::TwoHistories => observed.archive = Archive::Diverged,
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
        observed.record = Record::default();
        observed.membership = Membership::Unknown;
        self.answers.source = source;
    }
}

/// What lasts from one reconcile to the next.
#[derive(Default)]
pub(crate) struct Operator {
    pub(crate) status: ClusterStatus,
    pub(crate) clock: ProgressClock,
    pub(crate) generation: i64,
}

impl Operator {
    /// Reports what was found at this minute, and returns whether that sets `Stalled`.
    pub(crate) fn stalls(&mut self, found: &Reconciled, minute: i64) -> bool {
        let (before, now, generation) = (&self.status, at(minute), Some(self.generation));
        let situation = &found.situation();
        let mut draft = of_members(situation, now);
        draft.status.conditions.clone_from(&before.conditions);
        draft.status.records_mut().ready_generation = before.records().ready_generation;
        (draft.status.observed_generation, draft.status.reached_size) = (generation, 0);
        consequences::mark(&mut draft.status, situation);
        progress::escalate(
            &mut draft.status.problems,
            Some(situation),
            before,
            generation,
            &mut self.clock,
            now,
        );
        self.status = render(draft, 0, now);
        find(&self.status, STALLED).is_some()
    }

    /// The same for a reconcile that fails for this reason before it has read the cluster.
    pub(crate) fn stalls_undecided(&mut self, reason: Reason, need: Need, minute: i64) -> bool {
        let failure = status::Problem::new(reason, Problem(reason).message()).needing(need);
        self.status = unread::with_failure(
            &self.status,
            failure,
            Some(self.generation),
            &mut self.clock,
            at(minute),
        );
        let is_stalled = find(&self.status, STALLED).is_some();
        assert_ne!(is_stalled, find(&self.status, RECONCILING).is_some());
        is_stalled
    }

    pub(crate) fn names(&self, type_: &str, fact: Fact) -> bool {
        find(&self.status, type_).is_some_and(|it| it.message.contains(&fact.message()))
    }
}
