//! Reconciles a `Backup`: the sidecar of its cluster stores the backup, and the status shows the progress. `Backup`
//! objects that the operator created for stored backups order nothing.

pub mod next_step;
pub mod recreated;
pub mod unfinished;

use std::sync::Arc;
use std::time::Duration;

use api::names::{annotations, finalizers};
use api::resources::status::Phase;
use api::resources::{Backup, BackupPhase, BackupStatus, Cluster};
use api::sidecar_protocol::{BackupOrder, BackupRequest, store_identity};
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use planner::{OrderRetry, OrderState, OrderStep};
use serde_json::json;

use crate::apply::backup_objects;
use crate::apply::backup_objects::diff;
use crate::clock;
use crate::controllers::backup::next_step::{BackupSource, BackupStep, next};
use crate::controllers::context::Context;
use crate::controllers::decision::backup_context;
use crate::error::{Error, SidecarError};
use crate::k8s::events::ClusterEvent;
use crate::k8s::objects::Objects;
use crate::k8s::watches::{GuardedBackup, GuardedCluster};
use crate::k8s::{finalizer, is_namespace_ending};
use crate::observe::backups::archive;
use crate::sidecar::client::SidecarClient;
use crate::spec::{Effective, Spec, backup, store_url};
use crate::status::ready;

/// How long one reconcile waits for the end of an upload. A longer wait would delay the end of the process.
const WAIT: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_secs(3);
/// Backups of deleted clusters may wait for ever for a sidecar that keeps them.
const KEEP_AGAIN: Duration = Duration::from_secs(30);
const AT_ONCE: Duration = Duration::from_millis(50);
/// The sidecar retries, so a failure is final.
const RETRY: OrderRetry = OrderRetry { after: None, until: None };

pub async fn reconcile(guarded: Arc<GuardedBackup>, ctx: Arc<Context>) -> Result<Action, Error> {
    let Ok(cached) = &guarded.0 else {
        tracing::warn!(backup = guarded.name_any(), "malformed Backup");
        if guarded.meta().deletion_timestamp.is_some() {
            finalizer::remove(&ctx.client, guarded.as_ref(), finalizers::STORED_BACKUP).await?;
        }
        return Ok(Action::await_change());
    };
    ctx.filled.cancelled().await;
    if next_step::is_done(cached) {
        return Ok(Action::await_change());
    }
    if waits_for_a_sidecar(cached, &ctx) {
        return Ok(Action::requeue(AGAIN));
    }
    let namespace = cached.namespace().unwrap_or_default();
    if ctx.other_operators.cached_holder(&ctx.client, &namespace).await?.is_some() {
        return Ok(Action::requeue(AGAIN));
    }
    Box::pin(one_step(cached, &ctx)).await
}

/// Thousands of recreated objects may wait for a cluster that never comes back, so this reads only the caches.
fn waits_for_a_sidecar(backup: &Backup, ctx: &Context) -> bool {
    let uid = cluster_of(backup, ctx).and_then(|cluster| cluster.uid());
    backup.metadata.deletion_timestamp.is_none()
        && ready::has_status(backup, &recreated::waiting(backup))
        && uid.and_then(|uid| ctx.backup.watches.client(&uid)).is_none()
}

fn cluster_of(backup: &Backup, ctx: &Context) -> Option<Arc<GuardedCluster>> {
    let namespace = backup.namespace().unwrap_or_default();
    ctx.caches.clusters.get(&ObjectRef::new(&backup.spec.cluster_name).within(&namespace))
}

async fn one_step(cached: &Backup, ctx: &Context) -> Result<Action, Error> {
    let backups = Objects::<Backup>::in_namespace_of(&ctx.client, cached);
    let read = backups.get(&cached.name_any(), "reading the backup").await?;
    let Some(backup) = read else { return Ok(Action::await_change()) };
    let (source, sidecar) = source(&backup, ctx).await;
    match (next(&backup, &source, clock::now(), ctx.started), sidecar) {
        (BackupStep::None, _) => Ok(Action::await_change()),
        (BackupStep::AddFinalizer, _) => {
            finalizer::add(&ctx.client, &backup, finalizers::STORED_BACKUP).await?;
            Ok(Action::requeue(AT_ONCE))
        }
        (BackupStep::Release(event), _) => release(&backup, event, ctx).await,
        (BackupStep::Report(status), _) => report(&backup, *status, ctx).await,
        (BackupStep::Annotate(value), _) => annotate(&backup, &value, ctx).await,
        (BackupStep::LookUp, sidecar) => look_up(&backup, sidecar.as_deref(), ctx).await,
        (BackupStep::Remove(id), _) if is_in_another_store(&backup, ctx) => {
            release(&backup, Some(next_step::in_another_store(&backup, &id)), ctx).await
        }
        (BackupStep::Remove(id), Some(sidecar)) => remove(&backup, &id, &sidecar, ctx).await,
        (BackupStep::SetKept(is_kept), Some(sidecar)) if !is_in_another_store(&backup, ctx) => {
            set_kept(&backup, is_kept, &sidecar, ctx).await
        }
        (BackupStep::SetKept(_), _) => Ok(Action::requeue(KEEP_AGAIN)),
        (BackupStep::Order, Some(sidecar)) => order(&backup, &source, &sidecar, ctx).await,
        (BackupStep::Remove(id), None)
            if next_step::is_late(&backup, clock::now(), ctx.started) =>
        {
            let note =
                format!("the stored backup {id} remains, because no backup sidecar is running");
            release(&backup, Some(next_step::kept(note)), ctx).await
        }
        (BackupStep::Wait | BackupStep::Remove(_) | BackupStep::Order, _) => {
            Ok(Action::requeue(AGAIN))
        }
    }
}

