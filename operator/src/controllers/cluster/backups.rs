//! The backups' part in the reconcile of a cluster.

use crate::apply::announcement;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context};
use crate::observe::backups::needed;
use crate::observe::history::History;
use crate::sidecar::state::BackupState;

/// Applies the backups once the cluster has served. A failure there does not end the reconcile.
pub async fn apply(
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
    if backups.seen.unreachable.is_none()
        && let Some(sidecar) = ctx.backup.watches.client(&cluster.uid)
    {
        Box::pin(needed::pin(current, &sidecar, &mut history.needed_backup, now())).await;
    }
    if may_change
        && let Err(error) = Box::pin(announcement::send(&backup_context, current, &backups)).await
    {
        tracing::warn!(
            name = current.name.name,
            error = error.message(),
            "the sidecar may follow late"
        );
    }
    (decided.with_object(object), backups)
}
