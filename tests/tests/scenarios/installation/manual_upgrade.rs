//! Upgrades the previous release's chart with the commands of the manual.
//!
//! The charts choose the image tags, as they do for a user. They leave out the CRDs, which all scenarios share; the
//! parent module tests their upgrade.

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::localkube::node::FAULTY;
use tests::previous_release;
use tests::scenario::namespaced_operator::{self, Images};
use tests::scenario::{OPERATORS, Poll, Sandbox, TIMEOUT, away_from, fingerprints, request, until};

use super::helm::{Helm, chart, text};
use crate::data::backup_now;
use crate::operator_upgrade::{made_with, sidecar_of};
use crate::shell::{Shell, steps};

const INSTALL: &str = include_str!("../../../../docs/install.md");
const HEADING: &str = "Upgrade the operator";
const REPOSITORY: &str = "localhost/etcd-operator";
const VERSION: &str = env!("CARGO_PKG_VERSION");

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_new_operator_runs_and_no_member_restarts() -> Result<()> {
    Sandbox::run("manual-upgrade", async |sandbox| Box::pin(upgrade(sandbox)).await).await
}

async fn upgrade(sandbox: &Sandbox) -> Result<()> {
    let helm = Helm::new(sandbox.namespace()).await?;
    let old_image = install_previous(sandbox, &helm).await?;
    let spec = json!({
        "size": 3,
        "storage": {"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}},
        "backup": {"pv": {"volumeSizeInMB": 2048}, "changeLog": {}},
    });
    let cluster = sandbox.cluster_as_written("kv", spec).await?;
    cluster.ready(3).await?;
    sidecar_of(sandbox, &old_image).await?;
    backup_now(sandbox, "before").await?;
    let before = fingerprints(&cluster.ready(3).await?.pods);

    let page = INSTALL.replace("registry.example.com/etcd-operator", REPOSITORY);
    let page = page.replace(" --namespace etcd-operator", "").replace(" -n etcd-operator", "");
    run_steps(sandbox, &helm, &page).await?;
    check_version(sandbox, &page).await?;

    // Both need the new operator to have reconciled the cluster.
    sidecar_of(sandbox, &format!("{REPOSITORY}:{VERSION}")).await?;
    backup_now(sandbox, "after").await?;
    let after = fingerprints(&cluster.ready(3).await?.pods);
    ensure!(before == after, "the members were {before:?} and are {after:?}");
    made_with(&cluster, &old_image).await
}

/// Returns the image that the chart has chosen.
async fn install_previous(sandbox: &Sandbox, helm: &Helm) -> Result<String> {
    let folder = previous_release::folder()?.join("deploy/charts/etcd-operator");
    let metadata = std::fs::read_to_string(folder.join("Chart.yaml"))?;
    let version = metadata.lines().find_map(|line| line.strip_prefix("appVersion: "));
    let image = format!("{REPOSITORY}:{}", version.context("the chart has no appVersion")?);
    sandbox.kube.name_image(&Images::tagged(previous_release::COMMIT).operator, &image).await?;
    let values = json!({
        "image": {"repository": REPOSITORY},
        "namespaced": true, "crds": {"enabled": false}, "affinity": away_from(FAULTY),
    });
    helm.run(&["install", "etcd-operator", &text(&folder)?, "--wait"], &values).await?;
    namespaced_operator::wait_ready(sandbox).await?;
    Ok(image)
}

/// Instead of building and pushing an image, it gives that name to the image under test.
async fn run_steps(sandbox: &Sandbox, helm: &Helm, page: &str) -> Result<()> {
    let script = steps(page, HEADING)?.replace("\\\n", "");
    let mut built = None;
    for line in script.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            [] => {}
            ["docker", "build", .., "--tag", image, "."] => built = Some(*image),
            ["docker", "push", image] if built == Some(*image) => {
                sandbox.kube.name_image(&Images::tagged("dev").operator, image).await?;
            }
            ["helm", "upgrade", release, "deploy/charts/etcd-operator", flags @ ..] => {
                let folder = chart("etcd-operator")?;
                let mut args = vec!["upgrade", *release, folder.as_str()];
                args.extend_from_slice(flags);
                helm.run(&args, &Value::Null).await?;
            }
            _ => bail!("unexpected command in the manual: {line}"),
        }
    }
    Ok(())
}

/// Compares the output exactly, because [`Shell::replay`] accepts any number for another.
async fn check_version(sandbox: &Sandbox, page: &str) -> Result<()> {
    let (_, section) = page.split_once(&format!("## {HEADING}\n")).context("no such heading")?;
    let session = section.split("```").find_map(|block| block.strip_prefix("console\n"));
    let shell = Shell::new(sandbox).await?;
    let mut output = String::new();
    for step in session.context("the upgrade has no check")?.split("$ ").skip(1) {
        let (line, shown) = step.split_once('\n').context("a command has no output")?;
        output = shell.run(line).await?;
        sandbox.say(&format!("$ {line}\n{output}"));
        ensure!(output.trim().ends_with(shown.trim()), "`{line}` printed {output}");
        wait_for_old_pods(sandbox).await?;
    }
    ensure!(output.trim() == format!("etcd-operator {VERSION}"), "the check ends with {output}");
    Ok(())
}

/// `kubectl exec` may choose a pod that is terminating.
async fn wait_for_old_pods(sandbox: &Sandbox) -> Result<()> {
    let operators = ListParams::default().labels(OPERATORS);
    until("no terminating operator", TIMEOUT, async || {
        let pods = request(sandbox.api::<Pod>().list(&operators)).await?;
        let count = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some()).count();
        Ok(Poll::ready_if(count == 0, || format!("{count} pods")))
    })
    .await
}
