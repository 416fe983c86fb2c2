//! The restore drills' part in the reconcile of a cluster.

use crate::apply::drill::DrillRunner;
use crate::apply::{corrupt_members, repair};
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context};
use crate::error::Error;
use crate::sidecar::state::BackupState;
use crate::status::drills::DrillState;

/// Starts or ends a restore drill, beside the step of this reconcile. Also orders the backup that follows the removal
/// of a corrupt member, and the one that closes a gap in the proof.
pub async fn apply(decided: &Decision, backups: &BackupState, ctx: &Context) -> DrillState {
    let Decision { current, cluster, plan, .. } = decided;
    let at = &backup_context(cluster, ctx);
    if !cluster.desired.paused {
        let after_removal = Box::pin(corrupt_members::back_up(at, current, backups)).await;
        let for_gap = Box::pin(repair::back_up(at, current, backups)).await;
        match after_removal.and(for_gap) {
            Ok(()) | Err(Error::Conflict { .. }) => {}
            Err(error) => {
                let name = &current.name.name;
                tracing::warn!(name, error = error.message(), "a new backup is delayed");
            }
        }
    }
    let runner =
        DrillRunner { at, current, backups, turns: &ctx.drills, init_image: &ctx.init_image };
    Box::pin(runner.apply(plan.phase)).await
}
