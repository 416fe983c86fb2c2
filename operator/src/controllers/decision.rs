//! Reads all that the next step of a cluster depends on, and decides.

use std::sync::Arc;

use api::condition::{TLS_READY, reason};
use api::v1beta1::Cluster;
use jiff::Timestamp;
use kube::runtime::reflector::{ObjectRef, Store};
use planner::{Observed, Phase, Plan, Requeue};

use crate::apply::sidecar::BackupContext;
use crate::apply::volume_sizes::with_possible_size;
use crate::apply::{restore_source, volume_sizes};
use crate::certificates::cache::Certificates;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::{freeze, without_certificates};
use crate::error::Error;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::backups::archive;
use crate::observe::history::History;
use crate::observe::missing_pods::with_unconfirmed;
use crate::observe::state::ClusterState;
use crate::observe::{adoption, earlier_cluster, in_place, name_clash, node_probes, read};
use crate::spec::pod_template::PodTemplate;
use crate::spec::{SpecProblem, ValidatedCluster, pitfalls, validate};
use crate::status::root_user;

/// What a decision depends on, and the decision.
pub struct Decision {
    /// What was read.
    pub current: ClusterState,
    /// The spec as far as it can be followed.
    pub cluster: ValidatedCluster,
    /// The decision.
    pub plan: Plan,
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

    /// Decides again, since Kubernetes has refused a pod in these words.
    #[must_use]
    pub fn after_refusal(self, why: String) -> Self {
        let observed = Observed { pod_refusal: Some(why), ..self.current.observed };
        let current = ClusterState { observed, ..self.current };
        Self { plan: plan(&self.cluster, &current, now()), current, cluster: self.cluster }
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
    let reading = Box::pin(read(client, caches, &ctx.certificates, key, from, history));
    let Some(current) = reading.await? else { return Ok(None) };
    let shared = Box::pin(history.foreign_services.problem(client, &current, from, now())).await?;
    let old_etcd = Box::pin(history.old_etcd.problem(client, &current, now())).await;
    let mut cluster = validated(&current, ctx, history);
    cluster.problems.extend(old_etcd.into_iter().chain(shared));
    let refused = &history.refused_pods;
    let observed = Observed {
        pods: current.with_outdated_pods(&cluster, &ctx.init_image),
        pod_refusal: refused.recent(&cluster.desired.template, now()).map(str::to_owned),
        pull_refusal: refused.pull(&current.observed.record),
        archive: Box::pin(archive(&current, &ctx.backup.watches, from)).await,
        ..current.observed
    };
    let current = ClusterState { observed, ..current };

    let nodes = caches.nodes.as_ref().map(Store::state);
    let sharing = history.volume_nodes.sharing(client, nodes.as_deref(), &current, now()).await?;
    history.missing_pods.probes.note_answers(&node_probes::pods(caches, &cluster));
    let may_run = Box::pin(history.missing_pods.check(&current, client)).await?;
    let observed = Observed {
        record: with_unconfirmed(current.observed.record, &may_run.unconfirmed, now()),
        still_running: may_run.answering,
        sharing,
        ..current.observed
    };
    let current = ClusterState { observed, ..current };

    let running = Box::pin(adoption::find(client, &current, &cluster, caches)).await;
    let observed = Observed { running, ..current.observed };
    let current = ClusterState { observed, ..current };
    let backups = backup_context(&cluster, ctx);
    let (source, chosen) =
        Box::pin(restore_source::find(&current, &backups, &mut history.pinned_backup)).await;
    let observed = Observed { source, ..current.observed };
    let current = ClusterState { observed, chosen, ..current };
    let plan = plan(&cluster, &current, now());
    Ok(Some(Decision { current, cluster, plan }))
}

/// The spec as far as it can be followed now, and what is wrong with it.
fn validated(current: &ClusterState, ctx: &Context, history: &History) -> ValidatedCluster {
    let cluster = validate(&current.cluster);
    let cluster = with_possible_size(cluster, &current.claims);
    let problems = certificate_problems(&current.certificates)
        .chain(volume_sizes::problems(&cluster, current, &history.refused_sizes))
        .chain(freeze::problem(&current.cluster))
        .chain(name_clash::problem(&ctx.caches, &current.cluster))
        .chain(earlier_cluster::problem(&ctx.caches, &current.cluster))
        .chain(pitfalls::find(&current.cluster, now()));
    let cluster = ValidatedCluster {
        tls: current.certificates.tls.clone(),
        sees_nodes: ctx.caches.nodes.is_some(),
        restores_with_etcdutl: ctx.restores_with_etcdutl,
        problems: cluster.problems.iter().cloned().chain(problems).collect(),
        ..cluster
    };
    cluster.for_new_pods(&current.observed, PodTemplate::read(&current.cluster))
}

/// The next step, as far as the spec and the certificates allow one.
fn plan(cluster: &ValidatedCluster, current: &ClusterState, now: Timestamp) -> Plan {
    // Also if its first member runs by now: the running etcd may have taken writes since the copy.
    if let Some(problem) = freeze::problem(&current.cluster) {
        return blocked(&problem);
    }
    let plan = match cluster.blocked() {
        Some(problem) if !current.observed.has_served() && !cluster.desired.paused => {
            blocked(problem)
        }
        _ => {
            let in_place = in_place::read(current, now);
            planner::plan_in_place(&cluster.desired, &current.observed, &in_place, now)
        }
    };
    // The planner does not know whether the operator has a password, and would ask for one.
    let plan = match root_user::refusal(current) {
        Some(message) if plan.phase == Phase::Failed && cluster.blocked().is_none() => {
            Plan { message, ..plan }
        }
        _ => plan,
    };
    match current.certificates.problem() {
        Some(problem) => without_certificates::limit(plan, problem, &current.observed),
        None => plan,
    }
}

/// What is wrong with the certificates and the credentials.
fn certificate_problems(certificates: &Certificates) -> impl Iterator<Item = SpecProblem> {
    certificates.problems.iter().map(|problem| SpecProblem {
        condition: problem.condition,
        reason: problem.reason,
        message: problem.message.clone(),
        blocks: problem.condition == TLS_READY || problem.reason == reason::TOKEN_KEY_UNUSABLE,
    })
}

fn blocked(problem: &SpecProblem) -> Plan {
    Plan {
        phase: Phase::Failed,
        message: problem.message.clone(),
        step: None,
        image_to_pull: None,
        requeue: Requeue::AtRest,
    }
}

/// What the functions for backups need.
pub fn backup_context<'a>(cluster: &'a ValidatedCluster, ctx: &'a Context) -> BackupContext<'a> {
    BackupContext { client: &ctx.client, caches: &ctx.caches, memory: &ctx.backup, cluster }
}