/// The state of the cluster that the backup is of, and the client of its sidecar.
async fn source(backup: &Backup, ctx: &Context) -> (BackupSource, Option<Arc<SidecarClient>>) {
    let Some(guarded) = cluster_of(backup, ctx) else { return (BackupSource::NoCluster, None) };
    let Ok(cluster) = &guarded.0 else { return (BackupSource::NoPolicy, None) };
    let uid = cluster.uid().unwrap_or_default();
    let phase = cluster.status.as_ref().and_then(|status| status.phase);
    let is_hibernated = cluster.spec.hibernated && phase == Some(Phase::Hibernated);
    match sidecar(cluster, ctx).await {
        // The sidecar still removes backups of a cluster that is being deleted, and takes no orders for it.
        Ok(Some(sidecar)) if cluster.metadata.deletion_timestamp.is_some() => {
            (BackupSource::Deleted { uid }, Some(sidecar))
        }
        _ if cluster.metadata.deletion_timestamp.is_some() => (BackupSource::Deleted { uid }, None),
        _ if cluster.spec.backup.is_none() => (BackupSource::NoPolicy, None),
        Ok(Some(sidecar)) if is_hibernated => (BackupSource::Hibernated { uid }, Some(sidecar)),
        Ok(Some(sidecar)) => (BackupSource::Ready { uid }, Some(sidecar)),
        Ok(None) => {
            (BackupSource::Unreachable("the backup sidecar is not running yet, or must be replaced; see the Cluster's condition BackupHealthy".into()), None)
        }
        Err(error) => (BackupSource::Unreachable(error.message()), None),
    }
}

/// Whether the cluster's policy names another store than the backup's. The sidecar would not find the backup there, and
/// would report it as removed.
fn is_in_another_store(backup: &Backup, ctx: &Context) -> bool {
    let Some(guarded) = cluster_of(backup, ctx) else { return false };
    let Ok(cluster) = &guarded.0 else { return false };
    match backup::place(cluster, &ctx.backup.defaults) {
        Some(Ok(policy)) => !diff::lies_in(backup, &store_identity(&policy.store)),
        _ => false,
    }
}

async fn sidecar(cluster: &Cluster, ctx: &Context) -> Result<Option<Arc<SidecarClient>>, Error> {
    backup_context(&Effective::without_members(Spec::validate(cluster)), ctx).sidecar().await
}

/// The store that the sidecar has yet to move to. The cache may lack an edit that was applied together with the `Backup`.
async fn awaited_store(backup: &Backup, ctx: &Context) -> Result<Option<String>, Error> {
    let clusters = Objects::<Cluster>::in_namespace_of(&ctx.client, backup);
    let read = clusters.get(&backup.spec.cluster_name, "reading the cluster").await?;
    Ok(read.and_then(|cluster| {
        backup_context(&Effective::without_members(Spec::validate(&cluster)), ctx)
            .awaited_store(&cluster)
    }))
}

/// Orders the backup, or asks for the state of the order: the object's UID is the ID of the order. If the store changes
/// meanwhile, the next sidecar does not know the order, and takes the backup again.
async fn order(
    backup: &Backup,
    source: &BackupSource,
    sidecar: &SidecarClient,
    ctx: &Context,
) -> Result<Action, Error> {
    if let Some(store) = Box::pin(awaited_store(backup, ctx)).await? {
        let store = store_url::readable(&store);
        let message = format!(
            "waiting for the backup sidecar to open {store}; see the Cluster's condition BackupHealthy"
        );
        return report(backup, next_step::pending_status(backup, message), ctx).await;
    }
    let order = BackupOrder { reason: "on-demand".into(), ..BackupOrder::default() };
    let is_new = backup.status.as_ref().and_then(|status| status.phase).is_none();
    let wait = if is_new { Duration::ZERO } else { WAIT };
    let id = backup.uid().unwrap_or_default();
    let status = match sidecar.order(&id, &order, wait).await {
        Ok(request) => status_of(&request, source),
        Err(error) => {
            next_step::pending_status(backup, format!("waiting for the backup sidecar: {error}"))
        }
    };
    report(backup, status, ctx).await
}

