//! The reconcile of one cluster: read, decide, change, report. Each stage takes values and returns new ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::ResourceExt;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use planner::{Phase, Requeue, Step};

use crate::apply::drill::DrillRunner;
use crate::apply::step::StepRunner;
use crate::apply::{
    authentication, end_members, image_pull, joining, leave_adopted, node_probes, objects,
    pod_metadata, restore_source, takeover, volume_sizes,
};
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context, decide};
use crate::controllers::memory::ClusterMemory;
use crate::controllers::report::{StepAttempt, report, report_undecided};
use crate::controllers::{calm_start, deletion, freeze, pod_shutdown};
use crate::error::Error;
use crate::k8s::requests::Urgency;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::k8s::{finalizer, is_namespace_ending};
use crate::metrics::{StepResult, step_name};
use crate::observe::history::History;
use crate::observe::{self, in_place, name_clash};
use crate::sidecar::state::BackupState;
use crate::status::drills::DrillState;
use crate::status::outcome::StepOutcome;

/// After this time the caches contain what was just written.
const CAUGHT_UP: Duration = Duration::from_millis(200);

/// Brings one cluster one step nearer to its spec: reads, decides, changes, reports.
pub async fn reconcile(guarded: Arc<GuardedCluster>, ctx: Arc<Context>) -> Result<Action, Error> {
    let started = Instant::now();
    if let Err(invalid) = &guarded.0
        && !finalizer::holds_deletion(&guarded)
    {
        tracing::warn!(cluster = guarded.name_any(), error = %invalid.error, "malformed Cluster");
        return Ok(Action::await_change());
    }
    // While the caches are being filled, members that run would seem to be gone. Later this returns
    // at once.
    ctx.filled.cancelled().await;
    let memory = ctx.memories.of(&guarded.uid().unwrap_or_default());
    let memory = &mut *memory.lock().await;
    if !std::mem::replace(&mut memory.is_known, true)
        && let Some(delay) =
            current(&guarded, &ctx).and_then(|it| calm_start::delay(it.0.as_ref().ok()?, &ctx))
    {
        memory.routine_at = Some(Instant::now() + delay);
        return Ok(Action::requeue(delay));
    }
    let is_routine = memory.routine_at.take().is_some_and(|at| at <= Instant::now());
    let urgency = if is_routine { Urgency::Routine } else { Urgency::Event };
    let result = ctx.slots.run(|| urgency.of(Box::pin(managed(&guarded, &ctx, memory)))).await;
    ctx.metrics.reconciled(started.elapsed());
    ctx.progress.reconciled();
    result
}

/// The cluster may have changed while the caches were being filled.
fn current(guarded: &GuardedCluster, ctx: &Context) -> Option<Arc<GuardedCluster>> {
    ctx.caches.clusters.get(&ObjectRef::from_obj(guarded))
}

async fn managed(
    guarded: &GuardedCluster,
    ctx: &Context,
    memory: &mut ClusterMemory,
) -> Result<Action, Error> {
    if is_left_to_another(guarded, ctx).await? {
        let namespace = guarded.namespace().unwrap_or_default();
        ctx.metrics.forget(&namespace, &guarded.name_any());
        let is_unconfirmed = ctx.other_operators.is_unconfirmed(&namespace);
        let requeue = if is_unconfirmed { Requeue::Soon } else { Requeue::AtRest };
        Ok(Action::requeue(memory.requeue.next(requeue, false)))
    } else if finalizer::holds_deletion(guarded) {
        Box::pin(deletion::reconcile(guarded, ctx, &memory.history)).await
    } else {
        Box::pin(one_step(&ObjectRef::from_obj(guarded), ctx, memory)).await
    }
}

/// Whether another operator manages the clusters of this namespace. An Event says so once.
async fn is_left_to_another(cluster: &GuardedCluster, ctx: &Context) -> Result<bool, Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let holder = ctx.other_operators.cached_holder(&ctx.client, &namespace).await?;
    if ctx.other_operators.is_unconfirmed(&namespace) {
        return Ok(holder.is_some());
    }
    let event = ctx.other_operators.event(&cluster.uid().unwrap_or_default(), holder.as_deref());
    if let (Ok(cluster), Some(event)) = (&cluster.0, event) {
        tracing::warn!(namespace, name = cluster.name_any(), "{}", event.note);
        ctx.event_recorder.publish(cluster, &[event]).await;
    }
    Ok(holder.is_some())
}

