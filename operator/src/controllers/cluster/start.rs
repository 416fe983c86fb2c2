//! What is recorded and reported before a new cluster gets its first member.

use api::resources::status::Defaults;
use planner::{RecordChange, Step};

use crate::controllers::context::Context;
use crate::controllers::decision::Decision;
use crate::error::Error;
use crate::k8s::cluster_status;
use crate::k8s::events::ClusterEvent;

/// Records and reports what the search for a backup has found. Returns whether the status was written. The write fails
/// if the Cluster has changed since the check.
pub async fn record(decided: &Decision, ctx: &Context) -> Result<bool, Error> {
    let (cluster, check) = (&decided.current.cluster, &decided.answers.start);
    let begins = matches!(decided.plan.step, Some(Step::SaveRecord(RecordChange::Restore(_))));
    if begins && !check.warnings.is_empty() {
        let note = check.warnings.join("; ");
        let event = ClusterEvent::warning("RestoreDiffers", note);
        ctx.event_recorder.publish(cluster.as_ref(), &[event]).await;
    }
    let (record, version, tls) = (check.record.clone(), check.version.clone(), check.tls);
    if record.is_none() && version.is_none() && tls.is_none() || decided.cluster.desired.paused {
        return Ok(false);
    }
    let mut status = cluster.status.clone().unwrap_or_default();
    if record.is_some() {
        status.records_mut().start = record;
    }
    if let Some(tls) = tls {
        let defaults = cluster.known_defaults().unwrap_or(Defaults::SAFE);
        status.records_mut().defaults = Some(Defaults { tls, ..defaults });
    }
    status.current_version = version.or(status.current_version.take());
    let written = Box::pin(cluster_status::write(&ctx.client, cluster, status)).await?;
    ctx.event_recorder.publish(written.as_ref(), check.event.as_slice()).await;
    Ok(true)
}
