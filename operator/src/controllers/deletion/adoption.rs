//! A Cluster that takes over a running etcd is deleted before the old members are removed.

use std::sync::Arc;

use api::names::finalizers;
use api::resources::Cluster;
use jiff::SignedDuration;
use kube::ResourceExt;
use kube::runtime::controller::Action;
use planner::names::ClusterName;

use crate::apply::leave_adopted::{Left, leave};
use crate::clock;
use crate::controllers::context::Context;
use crate::controllers::deletion::next_step::AGAIN;
use crate::controllers::deletion::volumes;
use crate::controllers::freeze;
use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::k8s::watches::ReadFrom;
use crate::k8s::{cluster_status, finalizer, name_of};
use crate::observe::etcd::EtcdState;
use crate::observe::history::History;
use crate::observe::old_cluster::{copy_source, old_members};
use crate::observe::{owned_pods, record};

/// After this time the deletion no longer waits for etcd.
const TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Takes the members of the Cluster out of the running etcd, and lets the Cluster go.
///
/// Only the finalizer says that this is needed: an earlier release may have dropped the adoption from the status.
pub async fn cancel(
    cluster: &Arc<Cluster>,
    ctx: &Context,
    history: &History,
) -> Result<Action, Error> {
    let name = name_of(cluster.as_ref());
    if let Some(frozen) = copy_source::frozen(cluster) {
        return match Box::pin(freeze::end(frozen, &name.namespace, ctx, history)).await {
            Ok(()) => {
                let note = "the running etcd was not copied, and accepts writes again".to_owned();
                let event = ClusterEvent::normal("AdoptionCancelled", note);
                release(cluster, Some(event), ctx).await
            }
            Err(why) => {
                let what = "the running etcd may still be refusing writes: to end that, run `etcdctl alarm disarm`";
                give_up(cluster, format!("{what} ({why})"), ctx).await
            }
        };
    }
    // A copy has no members in the running etcd. The finalizer is added before a freeze is recorded, and removed after its end.
    if cluster.spec.copied().is_some() && !has_old_members(cluster) {
        return release(cluster, None, ctx).await;
    }
    let etcd = Box::pin(ask(cluster, &name, ctx)).await?;
    match Box::pin(leave(&etcd, &name)).await {
        Ok(Left::OldMembers) => {
            Box::pin(volumes::delete(cluster, true, ctx)).await?;
            let note =
                "its members have left the running etcd, which continues as before".to_owned();
            release(cluster, Some(ClusterEvent::normal("AdoptionCancelled", note)), ctx).await
        }
        Ok(Left::OwnMembers) => {
            let cluster = forget(cluster, ctx).await?;
            release(&cluster, None, ctx).await
        }
        Err(why) => {
            let note = format!(
                "members of this Cluster may still be members of the etcd that it was taking over: remove them with \
                 `etcdctl member remove` ({why})"
            );
            give_up(cluster, note, ctx).await
        }
    }
}

fn has_old_members(cluster: &Cluster) -> bool {
    let adoption = cluster.status.as_ref().and_then(|status| status.adoption.as_ref());
    adoption.is_some_and(|it| !it.old_members.is_empty())
}

/// Tries again for a minute. Then the Cluster goes, with this warning.
async fn give_up(cluster: &Arc<Cluster>, note: String, ctx: &Context) -> Result<Action, Error> {
    let deleted = cluster.metadata.deletion_timestamp.as_ref();
    let since = deleted.map_or(ctx.started, |time| time.0.max(ctx.started));
    if clock::now().duration_since(since) < TIMEOUT {
        return Ok(Action::requeue(AGAIN));
    }
    let event = ClusterEvent::warning("AdoptionNotCancelled", note);
    let cluster = forget(cluster, ctx).await?;
    Box::pin(release(&cluster, Some(event), ctx)).await
}

/// What the old members and those of the Cluster answer.
pub(super) async fn ask(
    cluster: &Cluster,
    name: &ClusterName,
    ctx: &Context,
) -> Result<EtcdState, Error> {
    let (client, caches, from) = (&ctx.client, &ctx.caches, ReadFrom::Cached);
    let certificates = ctx.certificates.ensure(client, caches, cluster, true, from);
    let certificates = Box::pin(certificates).await?;
    let pods = owned_pods(client, caches, cluster, name, from).await?;
    let known = record::cluster_id(cluster);
    let away = crate::observe::nodes::away(caches, &pods);
    let own = EtcdState::ask(&pods, &away, name, known, certificates.connections.as_ref());
    let own = Box::pin(own).await;
    match &certificates.old_members {
        Some(access) => Ok(Box::pin(old_members::ask(cluster, name, own, access)).await),
        None => Ok(own),
    }
}

/// The Cluster may hold the only data, so that it gets a last backup.
async fn forget(cluster: &Arc<Cluster>, ctx: &Context) -> Result<Arc<Cluster>, Error> {
    let mut status = cluster.status.clone().unwrap_or_default();
    if status.adoption.take().is_none() {
        return Ok(Arc::clone(cluster));
    }
    Box::pin(cluster_status::write(&ctx.client, cluster, status)).await
}

async fn release(
    cluster: &Cluster,
    event: Option<ClusterEvent>,
    ctx: &Context,
) -> Result<Action, Error> {
    if let Some(event) = event {
        tracing::info!(name = cluster.name_any(), reason = event.reason, "{}", event.note);
        ctx.event_recorder.publish(cluster, &[event]).await;
    }
    finalizer::remove(&ctx.client, cluster, finalizers::ADOPTION).await?;
    Ok(Action::await_change())
}