async fn one_step(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    memory: &mut ClusterMemory,
) -> Result<Action, Error> {
    let history = &mut memory.history;
    let prepared = Box::pin(prepare(key, ctx, history)).await;
    let prepared = match prepared {
        Ok(true) => return Ok(Action::requeue(CAUGHT_UP)),
        Err(conflict @ Error::Conflict { .. }) => return Err(conflict),
        prepared => prepared,
    };
    let decided = match Box::pin(decide(key, ctx, ReadFrom::Cached, history)).await {
        Ok(Some(decided)) => decided,
        Ok(None) => return Ok(Action::await_change()),
        Err(error) => {
            if let Some(problem) = history.refused_writes.note(Some(&error), now()) {
                Box::pin(report_undecided(key, problem, ctx)).await?;
            }
            return Err(error);
        }
    };
    let desired = in_place::read(&decided.current, now()).desired(&decided.cluster.desired);
    let stay = planner::must_keep_running(&desired, &decided.current.observed, now());
    ctx.waiting.decide(&decided.current, &stay);

    // First what surrounds the members, then at most one step on a member.
    let (decided, backups) = Box::pin(backups(decided, ctx, history)).await;
    let drills = Box::pin(drills(&decided, &backups, ctx)).await;
    let is_prepared = prepared.is_ok();
    let surroundings = match prepared {
        Ok(_) => apply_surroundings(&decided, ctx, history).await,
        Err(error) => Err(error),
    };
    let (decided, attempt) = match surroundings {
        // A cluster that may hold data is repaired, whatever is wrong with the objects around it.
        Err(error) if !is_prepared || !decided.current.observed.has_served() => {
            (decided, Err(error))
        }
        surroundings => {
            let (decided, attempt) = Box::pin(step(decided, key, ctx, history)).await?;
            Box::pin(probe_nodes(&decided, ctx, history)).await;
            if decided.plan.phase != Phase::Paused {
                Box::pin(joining::wake_learners(&decided.current.etcd)).await;
            }
            (decided, surroundings.and(attempt))
        }
    };

    let decided = Box::pin(authenticate(decided, ctx, history)).await;
    // While there is a backup policy, the condition `BackupHealthy` has the errors of its objects.
    let of_backups =
        backups.error.as_ref().filter(|_| decided.current.cluster.spec.backup.is_none());
    let refused = history.refused_writes.note(attempt.as_ref().err().or(of_backups), now());
    let decided = decided.with_problem(refused);
    report(&decided, &attempt, &backups, &drills, ctx).await?;
    let has_changed = attempt? == Some(StepOutcome::Done);
    match backups.error {
        Some(error) if !has_changed => return Err(error),
        _ => {}
    }
    let pause = memory.requeue.next(decided.plan.requeue, has_changed);
    let is_at_rest = decided.plan.requeue == Requeue::AtRest && !has_changed;
    memory.routine_at = is_at_rest.then(|| Instant::now() + pause);
    Ok(Action::requeue(if stay.is_empty() { pause } else { pause.min(pod_shutdown::AGAIN) }))
}

/// Ends an overdue freeze, and takes over what an earlier cluster has left. Returns whether anything was changed. No
/// step may be taken until this has succeeded.
async fn prepare(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    history: &History,
) -> Result<bool, Error> {
    let Some(guarded) = ctx.caches.clusters.get(key) else { return Ok(false) };
    let Ok(cluster) = &guarded.0 else { return Ok(false) };
    Ok(Box::pin(freeze::end_if_overdue(cluster, ctx, history)).await?
        || takeover::carry_out(&ctx.client, &ctx.caches, cluster).await?)
}

/// Applies Services, the disruption budget, volume sizes and the pods' metadata. Nothing changes
/// while the cluster is paused or blocked.
async fn apply_surroundings(
    decided: &Decision,
    ctx: &Context,
    history: &mut History,
) -> Result<(), Error> {
    if decided.plan.phase != Phase::Paused && decided.cluster.blocked().is_none() {
        // Also if no backup was found: the spec may name another store by now.
        Box::pin(restore_source::apply(&decided.current, &backup_context(&decided.cluster, ctx)))
            .await?;
    }
    // Clients reach a cluster that serves, whatever the user has to fix.
    let is_failed = decided.plan.phase == Phase::Failed && !decided.current.observed.has_served();
    if is_failed && name_clash::is_held(&ctx.caches, &decided.current.cluster) {
        return objects::give_up_name(&ctx.client, &ctx.caches, &decided.cluster).await;
    }
    if decided.plan.phase == Phase::Paused || is_failed {
        return Ok(());
    }
    // A Service of another owner must not keep a restored member from the other Services.
    let (object, pods) = (&decided.current.cluster, &decided.current.pods);
    let labelled = objects::add_service_labels(&ctx.client, object, pods).await;
    let refused = &mut history.refused_sizes;
    let volumes =
        volume_sizes::follow_spec(&ctx.client, &decided.cluster, &decided.current, refused).await;
    let metadata = pod_metadata::follow_spec(&ctx.client, &decided.cluster, &decided.current).await;
    let pulled = pull_image(decided, ctx, history).await;
    objects::apply_all(&ctx.client, &ctx.caches, &decided.cluster, &decided.current)
        .await
        .and(pulled)
        .and(labelled)
        .and(volumes)
        .and(metadata)
}

