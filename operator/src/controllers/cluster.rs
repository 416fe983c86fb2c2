//! The reconcile of one cluster: read, decide, change, report. Each stage takes values and returns new ones.

mod authentication;
mod backups;
mod drills;
mod leftover;
mod modes;
mod postponed;
mod start;
mod step;
mod supporting_objects;

use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::ResourceExt;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use planner::{Phase, Requeue};

use crate::apply::{defaults, joining, takeover, volume_lifetime};
use crate::clock::now;
use crate::controllers::cluster::postponed::PostponedError;
use crate::controllers::context::Context;
use crate::controllers::decision::decide;
use crate::controllers::memory::ClusterMemory;
use crate::controllers::report::{Done, report, report_undecided};
use crate::controllers::{
    backoff, deletion, earlier_data, evidence, freeze, pod_shutdown, staggered_start,
};
use crate::error::Error;
use crate::k8s::requests::Urgency;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::k8s::{finalizer, is_namespace_ending};
use crate::observe::history::History;
use crate::observe::state::ClusterState;
use crate::spec::in_place;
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
            current(&guarded, &ctx).and_then(|it| staggered_start::delay(it.0.as_ref().ok()?, &ctx))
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

/// Ends a reconcile that has no decision to report. Without its failure, the status would stay as it was.
async fn fail(
    key: &ObjectRef<GuardedCluster>,
    error: Error,
    ctx: &Context,
    history: &mut History,
) -> Result<Action, Error> {
    Box::pin(report_undecided(key, &error, ctx, history)).await?;
    Err(error)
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
    let mut postponed = PostponedError::default();
    let is_prepared = match Box::pin(prepare(key, ctx, history)).await {
        Ok(true) => return Ok(Action::requeue(CAUGHT_UP)),
        Err(conflict @ Error::Conflict { .. }) => return Err(conflict),
        prepared => postponed.keep(prepared).is_some(),
    };
    let decided = match Box::pin(decide(key, ctx, ReadFrom::Cached, history)).await {
        Ok(Some(decided)) => decided,
        Ok(None) => return Ok(Action::await_change()),
        Err(error) => return fail(key, error, ctx, history).await,
    };
    if postponed.keep(Box::pin(look_after_volumes(&decided.current, ctx)).await) == Some(true) {
        return Ok(Action::requeue(CAUGHT_UP));
    }
    if is_prepared
        && postponed.keep(Box::pin(leftover::remove(&decided.current, ctx)).await) == Some(true)
    {
        return Ok(Action::requeue(CAUGHT_UP));
    }
    if postponed.keep(Box::pin(start::record(&decided, ctx)).await) == Some(true) {
        return Ok(Action::requeue(CAUGHT_UP));
    }
    let stay = decided.plan.must_stay.clone();
    ctx.waiting.decide(&decided.current, &stay);
    if is_prepared {
        match Box::pin(modes::update(&decided, key, ctx, history)).await {
            Ok(true) => return Ok(Action::requeue(CAUGHT_UP)),
            Err(conflict @ Error::Conflict { .. }) => return Err(conflict),
            // After a lost status, only the record keeps `Allow` from opening secure members.
            Err(error) if modes::would_open_unrecorded(&decided) => {
                return fail(key, error, ctx, history).await;
            }
            unchanged => drop(postponed.keep(unchanged)),
        }
    }

    // First what surrounds the members, then at most one step on a member.
    let (mut decided, backups) = Box::pin(backups::apply(decided, ctx, history)).await;
    let drills = Box::pin(drills::apply(&decided, &backups, ctx)).await;
    let is_surrounded = is_prepared
        && postponed.keep(supporting_objects::apply(&decided, ctx, history).await).is_some();
    let mut outcome = None;
    // A cluster that may hold data is repaired, whatever is wrong with the objects around it.
    if is_surrounded || is_prepared && decided.current.observed.has_served() {
        let attempt;
        (decided, attempt) = match Box::pin(step::take(decided, key, ctx, history)).await {
            Ok(taken) => taken,
            Err(error) => return fail(key, error, ctx, history).await,
        };
        outcome = postponed.keep(attempt).flatten();
        // `take` has read the pods of missed members by name.
        Box::pin(evidence::probe_nodes(&decided.cluster, ctx, history)).await;
        if decided.plan.phase != Phase::Paused {
            Box::pin(joining::wake_learners(&decided.current.etcd)).await;
        }
    }
    let attempt = postponed.or(outcome);

    let users = Box::pin(authentication::apply(&decided, &backups, ctx, history)).await;
    // While there is a backup policy, the condition `BackupHealthy` has the errors of its objects.
    let of_backups =
        backups.error.as_ref().filter(|_| decided.current.cluster.spec.backup.is_none());
    let is_in_place = in_place::running(&decided.current.cluster).is_some();
    let refused =
        history.refused_writes.note(attempt.as_ref().err().or(of_backups), is_in_place, now());
    let later = Box::pin(earlier_data::follow(&decided, &backups, ctx, history)).await;
    let problems: Vec<_> = users.problems.into_iter().chain(refused).collect();
    let done = Done {
        attempt: &attempt,
        problems: &problems,
        backups: &backups,
        drills: &drills,
        later: &later,
        rotations: users.rotations.as_ref(),
    };
    Box::pin(report(&decided, done, ctx, history)).await?;
    let has_changed = attempt? == Some(StepOutcome::Done);
    match backups.error {
        Some(error) if !has_changed => return Err(error),
        _ => {}
    }
    let is_near = evidence::is_about_to_change(&decided.current, history);
    let requeue = if is_near || users.is_busy { Requeue::Soon } else { decided.plan.requeue };
    let pause = memory.requeue.next(requeue, has_changed);
    let pause = decided.answers.start.due_in.map_or(pause, |due_in| pause.min(due_in));
    let is_at_rest = requeue == Requeue::AtRest && !has_changed;
    memory.routine_at = is_at_rest.then(|| Instant::now() + pause);
    Ok(Action::requeue(if stay.is_empty() { pause } else { pause.min(pod_shutdown::AGAIN) }))
}

