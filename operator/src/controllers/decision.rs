//! Reads all that the next step of a cluster depends on, and decides.

use std::sync::Arc;

use api::names::condition::reason;
use api::resources::{Cluster, status::Question};
use jiff::Timestamp;
use kube::runtime::reflector::ObjectRef;
use planner::{Input, Phase, Plan, Requeue, UnusableCertificates};

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::observation::{Observation, observe};
use crate::controllers::questions::{self, Questions};
use crate::effective::obstacles;
use crate::error::Error;
use crate::inquire::inquire;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::adoption::migration;
use crate::observe::answers::Answers;
use crate::observe::backups::in_place;
use crate::observe::history::History;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::state::ClusterState;
use crate::spec::{Effective, SpecProblem, question};
use crate::status::root_user;

/// What a decision depends on, and the decision.
pub struct Decision {
    /// What was read.
    pub current: ClusterState,
    /// The spec as far as it can be followed.
    pub cluster: Effective,
    /// The decision.
    pub plan: Plan,
    /// What was found out with that spec at hand.
    pub answers: Answers,
    /// Whether a recovery waits until the user has chosen one of two histories.
    pub must_choose_history: bool,
    /// What the user has to decide.
    pub questions: Questions,
}

impl Decision {
    /// With the Cluster object as a write has returned it.
    #[must_use]
    pub fn with_object(self, cluster: Arc<Cluster>) -> Self {
        Self { current: ClusterState { cluster, ..self.current }, ..self }
    }

    /// With one more problem for the status, if there is one.
    #[must_use]
    pub fn with_problem(mut self, problem: Option<SpecProblem>) -> Self {
        self.cluster.problems.extend(problem);
        self
    }

    /// Decides again, since Kubernetes has refused a pod or its PVC.
    #[must_use]
    pub fn after_refusal(mut self, refusal: planner::PodRefusal) -> Self {
        self.current.observed.pod_refusal = Some(refusal);
        self.plan = planner::plan(&input(&self.cluster, &self.current, &self.answers, now()));
        self.questions.of_plan =
            question_of(&self.plan, &self.cluster, &self.current.cluster, None);
        self
    }
}

/// Reads all that the decision depends on, and decides.
pub async fn decide(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    from: ReadFrom,
    history: &mut History,
) -> Result<Option<Decision>, Error> {
    let Some(seen) = Box::pin(observe(key, ctx, from, history)).await? else { return Ok(None) };
    let Observation { spec, state, surroundings, open_choice } = seen;
    let mut cluster = Effective::of(spec, &state, surroundings);
    let current = state.with_outdated_pods(&cluster, &ctx.init_image);
    let at = backup_context(&cluster, ctx);
    let answers =
        Box::pin(inquire(&at, &current, &ctx.init_image, &ctx.moves, from, history)).await?;
    cluster.problems.extend(answers.problems.clone());
    let mut plan = planner::plan(&input(&cluster, &current, &answers, now()));
    let of_tls = cluster.problems.iter().filter_map(|it| obstacles::tls_question(it, &cluster));
    let of_problems = of_tls.chain(answers.questions.clone()).collect();
    let must_choose_history = open_choice.is_some();
    let of_plan = match open_choice.filter(|_| awaits_archive(&plan)) {
        Some(asked) => {
            // The planner waits as it does for any unknown archive, and would blame the sidecar.
            plan.message =
                format!("{}: run {}", asked.problem, question::command(&current.cluster));
            Some(asked)
        }
        None => question_of(&plan, &cluster, &current.cluster, answers.start.question.clone()),
    };
    Ok(Some(Decision {
        current,
        cluster,
        plan,
        answers,
        must_choose_history,
        questions: Questions { of_plan, of_problems },
    }))
}

/// Whether a recovery stands still until the archive is known. Waits for its pods are short, and need no archive.
fn awaits_archive(plan: &Plan) -> bool {
    matches!(plan.phase, Phase::QuorumLost | Phase::Recovering)
        && plan.step.is_none()
        && plan.requeue == Requeue::Later
}

/// The question that the plan waits on. `of_start` is that about the data of a new cluster, which a pause or a blocking
/// problem overrules.
fn question_of(
    plan: &Plan,
    cluster: &Effective,
    object: &Cluster,
    of_start: Option<Question>,
) -> Option<Question> {
    if let Some(asked) = &plan.question {
        return Some(questions::of_planner(asked.clone(), plan.phase, object));
    }
    let waits = matches!(plan.phase, Phase::Creating | Phase::Failed) && plan.step.is_none();
    let mut asked = of_start.filter(|_| waits && cluster.blocked().is_none())?;
    if plan.phase == Phase::Creating {
        asked.reason = reason::CREATING.into();
    }
    Some(asked)
}

/// What the planner reads. Nothing here overrides its decision, so the model checks all of it.
fn input(cluster: &Effective, current: &ClusterState, answers: &Answers, now: Timestamp) -> Input {
    let certificates = current.certificates.problem().map(|problem| {
        if problem.concerns_members {
            UnusableCertificates::OfMembers(problem.message.clone())
        } else {
            UnusableCertificates::OfOperator(problem.message.clone())
        }
    });
    Input {
        desired: cluster.desired.clone(),
        observed: current.observed.clone(),
        now,
        in_place: in_place::read(current, now),
        preflight: answers.preflight.clone(),
        failed_copy: migration::timed_out(&current.cluster).map(|problem| problem.message),
        blocked: cluster.blocked().map(|problem| problem.message.clone()),
        refused_login: root_user::refusal(current),
        certificates,
        modes: cluster.modes.clone(),
        healing: answers.repairs.healing.clone(),
        sharing: answers.repairs.sharing.clone(),
        kept_out_since: answers.kept_out_since,
        read_back: answers.read_back.clone(),
        source: answers.source.clone(),
        running: answers.running.clone().map(|it| it.map_err(Obstacle::into_message)),
    }
}

/// What the functions for backups need.
pub fn backup_context<'a>(cluster: &'a Effective, ctx: &'a Context) -> BackupContext<'a> {
    BackupContext { client: &ctx.client, caches: &ctx.caches, memory: &ctx.backup, cluster }
}
