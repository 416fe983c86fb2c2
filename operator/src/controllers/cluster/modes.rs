//! The record of the members' modes in the reconcile of a cluster.

use jiff::SignedDuration;
use kube::runtime::reflector::ObjectRef;
use planner::internal::TlsMode;

use crate::apply::modes::record;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, decide};
use crate::error::Error;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::history::History;
use crate::spec::modes::recorded;

/// No event says that the CRD was upgraded.
const RETRY_AFTER_DROP: SignedDuration = SignedDuration::from_mins(2);

/// Whether pods would serve plain clients only because the spec says so.
pub fn would_open_unrecorded(decided: &Decision) -> bool {
    decided.cluster.tls_progress.wanted == TlsMode::Both
        && recorded(&decided.current.cluster).is_none()
}

/// Brings the record up to date, if a fresh read confirms the change. Returns whether the Cluster was changed, which
/// outdates the decision.
pub async fn update(
    decided: &Decision,
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    history: &mut History,
) -> Result<bool, Error> {
    let Decision { cluster, current, .. } = decided;
    if Box::pin(record::remove_approval(&ctx.client, cluster, current)).await? {
        return Ok(true);
    }
    let is_dropped =
        history.modes_dropped.is_some_and(|at| now().duration_since(at) < RETRY_AFTER_DROP);
    if is_dropped || record::due(cluster, current).is_none() {
        return Ok(false);
    }
    let fresh = Box::pin(decide(key, ctx, ReadFrom::Fresh, history)).await?;
    let Some(Decision { cluster, current, .. }) = &fresh else { return Ok(false) };
    let Some(due) = record::due(cluster, current) else { return Ok(false) };
    let written = Box::pin(record::write(&ctx.client, cluster, current, due)).await?;
    history.modes_dropped = recorded(&written).is_none().then(now);
    Ok(true)
}