/// Creates and deletes the pod that pulls the next member's image, and remembers if Kubernetes refuses it.
async fn pull_image(decided: &Decision, ctx: &Context, history: &mut History) -> Result<(), Error> {
    let Decision { cluster, current, plan } = decided;
    let wanted = plan.image_to_pull.as_ref();
    let refused = &mut history.refused_pods;
    let may_ask = wanted.is_some_and(|it| refused.recent(&it.image.reference, now()).is_none());
    let refusal =
        image_pull::follow_plan(&ctx.client, &ctx.metrics, cluster, current, wanted, may_ask)
            .await?;
    if let Some((why, wanted)) = refusal.zip(wanted) {
        refused.note(&wanted.image.reference, why, now());
    }
    Ok(())
}

/// Applies the backups once the cluster has served. A failure there does not end the reconcile.
async fn backups(
    decided: Decision,
    ctx: &Context,
    history: &mut History,
) -> (Decision, BackupState) {
    let Decision { current, cluster, .. } = &decided;
    let backup_context = backup_context(cluster, ctx);
    let may_change = current.observed.has_served() && !cluster.desired.paused;
    // A sidecar with certificates that cannot be used would reach no member.
    let may_change = may_change && current.certificates.problem().is_none();
    let applying = backup_context.apply(&current.cluster, may_change, &mut history.refused_sizes);
    let (backups, object) = Box::pin(applying).await;
    (decided.with_object(object), backups)
}

/// Starts or ends a restore drill, beside the step of this reconcile.
async fn drills(decided: &Decision, backups: &BackupState, ctx: &Context) -> DrillState {
    let Decision { current, cluster, plan } = decided;
    let at = &backup_context(cluster, ctx);
    let runner =
        DrillRunner { at, current, backups, turns: &ctx.drills, init_image: &ctx.init_image };
    Box::pin(runner.apply(plan.phase)).await
}

/// Switches etcd's authentication on or off. The status says what keeps the operator from it, or that clients are
/// refused.
async fn authenticate(decided: Decision, ctx: &Context, history: &mut History) -> Decision {
    let Decision { current, cluster, plan } = &decided;
    let last = &mut history.authentication;
    let problem =
        authentication::follow_spec(&ctx.client, &ctx.caches, cluster, current, plan, last).await;
    let problem = match problem {
        None => history.client_access.problem(current, now()).await,
        problem => problem,
    };
    decided.with_problem(problem)
}

/// Takes the planned step, if a fresh read confirms it.
async fn step(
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
    if ctx
        .other_operators
        .fresh_holder(&ctx.client, &decided.current.name.namespace)
        .await?
        .is_some()
    {
        return Ok((decided, Ok(None)));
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
    ctx.metrics.step(step_name(&step), outcome);
    log(key, &step, &attempt, &decided.plan.message);
    match attempt {
        Ok(StepOutcome::Refused(why)) if !was_refused => {
            history.refused_pods.note(&decided.cluster.desired.template, why.clone(), now());
            // The status gets the message of the next reconcile now, so that it does not change while
            // the operator tries again.
            Ok((decided.after_refusal(why), Ok(None)))
        }
        attempt => Ok((decided, attempt.map(Some))),
    }
}

/// Makes the nodes of missed members report. Follows [`step`], which has read their pods by name.
async fn probe_nodes(decided: &Decision, ctx: &Context, history: &mut History) {
    if !decided.cluster.desired.paused {
        let there = observe::node_probes::pods(&ctx.caches, &decided.cluster);
        let probes = &mut history.missing_pods.probes;
        node_probes::follow(&ctx.client, &decided.cluster, probes, &there).await;
    }
}

/// Whether a member seems to have no pod. The pod is read by name before the status says so.
fn is_missed(decided: &Decision) -> bool {
    decided.plan.phase != Phase::Paused && decided.current.misses_a_pod()
}

/// Whether the status does not say yet that the quorum is lost, or that nothing can be restored.
/// The operator does not report that from a cache, which may lag.
fn is_new_loss(decided: &Decision) -> bool {
    use api::v1beta1::Phase::{QuorumLost, Unrecoverable};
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
        Ok(StepOutcome::NotYet(wait) | StepOutcome::Refused(wait)) => {
            tracing::debug!(namespace, name, ?step, wait, "{why}");
        }
        Err(error) => {
            tracing::warn!(namespace, name, ?step, error = error.message(), "failed: {why}");
        }
    }
}

/// A failed reconcile is tried again; the status says what failed.
#[allow(clippy::needless_pass_by_value, reason = "the controller hands over these")]
pub fn on_error(cluster: Arc<GuardedCluster>, error: &Error, ctx: Arc<Context>) -> Action {
    ctx.metrics.failed(error.reason());
    let key = ObjectRef::from_obj(cluster.as_ref());
    if matches!(error, Error::Conflict { .. }) || is_namespace_ending(error) {
        tracing::debug!(
            namespace = key.namespace,
            name = key.name,
            error = error.message(),
            "reconciling again"
        );
    } else {
        tracing::warn!(
            namespace = key.namespace,
            name = key.name,
            error = error.message(),
            "reconcile failed"
        );
    }
    Action::requeue(error.retry_after().mul_f64(1.0 + fastrand::f64() / 5.0))
}
