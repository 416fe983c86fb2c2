//! The record of the members' modes in the reconcile of a cluster.

use kube::runtime::reflector::ObjectRef;
use planner::TlsMode;

use crate::apply::mode_record;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, decide};
use crate::error::Error;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::history::History;
use crate::spec::modes::recorded;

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
    if Box::pin(mode_record::remove_approval(&ctx.client, cluster, current)).await? {
        return Ok(true);
    }
    if mode_record::due(cluster, current).is_none() {
        return Ok(false);
    }
    let fresh = Box::pin(decide(key, ctx, ReadFrom::Fresh, history)).await?;
    let Some(Decision { cluster, current, .. }) = &fresh else { return Ok(false) };
    let Some(due) = mode_record::due(cluster, current) else { return Ok(false) };
    Box::pin(mode_record::write(&ctx.client, cluster, current, due)).await?;
    Ok(true)
}
