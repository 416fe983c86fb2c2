//! The objects around the members.

use planner::Phase;

use crate::apply::restore_server::RestoreServer;
use crate::apply::{foreign_data, hand_over, image_pull, objects, pod_metadata, volume_sizes};
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context};
use crate::error::Error;
use crate::inquire::restore_source::server::{self, Wanted};
use crate::observe::history::History;
use crate::observe::name_clash;

/// Applies Services, the disruption budget, volume sizes and the pods' metadata. Nothing changes
/// while the cluster is paused or blocked.
pub async fn apply(decided: &Decision, ctx: &Context, history: &mut History) -> Result<(), Error> {
    if decided.plan.phase != Phase::Paused && decided.answers.blocked().is_none() {
        // Also if no backup was found: the spec may name another store by now.
        let backups = &backup_context(&decided.cluster, ctx);
        match Box::pin(server::wanted(&decided.current, backups)).await? {
            Wanted::Serving(query) => Box::pin(RestoreServer { backups }.apply(&query)).await?,
            Wanted::Gone => RestoreServer { backups }.remove().await?,
            Wanted::Unchanged => {}
        }
    }
    // Clients reach a cluster that serves, whatever the user has to fix.
    let is_failed = decided.plan.phase == Phase::Failed && !decided.current.observed.has_served();
    if is_failed && name_clash::is_held(&ctx.caches, &decided.current.cluster) {
        return objects::give_up_name(&ctx.client, &ctx.caches, &decided.cluster).await;
    }
    if decided.plan.phase == Phase::Paused || is_failed {
        return Ok(());
    }
    // A Service of another owner must not keep a restored member from the other Services.
    let (object, pods) = (&decided.current.cluster, &decided.current.pods);
    let labelled = objects::add_service_labels(&ctx.client, object, pods).await;
    let refused = &mut history.refused_sizes;
    let volumes =
        volume_sizes::follow_spec(&ctx.client, &decided.cluster, &decided.current, refused).await;
    let kept = Box::pin(foreign_data::keep_volumes(&ctx.client, &decided.current)).await;
    let metadata = pod_metadata::follow_spec(&ctx.client, &decided.cluster, &decided.current).await;
    let pulled = pull_image(decided, ctx, history).await;
    let applied =
        objects::apply_all(&ctx.client, &ctx.caches, &decided.cluster, &decided.current).await;
    let handed = Box::pin(hand_over::follow_annotation(&ctx.client, object)).await;
    applied.and(pulled).and(labelled).and(volumes).and(kept).and(metadata).and(handed)
}

/// Creates and deletes the pod that pulls the next member's image, and remembers if Kubernetes refuses it.
async fn pull_image(decided: &Decision, ctx: &Context, history: &mut History) -> Result<(), Error> {
    let Decision { cluster, current, plan, .. } = decided;
    let wanted = plan.image_to_pull.as_ref();
    let refused = &mut history.refused_pods;
    let may_ask = wanted.is_some_and(|it| refused.recent(&it.image.reference, now()).is_none());
    let refusal =
        image_pull::follow_plan(&ctx.client, &ctx.metrics, cluster, current, wanted, may_ask)
            .await?;
    if let Some((why, wanted)) = refusal.zip(wanted) {
        refused.note(&wanted.image.reference, planner::PodRefusal::of_pod(why), now());
    }
    Ok(())
}
