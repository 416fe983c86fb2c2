//! A cluster with backups on a volume makes its copy the first store, as the manual says.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::localkube::node::ZONE;
use tests::scenario::protected::{age, drill};
use tests::scenario::{Bucket, Poll, Sandbox, TIMEOUT, fingerprints, production, until};

use crate::data::{backup_now, is_logged};
use crate::forecast::forecasts;
use crate::shell::{Shell, commands};

const MANUAL: &str = include_str!("../../../docs/backups.md");

/// Runs the manual's edit on the cluster `kv`.
pub(crate) async fn make_the_copy_the_first_store(sandbox: &Sandbox) -> Result<()> {
    let edit = commands(MANUAL, "Make the copy the first store")?;
    Shell::new(sandbox).await?.run(edit).await.map(drop)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn one_edit_keeps_the_members_the_copys_backups_and_every_revision() -> Result<()> {
    Sandbox::run_unaided("store-change", async |sandbox| {
        let mut bucket = Bucket::start(sandbox).await?;
        let spec = production::spec(&mut bucket, &age("age-keygen", &[]).await?)?;
        // The example must also work on nodes that lack its label.
        let mut spec =
            serde_json::from_str(&spec.to_string().replace(ZONE, "example.com/missing"))?;
        production::use_volume_with_copy(&mut spec);
        production::merge(&mut spec, &json!({"size": 1, "backup": {"maxBackups": 1}}));
        production::create_credentials(sandbox).await?;
        let cluster = sandbox.cluster("kv", spec).await?;
        let members = cluster.ready(1).await?.pods;
        cluster.until("changes are stored", TIMEOUT, is_logged).await?;
        let writer = cluster.writer();
        backup_now(sandbox, "before").await?;
        forecasts(sandbox, "kv", &[("Kubernetes", "Rebuild")]).await?;
        let mut manifests = bucket.files("v1").await?;
        manifests.retain(|file| file.contains("/manifest-"));
        writer.wait_for_puts(50).await?;
        let revision = cluster.client().await?.put(b"not copied yet", b"ripe").await?;

        make_the_copy_the_first_store(sandbox).await?;
        let at_once = backup_now(sandbox, "at-once").await?.status.and_then(|it| it.location);
        ensure!(at_once.as_ref().is_some_and(|it| it.starts_with("s3://")), "it is in {at_once:?}");
        until("a sidecar without a copy", TIMEOUT, async || {
            let field = "-o=jsonpath={.items[*].spec.volumes[*].persistentVolumeClaim.claimName}";
            let claims = sandbox.kubectl(&["get", "pod", field], "").await?;
            Ok(Poll::ready_if(!claims.contains("kv-pvc"), || claims.clone()))
        })
        .await?;
        writer.finish().await?;
        drill(sandbox, &cluster, "of-the-bucket", 1).await?;
        sandbox.kubectl(&["delete", "pvc", "kv-pvc"], "").await?;

        let output = forecasts(sandbox, "kv", &[("AllMembers", "Recovery")]).await?;
        ensure!(output["attention"] == json!([]), "{}", output["attention"]);
        let value =
            sandbox.plugin(&["get", "kv", "not copied yet", "--at", &revision.to_string()]).await?;
        ensure!(value.trim() == "ripe", "{value}");
        let ready = cluster.ready(1).await?;
        let log =
            ready.status.backup_service_status.and_then(|it| it.change_log).context("no log")?;
        ensure!(log.holes.is_empty(), "{log:?}");
        ensure!(manifests.is_subset(&bucket.files("v1").await?), "one of {manifests:?} was pruned");
        ensure!(fingerprints(&members) == fingerprints(&ready.pods), "the member has changed");
        Ok(())
    })
    .await
}
