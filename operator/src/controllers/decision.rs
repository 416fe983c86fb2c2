//! Reads all that the next step of a cluster depends on, and decides.

use std::sync::Arc;

use api::names::condition::{TLS_READY, reason};
use api::resources::{Cluster, status::Question};
use jiff::Timestamp;
use kube::runtime::reflector::ObjectRef;
use planner::{Circumstances, Phase, Plan, Prospect, Requeue, UnusableCertificates};

use crate::apply::modes::obstacles;
use crate::apply::modes::wanted::with_modes;
use crate::apply::preflight::PreflightCheck;
use crate::apply::sidecar::BackupContext;
use crate::apply::{kept_out, needed_backup, restore_source, volume_sizes};
use crate::certificates::cache::Certificates;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::questions::{self, Questions};
use crate::controllers::{evidence, freeze, healing};
use crate::error::Error;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::adoption_obstacle::Obstacle;
use crate::observe::backups::archive;
use crate::observe::history::History;
use crate::observe::pods::foreign_data;
use crate::observe::refused_pods::{NEW_MEMBER, member_key};
use crate::observe::state::ClusterState;
use crate::observe::{
    adoption, databases, divergence, earlier_cluster, exposure, in_place, migration, name_clash,
    replaced_stateful_set,
};
use crate::spec::pod_template::PodTemplate;
use crate::spec::{SpecProblem, ValidatedCluster, pitfalls, question, validate};
use crate::status::root_user;

/// What a decision depends on, and the decision.
pub struct Decision {
    /// What was read.
    pub current: ClusterState,
    /// The spec as far as it can be followed.
    pub cluster: ValidatedCluster,
    /// The decision.
    pub plan: Plan,
    /// What becomes of the members that are not healthy.
    pub prospects: Vec<Prospect>,
    /// Whether a recovery waits until the user has chosen one of two histories.
    pub must_choose_history: bool,
    /// What keeps the cluster from taking over the etcd of `spec.adopt`.
    pub adoption_obstacle: Option<Obstacle>,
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
    pub fn with_problem(self, problem: Option<SpecProblem>) -> Self {
        let problems = self.cluster.problems.into_iter().chain(problem).collect();
        Self { cluster: ValidatedCluster { problems, ..self.cluster }, ..self }
    }

