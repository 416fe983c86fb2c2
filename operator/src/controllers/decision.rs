//! Reads all that the next step of a cluster depends on, and decides.

use std::sync::Arc;

use api::resources::{Cluster, status::Question};
use jiff::Timestamp;
use kube::runtime::reflector::ObjectRef;
use planner::{Input, Plan, UnusableCertificates};

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::observation::{Observation, observe};
use crate::error::Error;
use crate::inquire::inquire;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::adoption::migration;
use crate::observe::answers::Answers;
use crate::observe::backups::in_place;
use crate::observe::history::History;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::state::ClusterState;
use crate::spec::Effective;
use crate::status::root_user;

pub struct Decision {
    pub current: ClusterState,
    /// The spec as far as it can be followed.
    pub cluster: Effective,
    pub plan: Plan,
    /// What was found out with that spec at hand.
    pub answers: Answers,
    /// Which history a recovery restores, if the user has to choose.
    pub open_choice: Option<Question>,
}

impl Decision {
    #[must_use]
    pub fn with_object(self, cluster: Arc<Cluster>) -> Self {
        Self { current: ClusterState { cluster, ..self.current }, ..self }
    }

    /// Decides again, since Kubernetes has refused a pod or its PVC.
    #[must_use]
    pub fn after_refusal(mut self, refusal: planner::PodRefusal) -> Self {
        self.current.observed.pod_refusal = Some(refusal);
        self.plan = planner::plan(&input(&self.cluster, &self.current, &self.answers, now()));
        self
    }
}

pub async fn decide(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    from: ReadFrom,
    history: &mut History,
) -> Result<Option<Decision>, Error> {
    let Some(seen) = Box::pin(observe(key, ctx, from, history)).await? else { return Ok(None) };
    let Observation { spec, state, surroundings, open_choice } = seen;
    let cluster = Effective::of(spec, &state, surroundings);
    let current = state.with_outdated_pods(&cluster, &ctx.init_image);
    let at = backup_context(&cluster, ctx);
    let answers =
        Box::pin(inquire(&at, &current, &ctx.init_image, &ctx.moves, from, history)).await?;
    let plan = planner::plan(&input(&cluster, &current, &answers, now()));
    Ok(Some(Decision { current, cluster, plan, answers, open_choice }))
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
        blocked: answers.blocked().map(|problem| problem.message.clone()),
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

pub fn backup_context<'a>(cluster: &'a Effective, ctx: &'a Context) -> BackupContext<'a> {
    BackupContext { client: &ctx.client, caches: &ctx.caches, memory: &ctx.backup, cluster }
}
