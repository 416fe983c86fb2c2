//! Fields and versions that the operator does not support are reported and not ignored. Mistakes in a spec can
//! be corrected.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use api::names::condition::{
    BACKUP_HEALTHY, READY, TLS_READY, UNSUPPORTED_FIELD, UNSUPPORTED_VERSION,
};
use api::names::image::DEFAULT_VERSION;
use api::resources::{Cluster, status::Phase};
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::json;
use tests::localkube::workspace;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, away_from, request, until};

/// Of the 2017 operator's examples: the cluster, the condition, and words of its message.
const REPORTED: [(&str, &str, &str); 4] = [
    ("example-etcd-cluster-with-version", UNSUPPORTED_VERSION, "supported versions are 3.5.11"),
    (
        "example-etcd-cluster-with-tls",
        TLS_READY,
        "Secret etcd-peer-tls, which spec.TLS names, is missing",
    ),
    // The etcd that this example names as its boot member does not exist.
    ("example-self-hosted-etcd-cluster", READY, "cannot be taken over"),
    ("example-etcd-cluster-with-s3-backup", BACKUP_HEALTHY, "--backup-s3-bucket"),
];

/// The examples that the operator does not start, because it cannot run them as their spec asks.
const NOT_STARTED: [&str; 3] = [REPORTED[0].0, REPORTED[1].0, REPORTED[2].0];

