//! What one reconcile has found and done, and the activity that the status reports for it. Pure.

use std::sync::Arc;

use api::names::condition::TLS_READY;
use api::resources::status::{self, Problem, Question};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::{Members, Phase, Plan, Requeue, TlsModes, quorum};

use crate::error::Error;
use crate::observe::answers::Answers;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::spec::Effective;
use crate::status::members::pod_is_ready;
use crate::status::outcome::{StepAttempt, StepOutcome};
use crate::status::plain_clients;

/// What one reconcile has found and done.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    /// The spec as far as it can be followed.
    pub cluster: &'a Effective,
    /// What was read.
    pub current: &'a ClusterState,
    /// What was found out besides.
    pub answers: &'a Answers,
    /// Which history a recovery restores, if the user has to choose.
    pub open_choice: Option<&'a Question>,
    /// The decision.
    pub plan: &'a Plan,
    /// The result of its step.
    pub attempt: &'a StepAttempt,
    /// The problems that the changes have met.
    pub met: &'a [Problem],
    /// The state of the backups.
    pub backups: &'a BackupState,
    /// The name of the Service for clients, if it is missing.
    pub missing_service: Option<&'a str>,
    /// Whether the members are gone because their namespace is being deleted.
    pub is_namespace_ending: bool,
    /// The pods that may be copying the etcd of `spec.adopt`.
    pub copying_pods: &'a [Arc<Pod>],
}

impl Situation<'_> {
    /// The phase, and what the operator is doing or waiting for. The plan knows only the members.
    pub fn activity(&self) -> (Phase, String) {
        let (plan, progress) = (self.plan, self.cluster.tls_progress);
        if self.is_namespace_ending {
            let namespace = &self.current.name.namespace;
            return (
                Phase::NoQuorum,
                format!("the namespace {namespace} is being deleted, and this cluster with it"),
            );
        }
        let (phase, message) = self
            .unready_pods()
            .or_else(|| self.ending_quorum())
            .unwrap_or_else(|| (plan.phase, plan.message.clone()));
        let is_at_rest = phase == Phase::Running && plan.requeue == Requeue::AtRest;
        let addition = match self.attempt {
            Err(error) if is_at_rest => return (phase, error.message()),
            Err(error) => Some(error.message()),
            Ok(Some(StepOutcome::NotYet(why))) => Some(why.clone()),
            Ok(Some(StepOutcome::Refused(refusal))) => Some(refusal.describe()),
            Ok(_) => plain_clients::notice(self.cluster).filter(|_| phase == Phase::Running),
        };
        let addition =
            addition.filter(|it| !message.contains(it)).map_or_default(|it| format!("; {it}"));
        // Between two passes of a change of TLS, the cluster does not match its spec yet.
        let has_obstacle = self.cluster.problems.iter().any(|it| it.condition() == TLS_READY);
        let is_changing = phase == Phase::Running
            && progress.modes != TlsModes::all(progress.wanted)
            && !has_obstacle;
        (if is_changing { Phase::Upgrading } else { phase }, message + &addition)
    }

    /// Whether the step has failed with such an error.
    pub fn has_failed(&self, is_such: impl Fn(&Error) -> bool) -> bool {
        self.attempt.as_ref().is_err_and(is_such)
    }

    /// A cluster keeps its phase until its pods are ready, since Services lead clients only to those. One that is
    /// running stays so.
    fn unready_pods(&self) -> Option<(Phase, String)> {
        let current = self.current;
        let phase = match current.cluster.status.as_ref().and_then(|status| status.phase) {
            None | Some(status::Phase::Creating) => Phase::Creating,
            Some(status::Phase::Scaling) => Phase::Scaling,
            Some(status::Phase::Healing) => Phase::Healing,
            Some(_) => return None,
        };
        // The pod of a replaced member stays until its node is back.
        let listed = current.members().map(Members::numbers);
        let is_member = |number: &u32| listed.as_ref().is_none_or(|listed| listed.contains(number));
        let pods =
            current.pods.iter().filter(|(number, pod)| is_member(number) && !pod_is_ready(pod));
        let unready: Vec<String> = pods.map(|(_, pod)| pod.name_any()).collect();
        (self.plan.phase == Phase::Running && !unready.is_empty())
            .then(|| (phase, format!("waiting until these pods are ready: {}", unready.join(", "))))
    }

    /// Members whose pods were deleted by force keep the quorum for a second or two. `Healing` would promise that
    /// clients are served, and would stay in the status until the survivor has noticed the loss.
    fn ending_quorum(&self) -> Option<(Phase, String)> {
        let listed = self.current.members().filter(|_| self.plan.phase == Phase::Healing)?;
        let voters = listed.members.iter().filter(|member| !member.learner);
        let managed = voters.clone().filter_map(|voter| voter.number);
        let (gone, all) =
            (managed.filter(|it| !self.current.pods.contains_key(it)).count(), voters.count());
        let who = match (gone, all) {
            (_, 1) => "the only member has".into(),
            (1, _) => format!("1 of {all} members has"),
            _ => format!("{gone} of {all} members have"),
        };
        (all - gone < quorum(all)).then(|| {
            (Phase::NoQuorum, format!("{who} no pod, so clients are about to lose service"))
        })
    }
}
