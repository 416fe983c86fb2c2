//! Changes of a cluster's size.

use anyhow::{Result, ensure};
use api::resources::status::Health;
use kube::ResourceExt;
use serde_json::json;
use tests::localkube::ProcessFault;
use tests::scenario::{Sandbox, TIMEOUT, TestCluster};

use crate::lifecycle::shared::created;
use crate::{clients, lifecycle, maintenance, unmanaged_members};

#[tokio::test]
#[ignore = "runs with --all"]
async fn kubectl_scale_grows_three_to_five() -> Result<()> {
    Sandbox::run_unaided("grow", async |sandbox| {
        let cluster = sandbox.cluster("grow", json!({"size": 3})).await?;
        let before = cluster.ready(3).await?;
        let writer = cluster.writer();

        sandbox.kubectl(&["scale", "--replicas=5", "clusters.etcd.coreos.com/grow"], "").await?;

        let after = cluster.ready(5).await?;
        ensure!(after.names().is_superset(&before.names()), "a member was lost on the way");
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn kubectl_edit_and_apply_shrink_five_to_three_to_one() -> Result<()> {
    Sandbox::run_unaided("shrink", async |sandbox| {
        let cluster = sandbox.cluster("shrink", json!({"size": 5})).await?;
        let before = cluster.ready(5).await?;
        let writer = cluster.writer();

        edit_size(sandbox, "shrink", 3).await?;
        let after = cluster.ready(3).await?;
        ensure!(after.names().is_subset(&before.names()), "members were replaced on the way");

        // With `kubectl apply`, as users of the 2017 operator did, on an object that others have written.
        let manifest = json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "shrink"}, "spec": {"size": 1},
        });
        sandbox.kubectl(&["apply", "-f", "-"], &manifest.to_string()).await?;
        cluster.ready(1).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// Runs `kubectl edit` with an editor that changes the size.
async fn edit_size(sandbox: &Sandbox, name: &str, size: u8) -> Result<()> {
    let editor = format!("sed -i s/size:.*/size:\\ {size}/");
    let mut kubectl = tests::command::command("kubectl");
    kubectl.env("KUBE_EDITOR", editor).args(["--namespace", sandbox.namespace()]);
    kubectl.args(["edit", &format!("clusters.etcd.coreos.com/{name}")]);
    tests::command::run(&mut kubectl, std::time::Duration::from_secs(30)).await?;
    Ok(())
}

#[tokio::test]
async fn seven_to_one_to_seven_loses_no_acknowledged_write() -> Result<()> {
    Sandbox::run_unaided("seven", async |sandbox| {
        let cluster = sandbox.cluster("week", json!({"size": 7})).await?;
        cluster.ready(7).await?;
        sandbox.say("seven members");
        let writer = cluster.writer();
        writer.wait_for_puts(20).await?;

        cluster.change(json!({"size": 1})).await?;
        cluster.ready(1).await?;
        sandbox.say("one member");
        writer.wait_for_puts(20).await?;

        sandbox.kubectl(&["scale", "--replicas=7", "clusters.etcd.coreos.com/week"], "").await?;
        cluster.ready(7).await?;
        sandbox.say("seven members again");
        writer.wait_for_puts(20).await?;
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
async fn a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks() -> Result<()> {
    Sandbox::run("members", async |sandbox| {
        let spec = json!({"etcd": maintenance::small_quota()});
        let first = sandbox.feature("creation", created(sandbox, spec)).await?;
        let step =
            clients::a_member_that_is_not_ready_is_taken_out_of_the_client_service(sandbox, &first);
        sandbox.feature("the client Service", step).await?;
        let step = unmanaged_members::an_unmanaged_member_is_reported_and_left_alone(&first);
        sandbox.feature("members added by hand", step).await?;
        let step = maintenance::a_full_cluster_takes_deletes_and_then_writes_again(sandbox, &first);
        sandbox.feature("compaction and defragmentation of a full database", step).await?;
        let step = maintenance::one_answer_frees_the_space_of_deleted_keys(sandbox, &first);
        sandbox.feature("giving up the old revisions of a full database", step).await?;

        let step = lifecycle::a_cluster_recreated_at_once_is_a_new_etcd_cluster(sandbox, &first);
        let second = sandbox.feature("reuse of a name", step).await?;
        let step = shrinking_takes_the_member_that_is_not_healthy(sandbox, &second);
        sandbox.feature("scaling down with an unhealthy member", sandbox.never_stalled(step)).await
    })
    .await
}

async fn shrinking_takes_the_member_that_is_not_healthy(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let ready = cluster.ready(3).await?;
    // If both followers were healthy, the one with the higher number would be removed.
    let hung = ready.follower()?;
    let hung_name = hung.name_any();
    cluster.fault(&sandbox.kube, hung, ProcessFault::Stop).await?;
    cluster
        .until("the hung member is seen", TIMEOUT, |status| {
            let mut rows = status.member_statuses.iter();
            rows.any(|row| row.name == hung_name && row.health != Health::Healthy)
        })
        .await?;

    cluster.change(json!({"size": 2})).await?;

    let left = cluster.ready(2).await?.names();
    // The other two names are not checked: if those members share a node, a new member replaces one of them.
    ensure!(!left.contains(&hung_name), "{left:?} are left");
    Ok(())
}