    /// Decides again, since Kubernetes has refused a pod or its PVC.
    #[must_use]
    pub fn after_refusal(mut self, refusal: planner::PodRefusal) -> Self {
        self.current.observed.pod_refusal = Some(refusal);
        (self.plan, self.prospects) = plan(&self.cluster, &self.current, now());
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
    let (client, caches) = (&ctx.client, &ctx.caches);
    let reading = Box::pin(evidence::read(key, ctx, from, history));
    let Some(mut current) = reading.await? else { return Ok(None) };
    let shared = Box::pin(history.foreign_services.problem(client, &current, from, now())).await?;
    let old_etcd = Box::pin(history.old_etcd.problem(client, &current, now())).await;
    let mut cluster = validated(&current, ctx, history);
    let of_tls = Box::pin(obstacles::of_tls(&cluster, &current, &mut history.known_user)).await;
    cluster.modes.wanted_tls.take_if(|_| of_tls.is_some());
    let about_tls = of_tls.as_ref().and_then(|problem| obstacles::tls_question(problem, &cluster));
    let replaced = Box::pin(replaced_stateful_set::problem(client, &current, &cluster)).await?;
    let (waits, about_start) = replaced.or_else(|| migration::freeze(&current, &cluster)).unzip();
    let asked = [about_tls, about_start, migration::removal(&current, &cluster)];
    let of_problems = asked.into_iter().flatten().collect();
    let exposed = exposure::limit(&mut cluster.service, &caches.services, &current);
    cluster.problems.extend([old_etcd, shared, of_tls, waits, exposed].into_iter().flatten());
    let backups = backup_context(&cluster, ctx);
    cluster.held_encryption = Box::pin(needed_backup::held_encryption(&current, &backups)).await;

    // Each of the following may depend on those before it.
    let refused = &history.refused_pods;
    let member = member_key(&cluster.desired.template, current.cluster.metadata.generation);
    current.observed.pod_refusal = refused.recent(&member, now()).cloned();
    current.observed.pull_refusal = refused.pull(&current.observed.record);
    current.observed.kept_out_since = kept_out::since(&current, refused.lasting(NEW_MEMBER, now()));
    current.observed.pods = current.with_outdated_pods(&cluster, &ctx.init_image);
    current.observed.archive = Box::pin(archive(&current, &ctx.backup.watches, from)).await;
    cluster.problems.extend(needed_backup::problems(&current, &cluster.held_encryption));
    let report = ctx.backup.watches.report(&cluster.uid);
    databases::add_store(&mut current.observed.space, &report);
    let narrowed = divergence::narrow(current.observed.archive.clone(), &current, &report);
    let open_choice = narrowed.as_ref().err().cloned();
    current.observed.archive =
        narrowed.unwrap_or_else(|asked| planner::Archive::Unknown(asked.problem));

    Box::pin(healing::observe(&mut current, &mut cluster, ctx, history)).await?;
    let may_run = Box::pin(evidence::collect(&current, &cluster, ctx, history)).await?;
    may_run.add_to(&mut current.observed, now());
    let reading = history.store_reader.read(&current, &cluster, &ctx.backup.watches);
    current.observed.read_back = Box::pin(reading).await;

    let running = Box::pin(adoption::find(client, &current, &cluster, caches)).await;
    let adoption_obstacle = running.clone().and_then(Result::err);
    current.observed.running = running.map(|it| it.map_err(Obstacle::into_message));
    let backups = backup_context(&cluster, ctx);
    (current.observed.source, current.chosen) =
        Box::pin(restore_source::find(&current, &backups, history)).await;
    cluster.problems.extend(history.start.problem.take());
    let check = PreflightCheck {
        client,
        cluster: &cluster,
        current: &current,
        init_image: &ctx.init_image,
    };
    current.preflight = Box::pin(check.run(&report, &mut history.no_room, now())).await;
    let (mut plan, prospects) = plan(&cluster, &current, now());
    let must_choose_history = open_choice.is_some();
    let of_plan = match open_choice.filter(|_| awaits_archive(&plan)) {
        Some(asked) => {
            // The planner waits as it does for any unknown archive, and would blame the sidecar.
            plan.message =
                format!("{}: run {}", asked.problem, question::command(&current.cluster));
            Some(asked)
        }
        None => question_of(&plan, &cluster, &current.cluster, history.start.question.take()),
    };
    Ok(Some(Decision {
        current,
        cluster,
        plan,
        prospects,
        must_choose_history,
        adoption_obstacle,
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
    cluster: &ValidatedCluster,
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

/// The spec as far as it can be followed now, and what is wrong with it.
fn validated(current: &ClusterState, ctx: &Context, history: &History) -> ValidatedCluster {
    let tls = current.certificates.tls.clone();
    let cluster = ValidatedCluster { tls, ..validate(&current.cluster) };
    let cluster = with_modes(cluster, current);
    let problems = certificate_problems(&current.certificates)
        .chain(foreign_data::problem(&current.name, &current.pods))
        .chain(volume_sizes::problems(&cluster, current, &history.refused_sizes))
        .chain(freeze::problem(&current.cluster))
        .chain(name_clash::problem(&ctx.caches, &current.cluster))
        .chain(earlier_cluster::problem(&ctx.caches, &current.cluster))
        .chain(pitfalls::find(&current.cluster));
    let cluster = ValidatedCluster {
        sees_nodes: ctx.caches.nodes.is_some(),
        restores_with_etcdutl: ctx.restores_with_etcdutl,
        problems: cluster.problems.iter().cloned().chain(problems).collect(),
        ..cluster
    };
    cluster.for_new_pods(&current.observed, PodTemplate::read(&current.cluster))
}

/// The planner's decision, which nothing here overrides: the model checks exactly this function.
fn plan(
    cluster: &ValidatedCluster,
    current: &ClusterState,
    now: Timestamp,
) -> (Plan, Vec<Prospect>) {
    let circumstances = circumstances(cluster, current, now);
    let (desired, observed) = (&cluster.desired, &current.observed);
    let plan = planner::plan(desired, observed, &circumstances, now);
    (plan, planner::prospects(desired, observed, &circumstances, now))
}

/// What the planner must know besides the spec and the observations.
fn circumstances(
    cluster: &ValidatedCluster,
    current: &ClusterState,
    now: Timestamp,
) -> Circumstances {
    let mut all = Circumstances {
        in_place: in_place::read(current, now),
        modes: cluster.modes.clone(),
        healing: current.healing.clone(),
        preflight: current.preflight.clone(),
        ..Circumstances::default()
    };
    all.healing.foreign_data = foreign_data::numbers(&current.pods);
    all.failed_copy = freeze::problem(&current.cluster).map(|problem| problem.message);
    all.blocked = cluster.blocked().map(|problem| problem.message.clone());
    all.refused_login = root_user::refusal(current);
    all.certificates = current.certificates.problem().map(|problem| {
        if problem.concerns_members {
            UnusableCertificates::OfMembers(problem.message.clone())
        } else {
            UnusableCertificates::OfOperator(problem.message.clone())
        }
    });
    all
}

/// What is wrong with the certificates and the credentials.
fn certificate_problems(certificates: &Certificates) -> impl Iterator<Item = SpecProblem> {
    certificates.problems.iter().map(|problem| SpecProblem {
        condition: problem.condition,
        reason: problem.reason,
        message: problem.message.clone(),
        blocks: problem.condition == TLS_READY && !certificates.is_starting
            || problem.reason == reason::TOKEN_KEY_UNUSABLE,
    })
}

/// What the functions for backups need.
pub fn backup_context<'a>(cluster: &'a ValidatedCluster, ctx: &'a Context) -> BackupContext<'a> {
    BackupContext { client: &ctx.client, caches: &ctx.caches, memory: &ctx.backup, cluster }
}
