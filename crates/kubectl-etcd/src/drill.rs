//! `drill`: requests a restore drill of each store, and follows them.

mod external;

use anyhow::{Result, bail};
use api::init_protocol::drill::{COPY, DrillResult, FIRST};
use api::names::annotations;
use api::resources::Cluster;
use api::resources::status::{DrillStatus, Phase};
use jiff::SignedDuration;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::args::DrillArgs;
use crate::kubernetes::{Kubernetes, Progress};
use crate::output;
use crate::target::Target;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &DrillArgs) -> Result<()> {
    let limit = args.following.timeout;
    let rows = match Box::pin(Target::backed_up(kubernetes, &args.cluster)).await? {
        Target::Cluster(cluster) => Box::pin(of_cluster(kubernetes, &cluster, limit)).await?,
        Target::External(installation) => {
            Box::pin(external::run(kubernetes, &installation, limit)).await?
        }
    };
    match args.following.output {
        Some(format) => output::object(format, &rows)?,
        None => rows.iter().try_for_each(|row| {
            output::line(&output::plain(&format!(
                "{} store: {}: {}",
                row.store, row.result, row.message
            )))
        })?,
    }
    if let Some(row) = rows.iter().find(|row| row.result != DrillResult::Proven.as_str()) {
        bail!(
            "the drill of the {} store ended as {}; fix what it reports, then run `{} drill {}`",
            row.store,
            row.result,
            kubernetes.command(),
            args.cluster
        );
    }
    if args.following.output.is_none() {
        output::note(
            "The drill passed: the newest backup can be restored. There is nothing to do.",
        );
    }
    Ok(())
}

async fn of_cluster(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    limit: SignedDuration,
) -> Result<Vec<DrillStatus>> {
    let name = cluster.name_any();
    if cluster.spec.backup.as_ref().is_some_and(|policy| policy.drill.is_none()) {
        bail!("Cluster {name} has no drills; set spec.backup.drill: {{}}");
    }
    if cluster.spec.paused || cluster.spec.hibernated {
        bail!("Cluster {name} is paused or hibernated, so no drill would run; resume it first");
    }
    let request = output::now().to_string();
    let change = Patch::Merge(json!({"metadata": {"annotations": {annotations::DRILL: request}}}));
    let (clusters, params) = (kubernetes.api::<Cluster>().await?, PatchParams::default());
    kubernetes
        .call("patch clusters.etcd.coreos.com", clusters.patch(&name, &params, &change))
        .await?;
    let cluster = kubernetes.follow(cluster, limit, |it| progress(it, &request)).await?;
    Ok(cluster.status.map_or_default(|status| status.drills))
}

fn progress(cluster: &Cluster, request: &str) -> Progress {
    let status = cluster.status.clone().unwrap_or_default();
    let has_copy = cluster.spec.backup.as_ref().is_some_and(|policy| policy.copy.is_some());
    // Another user may have replaced the request. That drill began later, so it counts too.
    let last = cluster.metadata.annotations.as_ref().and_then(|all| all.get(annotations::DRILL));
    let is_new = |row: &DrillStatus| {
        row.request.as_ref().is_some_and(|it| it == request || Some(it) == last)
    };
    let has_ended =
        |store: &&str| status.drills.iter().any(|row| row.store == *store && is_new(row));
    let mut stores = std::iter::once(FIRST).chain(has_copy.then_some(COPY));
    let Some(store) = stores.find(|store| !has_ended(store)) else { return Progress::Ended };
    Progress::Working(match status.backup_service_status {
        _ if status.phase != Some(Phase::Running) => {
            format!("waiting for the cluster: {}", status.message.unwrap_or_default())
        }
        Some(backups) if backups.backups > 0 => {
            format!("restoring the newest backup of the {store} store")
        }
        _ => "waiting for the first backup".into(),
    })
}
