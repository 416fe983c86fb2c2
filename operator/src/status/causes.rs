//! Lists what keeps a cluster from reaching its spec, and what each cause needs in order to end. Pure.
//!
//! The conditions alone do not say that: one condition may hold several causes, and several may repeat one.

use std::sync::Arc;

use api::names::condition::{
    AUTH_READY, BACKUP_HEALTHY, DEGRADED, PROGRESSING, STORAGE_READY, TLS_READY, UNSUPPORTED_FIELD,
    UNSUPPORTED_VERSION, reason, status,
};
use api::sidecar_protocol::Report;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use planner::{
    Archive, Exception, Phase, Plan, PodState, Prospect, RestoreSource, etcdctl_command,
    recovery_needs_approval, rollout_needs_user,
};

use crate::observe::answers::Answers;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::pods::restore::failure_reason;
use crate::observe::progress_clock::CauseKey;
use crate::observe::state::ClusterState;
use crate::spec::{Effective, SpecProblem, in_place};
use crate::status::members::{changed_labels, pod_is_ready};

/// What ends a cause. An earlier variant outranks a later one. The first stalls a cluster at once, and the others share
/// one clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Only a person can help.
    User,
    /// Something is missing that may still appear, such as a Secret, a node or room in a quota.
    Arrival,
    /// The operator or Kubernetes is working on it.
    Work,
}

/// One thing that keeps a cluster from reaching its spec.
#[derive(Clone, Debug)]
pub struct Cause {
    /// What ends it.
    pub need: Need,
    /// The reason for the conditions.
    pub reason: String,
    /// The cause and its remedy.
    pub message: String,
}

impl Cause {
    fn new(need: Need, reason: &str, message: &str) -> Self {
        Self { need, reason: reason.to_owned(), message: message.to_owned() }
    }

    /// The cause for a failure that keeps the operator from reading the cluster.
    pub fn of_undecided(problem: &SpecProblem, is_ruled_out: bool) -> Self {
        let needs_user = is_ruled_out || problem.reason == reason::NAME_CLASH;
        Self::new(
            if needs_user { Need::User } else { Need::Arrival },
            problem.reason,
            &problem.message,
        )
    }

    /// What the clock tells causes apart by.
    pub fn key(&self) -> CauseKey {
        (self.reason.clone(), self.need == Need::User)
    }

    /// A cluster with an invalid backup policy still serves as its spec says.
    pub fn concerns_members(&self) -> bool {
        self.reason != reason::INVALID_POLICY
    }
}

/// What one reconcile has found.
pub struct Situation<'a> {
    /// The spec and its problems.
    pub cluster: &'a Effective,
    /// What was read.
    pub current: &'a ClusterState,
    /// The plan as it is reported.
    pub plan: &'a Plan,
    /// Whether a recovery waits until the user has chosen one of two histories.
    pub must_choose_history: bool,
    /// What was found out besides.
    pub answers: &'a Answers,
    /// Whether a policy or a validation rule has refused a write.
    pub is_ruled_out: bool,
    /// The name of the Service for clients, if it is missing.
    pub missing_service: Option<&'a str>,
    /// What the backup sidecar has reported last.
    pub sidecar: Option<&'a Report>,
    /// The pods that may be copying the etcd of `spec.adopt`.
    pub copying_pods: &'a [Arc<Pod>],
}

