//! Ends the freeze of a running etcd whose copy does not serve.
//!
//! This is no step of a plan, since whatever keeps the copy from serving may also keep steps from being taken.

use api::names::finalizers::ADOPTION;
use api::resources::{Cluster, status::FrozenSource};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::clock;
use crate::controllers::context::Context;
use crate::error::Error;
use crate::k8s::{cluster_status, finalizer};
use crate::observe::history::History;
use crate::observe::old_cluster::copy_source;

/// The default of `freezeTimeout`: enough for the largest database that etcd recommends, 8 GB, at 20 MB a second.
const TIMEOUT: SignedDuration = SignedDuration::from_mins(15);

/// What an overdue freeze needs. The failure is recorded first, so that the copy never serves after the freeze.
#[derive(Debug, PartialEq, Eq)]
enum FreezeStep<'a> {
    RecordTimeout,
    End(&'a FrozenSource),
}

/// None until `freezeTimeout` has passed.
fn next_step(cluster: &Cluster, now: Timestamp) -> Option<FreezeStep<'_>> {
    let frozen = copy_source::frozen(cluster).filter(|_| !cluster.spec.paused)?;
    if cluster.status.as_ref()?.adoption.as_ref()?.timed_out {
        return Some(FreezeStep::End(frozen));
    }
    let limit = cluster.spec.copied().and_then(|policy| policy.freeze_timeout);
    let limit = limit.map_or(TIMEOUT, api::resources::duration::Duration::get);
    (now.duration_since(frozen.since.0) >= limit).then_some(FreezeStep::RecordTimeout)
}

/// Takes the next step for an overdue freeze. Returns whether the Cluster was changed.
pub async fn end_if_overdue(
    cluster: &Cluster,
    ctx: &Context,
    history: &History,
) -> Result<bool, Error> {
    let Some(step) = next_step(cluster, clock::now()) else { return Ok(false) };
    let mut status = cluster.status.clone().unwrap_or_default();
    let adoption = status.adoption.get_or_insert_default();
    let FreezeStep::End(frozen) = step else {
        adoption.timed_out = true;
        return cluster_status::write(&ctx.client, cluster, status).await.map(|_| true);
    };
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_overdue_freeze_is_recorded_as_failed_before_it_ends() {
        let step = |paused: bool, timed_out: bool, time: &str| {
            let policy = json!({"endpoints": ["http://old:2379"], "mode": "Copy", "freeze": true});
            let frozen = json!({"since": "2026-11-24T10:00:00Z", "policy": policy});
            let cluster = serde_json::from_value(json!({
                "metadata": {}, "spec": {"size": 1, "paused": paused, "adopt": policy},
                "status": {"adoption": {"oldMembers": [], "frozen": frozen, "timedOut": timed_out}},
            }));
            let now = format!("2026-11-24T{time}Z").parse().unwrap();
            next_step(&cluster.unwrap(), now).map(|step| step == FreezeStep::RecordTimeout)
        };
        assert_eq!(step(false, false, "10:14:59"), None);
        assert_eq!(step(false, false, "10:15:00"), Some(true));
        assert_eq!(step(false, true, "10:00:00"), Some(false));
        assert_eq!(step(true, true, "11:00:00"), None);
    }
}
