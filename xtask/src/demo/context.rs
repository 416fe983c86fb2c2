//! Runs the demo on a Kubernetes of the user's.

use std::path::PathBuf;

use ::tests::command::on_path;
use ::tests::localkube::workspace;
use anyhow::{Context, Result, ensure};
use kube::config::KubeConfigOptions;
use kube::{Client, Config};
use serde_json::json;

use super::report::Report;
use super::setup::{Backups, Setup};
use crate::cluster::Operator;

/// The images of the project that this Kubernetes can pull: the operator's, and others for the pods that it
/// creates.
pub(super) struct Images<'a> {
    pub(super) operator: &'a str,
    pub(super) init: Option<&'a str>,
    pub(super) sidecar: Option<&'a str>,
}

/// Runs the demo. Fails if the operator's namespace exists, because the demo would kill an operator that the user
/// needs.
pub(super) async fn show(
    context: &str,
    images: &Images<'_>,
    backups: Backups,
    (keep, is_encrypted): (bool, bool),
    report: &mut Report,
) -> Result<()> {
    ensure!(on_path("kubectl").is_some(), "kubectl is not on PATH; the demo installs with it");
    let options = KubeConfigOptions { context: Some(context.to_owned()), ..Default::default() };
    let config = Config::from_kubeconfig(&options).await;
    let config =
        config.with_context(|| format!("the kubeconfig has no usable context {context}"))?;
    let client = Client::try_from(config).context("connecting to Kubernetes")?;
    let operator = Operator::new(&client, Some(context));
    ensure!(
        !operator.has_namespace().await?,
        "the namespace etcd-operator is there already, and the demo kills the operator in it: use \
         another Kubernetes, or uninstall that one first"
    );
    let progress = ::tests::progress::Progress::new();
    crate::images::plugin(&progress).await?;
    if backups != Backups::LeftOut {
        crate::images::binaries(&["etcd-backup-sidecar"], &progress).await?;
    }
    let kustomization = kustomization(images)?;
    let setup = Setup::at(&client, context, &kustomization, backups).encrypted(is_encrypted);
    Box::pin(setup.run(keep, report)).await?;
    if keep {
        eprintln!(
            "\nIt is all still up: kubectl --context {context} -n etcd-demo get clusters.etcd,backups,pods"
        );
        eprintln!(
            "To remove it: kubectl --context {context} delete namespace etcd-demo-shop etcd-demo"
        );
        eprintln!(
            "and then:     kubectl --context {context} delete -k {}",
            kustomization.display()
        );
    }
    Ok(())
}

/// `deploy/crds` and `deploy/operator` with these images.
fn kustomization(images: &Images<'_>) -> Result<PathBuf> {
    let folder = workspace().join("target/demo");
    std::fs::create_dir_all(&folder).context("making target/demo")?;
    let named = [("INIT_IMAGE", images.init), ("SIDECAR_IMAGE", images.sidecar)];
    let named = named.into_iter().filter_map(|(name, image)| Some((name, image?)));
    let env: Vec<_> = named.map(|(name, image)| json!({"name": name, "value": image})).collect();
    let container = json!({"name": "etcd-operator", "image": images.operator, "env": env});
    let patch = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "etcd-operator", "namespace": "etcd-operator"},
        "spec": {"template": {"spec": {"containers": [container]}}},
    });
    let text = json!({
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": ["../../deploy/crds", "../../deploy/operator"],
        "patches": [{"patch": patch.to_string()}],
    });
    // JSON is YAML.
    std::fs::write(folder.join("kustomization.yaml"), text.to_string())
        .context("writing target/demo/kustomization.yaml")?;
    Ok(folder)
}