fn status_of(request: &BackupRequest, source: &BackupSource) -> BackupStatus {
    let state = archive::order_state(request);
    let step = OrderStep::next(Some(&state), &RETRY, clock::now());
    if let (OrderStep::Done(_), Some(stored)) = (step, &request.backup) {
        return diff::status_of(stored);
    }
    let (phase, usual) = match (step, &state) {
        (OrderStep::GiveUp, _) => (BackupPhase::Failed, "the backup sidecar stored no backup"),
        (_, OrderState::Uploading) => (BackupPhase::Uploading, "the snapshot is being stored"),
        _ => (BackupPhase::Pending, "waiting for its turn"),
    };
    BackupStatus {
        phase: Some(phase),
        message: Some(request.message.clone().unwrap_or_else(|| usual.into())),
        cluster_uid: source.uid().map(str::to_owned),
        reason: Some("on-demand".into()),
        ..BackupStatus::default()
    }
}

async fn report(backup: &Backup, status: BackupStatus, ctx: &Context) -> Result<Action, Error> {
    let before = backup.status.as_ref().and_then(|status| status.phase);
    let phase = status.phase;
    let message = status.message.clone().unwrap_or_default();
    if !ready::has_status(backup, &status) || next_step::is_behind(backup) {
        backup_objects::write_status(&ctx.client, backup, status).await?;
    }
    let event = match phase {
        Some(BackupPhase::Stored | BackupPhase::Verified) if before != phase => {
            ClusterEvent::normal("BackupStored", "the backup was stored")
        }
        Some(BackupPhase::Failed) if before != phase => {
            ClusterEvent::warning("BackupFailed", message)
        }
        _ if phase.is_some_and(next_step::is_end) => return Ok(Action::await_change()),
        Some(BackupPhase::Uploading) => return Ok(Action::requeue(AT_ONCE)),
        _ => return Ok(Action::requeue(AGAIN)),
    };
    ctx.event_recorder.publish(backup, &[event]).await;
    Ok(Action::await_change())
}

async fn annotate(backup: &Backup, value: &str, ctx: &Context) -> Result<Action, Error> {
    let change = json!({"metadata": {"annotations": {annotations::STORED_AS: value}}});
    let backups = Objects::<Backup>::in_namespace_of(&ctx.client, backup);
    backups.patch(backup, change, "noting which backup was stored").await?;
    Ok(Action::requeue(AT_ONCE))
}

async fn look_up(
    backup: &Backup,
    sidecar: Option<&SidecarClient>,
    ctx: &Context,
) -> Result<Action, Error> {
    let status = match next_step::to_look_up(backup).zip(sidecar) {
        Some((stored, sidecar)) => recreated::look_up(stored, sidecar).await,
        None => recreated::waiting(backup),
    };
    report(backup, status, ctx).await
}

/// Keeps the stored backup for good or ends that, and reports it.
async fn set_kept(
    backup: &Backup,
    is_kept: bool,
    sidecar: &SidecarClient,
    ctx: &Context,
) -> Result<Action, Error> {
    let status = backup.status.clone().unwrap_or_default();
    let id = status.id.as_deref().unwrap_or_default();
    match sidecar.set_kept(id, status.cluster_uid.as_deref(), is_kept).await {
        Ok(()) => {
            report(backup, BackupStatus { kept: is_kept, released: !is_kept, ..status }, ctx).await
        }
        Err(error) => {
            tracing::warn!(
                backup = id,
                is_kept,
                "applying spec.keep failed and will be retried: {error}"
            );
            Ok(Action::requeue(KEEP_AGAIN))
        }
    }
}

async fn remove(
    backup: &Backup,
    id: &str,
    sidecar: &SidecarClient,
    ctx: &Context,
) -> Result<Action, Error> {
    match sidecar.remove(id).await {
        Ok(()) => release(backup, None, ctx).await,
        Err(SidecarError::Refused { status, message, .. }) if status.is_client_error() => {
            let note = format!("the stored backup {id} remains: {message}");
            release(backup, Some(next_step::kept(note)), ctx).await
        }
        Err(error) if next_step::is_late(backup, clock::now(), ctx.started) => {
            let note =
                format!("the stored backup {id} remains, because it could not be removed: {error}");
            release(backup, Some(next_step::kept(note)), ctx).await
        }
        Err(_) => Ok(Action::requeue(AGAIN)),
    }
}

async fn release(
    backup: &Backup,
    event: Option<ClusterEvent>,
    ctx: &Context,
) -> Result<Action, Error> {
    if let Some(event) = event {
        ctx.event_recorder.publish(backup, &[event]).await;
    }
    finalizer::remove(&ctx.client, backup, finalizers::STORED_BACKUP).await?;
    Ok(Action::await_change())
}

#[allow(clippy::needless_pass_by_value, reason = "the controller hands over these")]
pub fn on_error(backup: Arc<GuardedBackup>, error: &Error, ctx: Arc<Context>) -> Action {
    ctx.metrics.failed(error.reason());
    if !matches!(error, Error::Conflict { .. }) && !is_namespace_ending(error) {
        let (namespace, name) = (backup.namespace().unwrap_or_default(), backup.name_any());
        tracing::warn!(namespace, name, error = error.message(), "a reconcile of a Backup failed");
    }
    Action::requeue(error.retry_after().mul_f64(1.0 + fastrand::f64() / 5.0))
}