impl Situation<'_> {
    /// All causes, given the other conditions of the new status.
    pub fn causes(&self, conditions: &[Condition], now: Timestamp) -> Vec<Cause> {
        let failed_rollout = self.failed_rollout(now);
        let has_failed = failed_rollout.is_some();
        let others =
            conditions.iter().filter(|it| !has_failed || it.reason != reason::UPGRADE_STOPPED);
        let reported = others.filter_map(|it| {
            Some(Cause::new(self.of_condition(it, conditions)?, &it.reason, &it.message))
        });
        let problems = self.cluster.problems.iter();
        let problems = problems
            .filter_map(|it| Some(Cause::new(self.of_problem(it)?, it.reason, &it.message)));
        let unreported = [
            failed_rollout,
            self.missing_source(),
            self.kept_member(),
            self.unready_member(),
            self.service(),
        ];
        let mut all: Vec<_> =
            reported.chain(problems).chain(unreported.into_iter().flatten()).collect();
        // Another cause may say why the members do not answer.
        all.sort_by_key(|cause| cause.reason == reason::NO_QUORUM);
        all
    }

    /// Whether members that the operator did not add are expected.
    pub fn is_adopting(&self) -> bool {
        self.cluster.desired.adopts.is_some()
            && !self.current.observed.record.old_members.is_empty()
    }

    /// For the causes that are no [`SpecProblem`].
    fn of_condition(&self, condition: &Condition, all: &[Condition]) -> Option<Need> {
        match (&*condition.type_, &*condition.status, &*condition.reason) {
            (PROGRESSING, status::TRUE, _) => Some(Need::Work),
            (PROGRESSING, _, why) => self.of_standstill(why, all),
            (DEGRADED, status::TRUE, reason::FAILED_CREATE) => Some(self.of_refusal()),
            (DEGRADED, status::TRUE, reason::NO_SPACE) => {
                self.plan.question.as_ref().map(|_| Need::User)
            }
            (AUTH_READY, status::FALSE, reason::AUTH_REQUIRED) => Some(Need::Arrival),
            // Unlike the plan's message, this one says how to compare the members.
            (DEGRADED, status::TRUE, reason::CORRUPT)
                if self.current.observed.space.is_disputed =>
            {
                Some(Need::User)
            }
            (DEGRADED, status::TRUE, reason::CORRUPT) => Some(self.unless_members_change()),
            (BACKUP_HEALTHY, status::FALSE, reason::INVALID_POLICY) => Some(Need::User),
            _ => None,
        }
    }

    /// For the reasons of `Progressing` while that is false. `None` if all is well, or it only repeats another cause.
    fn of_standstill(&self, why: &str, all: &[Condition]) -> Option<Need> {
        let lacks_credentials = all
            .iter()
            .any(|it| [TLS_READY, AUTH_READY].contains(&&*it.type_) && it.status == status::FALSE);
        let is_new = !self.current.observed.has_served();
        match why {
            reason::AS_SPECIFIED | reason::HIBERNATED | reason::PAUSED => None,
            reason::AUTH_REQUIRED if lacks_credentials => None,
            reason::WAITING if is_new && self.cluster.blocked().is_some() => None,
            reason::WAITING if is_new && self.awaits_running_etcd() => Some(Need::Arrival),
            reason::QUORUM_LOST if !self.recovery_needs_user() => Some(Need::Arrival),
            reason::RESTORE_DISK_FAILS | reason::RESTORE_VERSION_UNFIT
                if self.leaves_failed_restore() =>
            {
                Some(Need::Work)
            }
            // `failed_rollout` adds the stops that need the user.
            reason::UPGRADE_STOPPED
            | reason::NO_QUORUM
            | reason::RESTORE_STORE_FAILS
            | reason::RESTORE_FAILS => Some(Need::Arrival),
            _ => Some(Need::User),
        }
    }

    /// `None` for a mere warning.
    fn of_problem(&self, problem: &SpecProblem) -> Option<Need> {
        use reason::{
            APPROVAL_REQUIRED, KUBERNETES_REFUSED, LAST_BACKUP_MISSING, NAME_CLASH,
            NO_BACKUP_POLICY, SECRET_MISSING, VERSION_CHANGE, VOLUME_GOING, VOLUME_GROWING,
            VOLUME_PENDING, VOLUMES_CHANGING, WAITING,
        };
        match (problem.condition, problem.reason) {
            // Authentication is switched last. Until then, the cause is whatever keeps the members from running.
            (AUTH_READY, WAITING) => match self.plan.phase {
                Phase::Running => Some(Need::Arrival),
                Phase::Paused if self.current.observed.has_served() => Some(Need::Work),
                _ => None,
            },
            (TLS_READY, WAITING) if problem.blocks => Some(Need::User),
            (TLS_READY | AUTH_READY, why) if why != APPROVAL_REQUIRED => Some(Need::Arrival),
            (_, KUBERNETES_REFUSED) => Some(self.of_refusal()),
            (_, VOLUME_PENDING | SECRET_MISSING) => Some(Need::Arrival),
            (_, VOLUME_GROWING | VOLUMES_CHANGING) => Some(Need::Work),
            (_, VOLUME_GOING) => Some(self.unless_members_change()),
            (_, VERSION_CHANGE) if self.version_may_change() => Some(Need::Work),
            (TLS_READY | STORAGE_READY | UNSUPPORTED_FIELD | UNSUPPORTED_VERSION, _)
            | (_, NAME_CLASH | NO_BACKUP_POLICY | LAST_BACKUP_MISSING | reason::NOT_EXPOSED) => {
                Some(Need::User)
            }
            _ => problem.blocks.then_some(Need::User),
        }
    }

    /// A restore in place may still go back by itself.
    fn of_refusal(&self) -> Need {
        let is_final = self.is_ruled_out && in_place::running(&self.current.cluster).is_none();
        if is_final { Need::User } else { Need::Arrival }
    }

    /// `Progressing` does not show it while a member is healed.
    fn failed_rollout(&self, now: Timestamp) -> Option<Cause> {
        let (desired, observed) = (&self.cluster.desired, &self.current.observed);
        let is_at_rest = matches!(self.plan.phase, Phase::Paused | Phase::Hibernated);
        let is_stopping = desired.hibernated && observed.record.rollout.is_none();
        if is_at_rest || is_stopping || !rollout_needs_user(desired, observed, now) {
            return None;
        }
        let why = planner::rollout_problem(desired, observed, now)?;
        Some(Cause::new(Need::User, reason::UPGRADE_STOPPED, &why))
    }

    /// The plan does not show it while another problem blocks the cluster.
    fn missing_source(&self) -> Option<Cause> {
        let RestoreSource::Missing(why) = self.first_source()? else { return None };
        (self.plan.phase == Phase::Failed).then(|| Cause::new(Need::User, reason::WAITING, why))
    }

    /// What a new cluster has found in the stores.
    fn first_source(&self) -> Option<&RestoreSource> {
        let observed = &self.current.observed;
        let has_begun = observed.has_served() || observed.record.restore.is_some();
        (crate::spec::source::is_store(&self.current.cluster) && !has_begun)
            .then_some(&self.answers.source)
    }

    /// A member that only the user can put right. A pause is the time for such changes by hand.
    fn kept_member(&self) -> Option<Cause> {
        let message = self.plan.prospects.iter().find_map(|prospect| match prospect {
            Prospect::Kept(exception) => self.why_kept(*exception),
            _ => None,
        })?;
        (self.plan.phase != Phase::Paused)
            .then(|| Cause::new(Need::User, reason::MEMBER_KEPT, &message))
    }

    /// The phase of a cluster whose members all answer stays `Running`, but Services lead only to ready pods.
    fn unready_member(&self) -> Option<Cause> {
        let is_unready = self.plan.prospects.contains(&Prospect::Kept(Exception::OwnAccess));
        (is_unready && self.plan.phase == Phase::Running).then(|| {
            let pod = self.current.pods.values().find(|pod| !pod_is_ready(pod));
            let namespace = &self.current.name.namespace;
            let message = match pod.map(|pod| pod.name_any()) {
                Some(name) => format!(
                    "{name} answers, but gets no clients until its pod is ready; if this lasts, see `kubectl -n \
                     {namespace} describe pod {name}`"
                ),
                None => "a member answers, but gets no clients until its pod is ready".to_owned(),
            };
            Cause::new(Need::Work, reason::MEMBER_KEPT, &message)
        })
    }

    /// `None` for an exception that may end by itself. `Progressing` then has the cause.
    fn why_kept(&self, exception: Exception) -> Option<String> {
        let (current, planned) = (self.current, &self.plan.message);
        match exception {
            Exception::UserEdit => {
                let named = current.pods.keys().find_map(|number| changed_labels(current, *number));
                Some(named.unwrap_or_else(|| planned.clone()))
            }
            Exception::DisputedData => Some(format!(
                "{planned}; its data may be the last copy, so it is not replaced: follow \
                 docs/rare.md#members-have-different-data"
            )),
            Exception::OwnVolume => Some(planned.clone()),
            Exception::Unmanaged if self.is_adopting() => None,
            Exception::Unmanaged => {
                let mut members = current.members().into_iter().flat_map(|it| &it.members);
                let Some(member) = members.find(|member| member.number.is_none()) else {
                    return Some(planned.clone());
                };
                let id = format!("{:x}", member.id);
                let remove = etcdctl_command(&current.name, &format!("member remove {id}"));
                Some(format!(
                    "etcd has a member {id} that the operator did not add: remove it with {remove}"
                ))
            }
            Exception::OwnChange | Exception::OwnAccess | Exception::NoPlace => None,
        }
    }

    /// The plan's message has the error of the call that should have created the Service.
    fn service(&self) -> Option<Cause> {
        let (name, why) = (self.missing_service?, &self.plan.message);
        // The operator creates it once the status records that the cluster has served.
        let (need, message) = if self.current.observed.record.served {
            let problem = format!("clients cannot connect without the cluster's Service {name}");
            (Need::Arrival, format!("{problem}; {why}"))
        } else {
            (Need::Work, format!("creating the Service {name} for clients"))
        };
        Some(Cause::new(need, reason::SERVICE_MISSING, &message))
    }

    /// Whether a member of the etcd of `spec.adopt` has not answered, perhaps for want of its Secret.
    fn awaits_running_etcd(&self) -> bool {
        let etcd = &self.current.etcd;
        let is_silent = etcd.list.as_ref().is_none_or(|(list, _)| etcd.misses_one_of(list));
        matches!(self.answers.running, Some(Err(Obstacle::Unavailable(_))))
            || self.cluster.desired.adopts.is_some() && is_silent
    }

    /// Otherwise the recovery waits for the sidecar or for survivors, as most do for a moment.
    fn recovery_needs_user(&self) -> bool {
        self.plan.phase == Phase::Unrecoverable
            || self.current.observed.archive == Archive::NoPolicy
            || recovery_needs_approval(&self.cluster.desired, &self.current.observed)
            || self.must_choose_history
            || self.answers.read_back.is_some() && self.plan.question.is_some()
    }

    /// A restore in place goes back by itself, and any other is retried after a change of the spec.
    fn leaves_failed_restore(&self) -> bool {
        let failed = self.current.pods.iter().filter(|(_, pod)| failure_reason(pod).is_some());
        let mut failed = failed.filter_map(|(number, _)| self.current.observed.pods.get(number));
        in_place::running(&self.current.cluster).is_some()
            || failed.all(|pod| pod.terminating || pod.state == PodState::Outdated)
    }

    /// The spec's version may be within reach from the one that the members are getting.
    fn version_may_change(&self) -> bool {
        let record = &self.current.observed.record;
        let running = record.rollout.as_ref().filter(|it| it.stopped.is_none());
        record.restore.is_some() || running.is_some_and(|it| it.from.version != it.to.version)
    }

    /// For a cause that leaves with its member.
    fn unless_members_change(&self) -> Need {
        use Phase::{Creating, Healing, Recovering, Scaling, Upgrading};
        match self.plan.phase {
            Creating | Healing | Recovering | Scaling | Upgrading => Need::Work,
            _ => Need::User,
        }
    }
}
