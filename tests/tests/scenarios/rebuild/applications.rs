//! Helm judges a rebuild by a user who takes wrong turns, and repeats the steps.

use anyhow::{Result, ensure};
use serde_json::json;
use tests::keys;
use tests::scenario::{Sandbox, TIMEOUT};

use super::SIZE;
use super::release::{Release, WARNING, annotated_service};
use super::site::{APPLY, Clients, MANUAL, Site};
use crate::data::is_logged;

const INSTALL: &str = "helm upgrade --install RELEASE CHART -f values.yaml --wait";

#[tokio::test]
#[ignore = "runs with --all"]
async fn helm_upgrades_a_rebuilt_cluster_although_it_was_installed_too_early() -> Result<()> {
    Sandbox::run("rebuild-helm", async |sandbox| {
        let mut site = Site::small(sandbox).await?;
        site.change(&annotated_service());
        let mut release = Release::of(&site);
        release.values["auth"] = json!({
            "client": {"secureTransport": true}, "rbac": {"create": true, "rootPassword": "medlar"},
        });
        tests::scenario::production::create_credentials(sandbox).await?;
        release.run(INSTALL).await?;
        let cluster = sandbox.existing_cluster("kv").await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        site.back_up_secrets(&cluster).await?;
        keys::fill(&cluster.client().await?, "fill/").await?;
        site.put_and_copy(&cluster).await?;
        let clients = Clients::of(sandbox, &cluster).await?;
        let noted = site.noted_command().await?;

        site.lose().await?;
        site.run(&format!("kubectl create namespace {}", sandbox.namespace())).await?;
        tests::scenario::production::create_credentials(sandbox).await?;
        release.run(&INSTALL.replace(" --wait", "")).await?;
        Box::pin(rebuild_with_second_tries(&site, &noted)).await?;
        clients.work_with(&sandbox.existing_cluster("kv").await?, 1).await?;

        release.values["auth"]["rbac"]["rootPassword"] = "quince".into();
        release.take_back().await?;
        release.take_back().await?;
        release.changes_and_removes_values().await?;
        let template = "-o=go-template={{.data.password | base64decode}}";
        let password = sandbox.kubectl(&["get", "secret", "kv-root", template], "").await?;
        ensure!(password == "quince", "root's password is still {password}");

        site.run(&format!("echo '{SIZE}' {APPLY}")).await?;
        let said = release.run(INSTALL).await?;
        ensure!(said.contains(WARNING), "the notes do not warn: {said}");
        Ok(())
    })
    .await
}

async fn rebuild_with_second_tries(site: &Site<'_>, noted: &str) -> Result<()> {
    let checks = site.steps(MANUAL, "After the rebuild")?;
    let waiting = site.sandbox.existing_cluster("kv").await?;
    site.sandbox.offers(&waiting, "start-empty").await?;
    ensure!(waiting.pods().await?.is_empty(), "an empty cluster was started");

    site.run("kubectl delete clusters.etcd/kv secret/kv-root").await?;
    let command = format!("{noted} --allow-running-source {APPLY}");
    site.run(&format!("{command}\n{command}")).await?;
    site.run(&checks).await.map(drop)
}
