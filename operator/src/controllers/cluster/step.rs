//! The one step on a member that a reconcile may take.

use std::sync::Arc;

use kube::runtime::reflector::ObjectRef;
use planner::{Phase, PodRefusal, Step};

use crate::apply::dry_run::DryRun;
use crate::apply::quota::is_exceeded;
use crate::apply::step::StepRunner;
use crate::apply::{authentication, end_members, leave_adopted};
use crate::clock::now;
use crate::controllers::cluster::authentication::declared_users;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context, decide};
use crate::controllers::frozen_users;
use crate::error::Error;
use crate::k8s::is_namespace_ending;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::metrics::{StepResult, step_name};
use crate::observe::history::History;
use crate::observe::members::refused_pods::{NEW_MEMBER, member_key};
use crate::status::outcome::{StepAttempt, StepOutcome};

/// Takes the planned step, if a fresh read confirms it.
pub async fn take(
    decided: Decision,
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    history: &mut History,
) -> Result<(Decision, StepAttempt), Error> {
    if decided.plan.step.is_none() && !is_new_loss(&decided) && !is_missed(&decided) {
        return Ok((decided, Ok(None)));
    }
    // A cluster that is gone has nothing to report. The next reconcile sees that.
    let Some(decided) = Box::pin(decide(key, ctx, ReadFrom::Fresh, history)).await? else {
        return Ok((decided, Ok(None)));
    };
    let Some(step) = decided.plan.step.clone() else { return Ok((decided, Ok(None))) };
    let namespace = &decided.current.name.namespace;
    if ctx.other_operators.fresh_holder(&ctx.client, namespace).await?.is_some() {
        return Ok((decided, Ok(None)));
    }
    let last = &mut history.authentication;
    let mut held = Box::pin(authentication::before_clients(&decided.current, &step, last)).await;
    if matches!(held, Ok(None)) && authentication::admits_clients(&decided.current, &step) {
        held = Box::pin(declared_users(&decided, ctx, &mut history.users).before_clients()).await;
    }
    if !matches!(held, Ok(None)) {
        return Ok((decided, held));
    }
    let sidecar = ctx.backup.watches.client(&decided.cluster.uid);
    let was_refused = decided.current.observed.pod_refusal.is_some();
    let runner = StepRunner {
        client: &ctx.client,
        init_image: &ctx.init_image,
        cluster: &decided.cluster,
        maintenance: &mut history.maintenance,
        raft_snapshots: &mut history.raft_snapshots,
        sidecar,
        current: &decided.current,
        answers: &decided.answers,
        object: Arc::clone(&decided.current.cluster),
    };
    let (attempt, object) = Box::pin(runner.act(&step)).await;
    let decided = decided.with_object(object);
    let outcome = match &attempt {
        Ok(StepOutcome::Done) => StepResult::Done,
        Ok(StepOutcome::NotYet(_) | StepOutcome::Refused(_)) => StepResult::NotYet,
        Err(_) => StepResult::Failed,
    };
    if attempt.as_ref().is_err_and(is_namespace_ending) {
        let current = &decided.current;
        // Kubernetes deletes the pods of a namespace before its Clusters.
        if !current.observed.record.old_members.is_empty()
            && let Err(why) = Box::pin(leave_adopted::leave(&current.etcd, &current.name)).await
        {
            tracing::warn!(name = current.name.name, why, "members remain in the adopted etcd");
        }
        end_members::end_all(&decided.current).await;
    }
    let is_refused =
        matches!(attempt, Ok(StepOutcome::Refused(_))) || attempt.as_ref().is_err_and(is_exceeded);
    if is_refused {
        Box::pin(free_quota(&decided, ctx)).await;
    }
    let generation = decided.current.cluster.metadata.generation;
    let member = member_key(&decided.cluster.desired.template, generation);
    match (&step, &attempt) {
        (Step::CreatePod { .. }, Ok(StepOutcome::Refused(why))) => {
            history.refused_pods.note(NEW_MEMBER, why.clone(), now());
        }
        (Step::CreatePod { .. }, Err(error)) if is_refused => {
            history.refused_pods.note(NEW_MEMBER, PodRefusal::of_pod(error.message()), now());
        }
        // The quota has changed, and an earlier refusal would be blamed on the template.
        (Step::RemoveMember { .. } | Step::CreatePod { .. }, Ok(StepOutcome::Done)) => {
            history.refused_pods.forget(&[NEW_MEMBER, &member]);
        }
        _ => {}
    }
    ctx.metrics.step(step_name(&step), outcome);
    log(key, &step, &attempt, &decided.plan.message);
    if matches!(attempt, Ok(StepOutcome::Done)) {
        Box::pin(frozen_users::warn(&step, &decided.current, ctx)).await;
    }
    match attempt {
        Ok(StepOutcome::Refused(why)) if !was_refused => {
            history.refused_pods.note(&member, why.clone(), now());
            // The status gets the message of the next reconcile now, so that it does not change while
            // the operator tries again.
            Ok((decided.after_refusal(why), Ok(None)))
        }
        attempt => Ok((decided, attempt.map(Some))),
    }
}

/// Lets the sidecar make room for a member that Kubernetes has refused. The next refusal retries after a failure.
async fn free_quota(decided: &Decision, ctx: &Context) {
    let Some(number) = decided.current.observed.next_number() else { return };
    let cluster = &decided.cluster;
    let member = DryRun { client: &ctx.client, cluster, init_image: &ctx.init_image, number };
    if let Err(error) = backup_context(cluster, ctx).leave_quota_to(member).await {
        let (name, error) = (&cluster.name.name, error.message());
        tracing::warn!(
            name,
            error,
            "the sidecar still uses the quota of the members' PriorityClass"
        );
    }
}

/// Whether a member seems to have no pod. The pod is read by name before the status says so.
fn is_missed(decided: &Decision) -> bool {
    decided.plan.phase != Phase::Paused && decided.current.misses_a_pod()
}

/// Whether the status does not say yet that the quorum is lost, or that nothing can be restored.
/// The operator does not report that from a cache, which may lag.
fn is_new_loss(decided: &Decision) -> bool {
    use api::resources::status::Phase::{QuorumLost, Unrecoverable};
    let said = decided.current.cluster.status.as_ref().and_then(|status| status.phase);
    match decided.plan.phase {
        Phase::QuorumLost => said != Some(QuorumLost),
        Phase::Unrecoverable => said != Some(Unrecoverable),
        _ => false,
    }
}

fn log(
    key: &ObjectRef<GuardedCluster>,
    step: &Step,
    attempt: &Result<StepOutcome, Error>,
    why: &str,
) {
    let (namespace, name) = (key.namespace.as_deref().unwrap_or_default(), &key.name);
    match attempt {
        Ok(StepOutcome::Done) => tracing::info!(namespace, name, ?step, "{why}"),
        // This repeats several times a second. The status reports it once.
        Ok(StepOutcome::NotYet(wait) | StepOutcome::Refused(PodRefusal { message: wait, .. })) => {
            tracing::debug!(namespace, name, ?step, wait, "{why}");
        }
        Err(error) => {
            tracing::warn!(namespace, name, ?step, error = error.message(), "failed: {why}");
        }
    }
}
