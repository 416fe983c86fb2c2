//! Installs the operator as the manual says, without a dry run.
//!
//! Each test has an empty API server of its own. The shared one has the CRDs and an operator already, and an API
//! server does not check the cost of a rule that it has stored before.

use std::path::Path;

use anyhow::{Context, Result};
use testbed::cluster::Cluster;
use testbed::programs::Version;
use tests::api_server::ApiServer;
use tests::command::{command, run};
use tests::localkube::programs;
use tests::progress::Progress;
use tests::scenario::TIMEOUT;

use crate::deploy;

#[tokio::test]
async fn install_yaml_and_the_first_example_apply_to_an_empty_kubernetes() -> Result<()> {
    on_an_empty_api_server(async |server, _| {
        for file in ["install.yaml", "examples/cluster.yaml"] {
            let manifests = std::fs::read_to_string(deploy(file))?;
            let apply = ["apply", "--server-side", "--validate=strict", "--filename=-"];
            server.kubectl(&apply, &manifests).await.context(file)?;
            wait_for_definitions(server).await;
        }
        Ok(())
    })
    .await
}

/// Unlike `helm template`, this compares a chart's `kubeVersion` with the version of the API server.
#[tokio::test]
async fn both_charts_install_on_an_empty_kubernetes() -> Result<()> {
    let program = programs::helm(&Progress::Silent).await?;
    on_an_empty_api_server(async |server, folder| {
        for chart in ["etcd-operator", "etcd"] {
            let mut helm = command(&program);
            for variable in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"] {
                helm.env(variable, folder);
            }
            helm.env("KUBECONFIG", server.kubeconfig());
            helm.args(["install", chart, "--namespace", chart, "--create-namespace"]);
            run(helm.arg(deploy("charts").join(chart)), TIMEOUT).await?;
            wait_for_definitions(server).await;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn deleting_the_crd_does_not_hang_on_a_protected_cluster() -> Result<()> {
    on_an_empty_api_server(async |server, _| {
        for file in [
            "crds/clusters.etcd.coreos.com.yaml",
            "deletion-protection.yaml",
            "examples/from-git.yaml",
        ] {
            let manifests = std::fs::read_to_string(deploy(file))?;
            server.kubectl(&["create", "--filename=-"], &manifests).await.context(file)?;
            wait_for_definitions(server).await;
        }
        let refusal = async || {
            let outcome = server.kubectl(&["delete", "--dry-run=server", "etcd/kv"], "").await;
            outcome.err().filter(|error| format!("{error:#}").contains("is protected"))
        };
        Box::pin(testbed::until("the policy is in force", refusal)).await;
        server.kubectl(&["delete", "crd", "clusters.etcd.coreos.com"], "").await.map(drop)
    })
    .await
}

/// `kubectl wait` fails at once if a new CRD has no conditions yet.
async fn wait_for_definitions(server: &ApiServer) {
    let wait = ["wait", "--for=condition=Established", "--timeout=2m", "crd", "--all"];
    let established = async || server.kubectl(&wait, "").await.ok();
    Box::pin(testbed::until("the CRDs are established", established)).await;
}

/// Runs a test with an API server and a temporary folder.
async fn on_an_empty_api_server(
    test: impl AsyncFnOnce(&ApiServer, &Path) -> Result<()>,
) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let etcd = Box::pin(Cluster::start_with(Version::V3_6, 1, &["--unsafe-no-fsync"])).await;
    let endpoint = &etcd.members[0].place.client_url;
    let server = Box::pin(ApiServer::start("empty", folder.path(), endpoint)).await?;
    Box::pin(test(&server, folder.path())).await
}
