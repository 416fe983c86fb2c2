//! Reconciles an `EtcdRestore`: decides whether it is meant for the cluster, has its data checked, and reports the
//! progress. The cluster's reconcile carries it out, and the cluster's status is the record.

pub mod next_step;

use std::sync::Arc;
use std::time::Duration;

use api::resources::{Cluster, EtcdRestore, EtcdRestorePhase, EtcdRestoreStatus};
use api::sidecar_protocol::BackupOrder;
use kube::ResourceExt;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;

use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::backup_context;
use crate::controllers::etcd_restore::next_step::{RestoreStep, next, with_phase};
use crate::error::Error;
use crate::inquire::restore_source::check::{CheckError, check};
use crate::k8s::events::ClusterEvent;
use crate::k8s::is_namespace_ending;
use crate::k8s::objects::Objects;
use crate::k8s::watches::GuardedRestore;
use crate::observe::backups::in_place::next_in_line;
use crate::spec::{Effective, Spec, in_place};
use crate::status::ready;

/// The progress comes from the cache of clusters, so looking often costs no call.
const FOLLOW: Duration = Duration::from_millis(250);
const AGAIN: Duration = Duration::from_secs(1);

pub async fn reconcile(guarded: Arc<GuardedRestore>, ctx: Arc<Context>) -> Result<Action, Error> {
    let Ok(request) = &guarded.0 else {
        tracing::warn!(restore = guarded.name_any(), "malformed EtcdRestore");
        return Ok(Action::await_change());
    };
    ctx.filled.cancelled().await;
    let namespace = request.namespace().unwrap_or_default();
    let key = ObjectRef::new(&request.spec.cluster_name).within(&namespace);
    if in_place::phase(request).is_some_and(EtcdRestorePhase::is_final) {
        return Ok(Action::await_change());
    }
    if ctx.other_operators.cached_holder(&ctx.client, &namespace).await?.is_some() {
        return Ok(Action::requeue(AGAIN));
    }
    let guarded = ctx.caches.clusters.get(&key);
    let cluster = guarded.as_ref().and_then(|guarded| guarded.0.as_ref().ok());
    let first = cluster.and_then(|cluster| next_in_line(&ctx.caches, cluster));
    let (step, status) = next(request, cluster, first.as_ref(), now());
    let status = match (step, cluster) {
        (RestoreStep::Check, Some(cluster)) => {
            // The cluster's reconcile starts the restore server.
            ctx.backup.watches.trigger(&key);
            Box::pin(checked(request, cluster, status, &ctx)).await
        }
        (RestoreStep::Begin, _) => {
            ctx.backup.watches.trigger(&key);
            status
        }
        (RestoreStep::BackUp, Some(cluster)) => {
            back_up(request, cluster, &ctx).await;
            status
        }
        _ => status,
    };
    let is_running =
        matches!(status.phase, Some(EtcdRestorePhase::Saving | EtcdRestorePhase::Restoring));
    report(request, status, &ctx).await?;
    Ok(Action::requeue(if is_running && step == RestoreStep::Report { FOLLOW } else { AGAIN }))
}

async fn checked(
    request: &EtcdRestore,
    cluster: &Cluster,
    status: EtcdRestoreStatus,
    ctx: &Context,
) -> EtcdRestoreStatus {
    let validated = Effective::without_members(Spec::validate(cluster));
    match check(cluster, request, &backup_context(&validated, ctx), now()).await {
        Ok(data) => {
            let message = format!(
                "the requested data is intact, so the restore begins next: {}",
                data.message
            );
            let mut status = with_phase(status, EtcdRestorePhase::Pending, message);
            status.selected = Some(data);
            status
        }
        Err(CheckError::Waiting(why)) => with_phase(status, EtcdRestorePhase::Checking, why),
        Err(CheckError::Refused(why)) => next_step::refused(status, &why),
    }
}

/// Orders a backup of the restored data, unless the sidecar takes one anyway. A failure is retried, and reported if it lasts.
async fn back_up(request: &EtcdRestore, cluster: &Cluster, ctx: &Context) {
    let Some(sidecar) = ctx.backup.watches.client(&cluster.uid().unwrap_or_default()) else {
        return;
    };
    let Some(etcd) = cluster.status.as_ref().and_then(|status| status.cluster_id.clone()) else {
        return;
    };
    let id = format!("{}{etcd}", BackupOrder::FIRST_OF);
    let order =
        BackupOrder { reason: "on-demand".into(), member: None, etcd_cluster_id: Some(etcd) };
    if let Err(error) = sidecar.order(&id, &order, Duration::ZERO).await {
        tracing::debug!(restore = request.name_any(), %error, "cannot order a backup yet");
    }
}

async fn report(
    request: &EtcdRestore,
    mut status: EtcdRestoreStatus,
    ctx: &Context,
) -> Result<(), Error> {
    status.observed_generation = request.metadata.generation;
    status.conditions = ready::of_restore(request, &status, now());
    if request.status.as_ref() == Some(&status) {
        return Ok(());
    }
    let event = status.phase.filter(|phase| phase.is_final()).map(|phase| ClusterEvent {
        warning: phase != EtcdRestorePhase::Succeeded,
        reason: phase.as_str(),
        note: status.message.clone().unwrap_or_default(),
        pod: None,
    });
    let changed = EtcdRestore { status: Some(status), ..request.clone() };
    let all = Objects::in_namespace_of(&ctx.client, request);
    all.replace_status(&changed, "writing the status of an EtcdRestore").await?;
    ctx.event_recorder.publish(request, event.as_slice()).await;
    Ok(())
}

#[allow(clippy::needless_pass_by_value, reason = "the controller hands over these")]
pub fn on_error(request: Arc<GuardedRestore>, error: &Error, ctx: Arc<Context>) -> Action {
    ctx.metrics.failed(error.reason());
    if !matches!(error, Error::Conflict { .. }) && !is_namespace_ending(error) {
        let (namespace, name) = (request.namespace().unwrap_or_default(), request.name_any());
        tracing::warn!(
            namespace,
            name,
            error = error.message(),
            "reconciling an EtcdRestore failed"
        );
    }
    Action::requeue(error.retry_after())
}