/// Ends an overdue freeze, records the defaults, and takes over what an earlier cluster has left. Returns whether anything
/// was changed. No step may be taken until this has succeeded.
async fn prepare(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    history: &History,
) -> Result<bool, Error> {
    let Some(guarded) = ctx.caches.clusters.get(key) else { return Ok(false) };
    let Ok(cluster) = &guarded.0 else { return Ok(false) };
    Ok(Box::pin(freeze::end_if_overdue(cluster, ctx, history)).await?
        || Box::pin(defaults::record(&ctx.client, &ctx.caches, cluster)).await?
        || takeover::carry_out(&ctx.client, &ctx.caches, cluster).await?)
}

/// Returns whether the Cluster was changed.
async fn look_after_volumes(current: &ClusterState, ctx: &Context) -> Result<bool, Error> {
    let uid = current.cluster.uid().unwrap_or_default();
    volume_lifetime::disown(&ctx.client, &uid, &current.claims).await?;
    volume_lifetime::end_inherited_freeze(&ctx.client, current).await?;
    volume_lifetime::update_finalizer(&ctx.client, &current.cluster).await
}

/// A failed reconcile is tried again; the status says what failed.
#[allow(clippy::needless_pass_by_value, reason = "the controller hands over these")]
pub fn on_error(cluster: Arc<GuardedCluster>, error: &Error, ctx: Arc<Context>) -> Action {
    ctx.metrics.failed(error.reason());
    let key = ObjectRef::from_obj(cluster.as_ref());
    let (namespace, name, message) = (key.namespace, key.name, error.message());
    if matches!(error, Error::Conflict { .. }) || is_namespace_ending(error) {
        tracing::debug!(namespace, name, error = message, "reconciling again");
    } else {
        tracing::warn!(namespace, name, error = message, "reconcile failed");
    }
    Action::requeue(backoff::after_error(error, cluster.0.as_ref().ok()))
}
