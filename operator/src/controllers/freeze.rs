//! Ends the freeze of a running etcd whose copy does not serve.
//!
//! This is no step of a plan, since whatever keeps the copy from serving may also keep steps from being taken.

use api::condition::{DEGRADED, reason};
use api::finalizers::ADOPTION;
use api::v1beta1::{Cluster, FrozenSource};
use jiff::SignedDuration;
use kube::ResourceExt;

use crate::clock;
use crate::controllers::context::Context;
use crate::error::Error;
use crate::k8s::{cluster_status, finalizer};
use crate::observe::copy_source;
use crate::observe::history::History;
use crate::spec::SpecProblem;

/// The default of `freezeTimeout`: enough for the largest database that etcd recommends, 8 GB, at 20 MB a second.
const TIMEOUT: SignedDuration = SignedDuration::from_mins(15);

/// After `freezeTimeout`, first records that the copy has failed, so that it never serves. The next call ends the
/// freeze. Returns whether the Cluster was changed.
pub async fn end_if_overdue(
    cluster: &Cluster,
    ctx: &Context,
    history: &History,
) -> Result<bool, Error> {
    let Some(frozen) = copy_source::frozen(cluster).filter(|_| !cluster.spec.paused) else {
        return Ok(false);
    };
    let mut status = cluster.status.clone().unwrap_or_default();
    let adoption = status.adoption.get_or_insert_default();
    if !adoption.timed_out {
        let limit = cluster.spec.copied().and_then(|policy| policy.freeze_timeout);
        let limit = limit.map_or(TIMEOUT, api::duration::Duration::get);
        if clock::now().duration_since(frozen.since.0) < limit {
            return Ok(false);
        }
        adoption.timed_out = true;
        return cluster_status::write(&ctx.client, cluster, status).await.map(|_| true);
    }
    let namespace = cluster.namespace().unwrap_or_default();
    if let Err(why) = Box::pin(end(frozen, &namespace, ctx, history)).await {
        // The status goes on saying that the running etcd refuses writes.
        tracing::warn!(namespace, name = cluster.name_any(), why, "the freeze cannot be ended");
        return Ok(false);
    }
    adoption.frozen = None;
    let written = cluster_status::write(&ctx.client, cluster, status).await?;
    finalizer::remove(&ctx.client, written.as_ref(), ADOPTION).await.map(|_| true)
}

/// Lets the frozen etcd accept writes again.
pub async fn end(
    frozen: &FrozenSource,
    namespace: &str,
    ctx: &Context,
    history: &History,
) -> Result<(), String> {
    let kept = history.copy_access.as_ref();
    let source = copy_source::find_frozen(&ctx.client, namespace, frozen, kept).await?;
    source.client.unfreeze().await.map_err(|error| error.to_string())
}

/// Blocks a Cluster whose copy has failed. Another try would stop the writes of the running etcd again.
pub fn problem(cluster: &Cluster) -> Option<SpecProblem> {
    let adoption = cluster.status.as_ref()?.adoption.as_ref().filter(|it| it.timed_out)?;
    let source = match adoption.frozen {
        Some(_) => {
            "the freeze cannot be ended from here: run `etcdctl alarm disarm` at the running etcd, then"
        }
        None => "the running etcd accepts writes again:",
    };
    let message = format!(
        "the copy did not serve within spec.adopt.freezeTimeout, and {source} delete this Cluster, and create it \
         without freeze to see what it waits for"
    );
    Some(SpecProblem {
        condition: DEGRADED,
        reason: reason::FREEZE_TIMED_OUT,
        message,
        blocks: true,
    })
}