#[tokio::test]
async fn the_manifests_of_2017_apply_and_unsupported_fields_are_reported() -> Result<()> {
    Sandbox::run("files-2017", async |sandbox| {
        let examples = examples()?;
        sandbox.kubectl(&["apply", "--dry-run=server", "-f", "-"], &examples).await?;
        // No check depends on the size, and each member costs a pod.
        sandbox.kubectl(&["apply", "-f", "-"], &examples.replace("size: 3", "size: 1")).await?;
        Box::pin(examples_run_or_are_reported(sandbox)).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_manifests_of_2017_run_at_their_full_size() -> Result<()> {
    Sandbox::run("full-2017", async |sandbox| {
        sandbox.kubectl(&["apply", "-f", "-"], &examples()?).await?;
        Box::pin(examples_run_or_are_reported(sandbox)).await
    })
    .await
}

/// The 2017 operator's examples as one YAML stream, in the order in which kubectl reads their folder.
fn examples() -> Result<String> {
    let files = std::fs::read_dir(workspace().join("deploy/examples/seed"))?;
    let paths: BTreeSet<_> = files.map(|file| Ok(file?.path())).collect::<Result<_>>()?;
    let texts: Vec<_> = paths.iter().map(std::fs::read_to_string).collect::<Result<_, _>>()?;
    Ok(texts.join("\n---\n"))
}

async fn examples_run_or_are_reported(sandbox: &Sandbox) -> Result<()> {
    for (name, condition, words) in REPORTED {
        reports(sandbox, name, condition, words).await?;
    }
    let clusters = sandbox.api::<Cluster>();
    for name in NOT_STARTED {
        let status = request(clusters.get(name)).await?.status.unwrap_or_default();
        ensure!(status.phase == Some(Phase::Failed), "{name} is {:?}", status.phase);
        ensure!(!status.served && status.next_member == 0, "{name} was started");
    }
    let pods =
        request(sandbox.api::<k8s_openapi::api::core::v1::Pod>().list(&ListParams::default()))
            .await?;
    let started = |pod: &k8s_openapi::api::core::v1::Pod| {
        let cluster = pod.labels().get(api::names::labels::CLUSTER).cloned().unwrap_or_default();
        NOT_STARTED.contains(&cluster.as_str())
    };
    ensure!(!pods.iter().any(started), "a pod was started for one of {NOT_STARTED:?}");
    // The last example starts from the first backup of another one, which was applied at the same time.
    until("the restored cluster", TIMEOUT, async || {
        let cluster = request(clusters.get("example-etcd-cluster-restored")).await?;
        let status = cluster.status.unwrap_or_default();
        let is_back = status.served && status.last_restore.is_some();
        Ok(Poll::ready_if(is_back, || format!("{:?}", status.message)))
    })
    .await
}

async fn reports(sandbox: &Sandbox, name: &str, condition: &str, words: &str) -> Result<()> {
    let clusters = sandbox.api::<Cluster>();
    until(&format!("{name}: {condition}"), TIMEOUT, async || {
        let status = request(clusters.get(name)).await?.status.unwrap_or_default();
        let bad =
            if [BACKUP_HEALTHY, TLS_READY, READY].contains(&condition) { "False" } else { "True" };
        let is_reported = status
            .conditions
            .iter()
            .any(|one| one.type_ == condition && one.status == bad && one.message.contains(words));
        Ok(Poll::ready_if(is_reported, || format!("{:?}", status.conditions)))
    })
    .await
}

/// Creates a cluster of one member, and returns it.
pub(crate) async fn a_corrected_spec_starts_the_cluster(
    sandbox: &Sandbox,
    name: &str,
) -> Result<TestCluster> {
    let spec = json!({"size": 1, "version": "3.1.4", "selfHosted": {}});
    let cluster = sandbox.cluster(name, spec).await?;
    let version = cluster.condition(UNSUPPORTED_VERSION).await?;
    ensure!(version.message.contains("set version: 3.6"), "{}", version.message);
    let field = cluster.condition(UNSUPPORTED_FIELD).await?;
    ensure!(field.message.contains("spec.selfHosted"), "{}", field.message);
    cluster.phase(Phase::Failed).await?;

    cluster.change(json!({"version": DEFAULT_VERSION, "selfHosted": null})).await?;

    let status = cluster.ready(1).await?.status;
    ensure!(status.current_version.as_deref() == Some(DEFAULT_VERSION), "{status:?}");
    let left: Vec<_> = status.conditions.iter().map(|one| one.type_.as_str()).collect();
    ensure!(!left.contains(&UNSUPPORTED_VERSION), "{left:?}");
    ensure!(!left.contains(&UNSUPPORTED_FIELD), "{left:?}");
    Ok(cluster)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_mistake_that_keeps_the_first_member_from_starting_can_be_corrected() -> Result<()> {
    Sandbox::run("mistake", async |sandbox| {
        let nowhere = json!({"nodeSelector": {"no-node": "has-this"}});
        let somewhere = json!({"nodeSelector": null, "affinity": away_from("n3")});
        for (name, mistake, corrected) in [
            ("version", json!({"version": "3.6.99"}), json!({"version": "3.6.16"})),
            ("repository", json!({"repository": "localhost/etdc"}), json!({"repository": null})),
            ("node", json!({"pod": nowhere}), json!({"pod": somewhere})),
        ] {
            let mut spec = mistake;
            spec["size"] = json!(1);
            let cluster = sandbox.cluster(name, spec).await?;
            cluster
                .until("a pod that is pending", TIMEOUT, |status| {
                    let message = status.message.as_deref().unwrap_or_default();
                    message.contains("its pod is pending: ")
                })
                .await?;
            cluster.change(corrected).await?;
            let status = cluster.ready(1).await?.status;
            ensure!(status.current_version.as_deref() == Some("3.6.16"), "{name}: {status:?}");
            ensure!(status.conditions.iter().all(|one| one.type_ != UNSUPPORTED_VERSION), "{name}");
            sandbox.say(name);
        }
        Ok(())
    })
    .await
}

/// A pod that waits to join is not yet a member, so the operator can replace it.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_placement_that_leaves_no_node_for_a_new_member_can_be_corrected() -> Result<()> {
    Sandbox::run("placement", async |sandbox| {
        let cluster = sandbox.cluster("tight", json!({"size": 1})).await?;
        cluster.ready(1).await?;
        let nowhere = json!({"nodeSelector": {"no-node": "has-this"}});
        cluster.change(json!({"size": 2, "pod": nowhere})).await?;
        let pending = until("a pod that is pending", TIMEOUT, async || {
            let pods = cluster.pods().await?;
            let second = pods.get(1).context("there is no second pod")?.name_any();
            let message = cluster.status().await?.message.unwrap_or_default();
            let is_reported = message.contains(&format!("waiting for pod {second}: "));
            Ok(if is_reported { Poll::Ready(second) } else { Poll::Pending(message) })
        })
        .await?;
        cluster.change(json!({"pod": {"nodeSelector": {"no-node": null}}})).await?;
        let names = cluster.ready(2).await?.names();
        ensure!(!names.contains(&pending), "a pod was changed that cannot be: {names:?}");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_of_3_5_and_3_7_join_heal_and_leave_too() -> Result<()> {
    Sandbox::run_unaided("versions", async |sandbox| {
        for version in ["3.5.35", "3.7.3"] {
            let name = format!("v{}", version.replace('.', "-"));
            let spec = json!({"size": 3, "version": version});
            let cluster = sandbox.cluster(&name, spec).await?;
            let ready = cluster.ready(3).await?;
            let ran = ready.status.member_statuses.iter().map(|row| row.version.as_deref());
            ensure!(ran.clone().all(|ran| ran == Some(version)), "{:?}", ran.collect::<Vec<_>>());
            let killed = ready.follower()?;
            cluster.kill(killed).await?;
            let healed = cluster.ready(3).await?;
            ensure!(!healed.names().contains(&killed.name_any()), "the killed member came back");
            cluster.change(json!({"size": 1})).await?;
            cluster.ready(1).await?;
            cluster.delete().await?;
            sandbox.say(version);
        }
        Ok(())
    })
    .await
}
