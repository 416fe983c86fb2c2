//! Changes during which the operator is killed, or that need all three nodes.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use api::resources::Cluster;
use api::resources::status::ClusterStatus;
use api::resources::status::TlsMode::{self, Both, Plain, Secure};
use serde_json::json;
use tests::localkube::layout::STORAGE_CLASS;
use tests::scenario::storage_class::{second_class, storage_of};
use tests::scenario::{OwnOperator, Poll, Sandbox, TIMEOUT, TestCluster, request, uids, until};

use super::auto_tls;
use super::checks::{is_finished, keeps_members, recorded_modes, serves_only_tls, settled};

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_operator_is_killed_after_each_visible_step_and_no_write_is_lost() -> Result<()> {
    Sandbox::run_unaided("change-killed", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let other = second_class(&sandbox.client).await?;
        let cluster = sandbox.cluster("kv", json!({"size": 3})).await?.following_its_secret();
        settled(sandbox, &cluster, Plain, None).await?;
        let writer = cluster.writer();
        for (change, mode, class) in [
            (json!({"storage": storage_of(STORAGE_CLASS)}), Plain, STORAGE_CLASS),
            (json!({"TLS": auto_tls("Allow")}), Both, STORAGE_CLASS),
            (json!({"TLS": auto_tls("Refuse"), "storage": storage_of(other)}), Secure, other),
        ] {
            cluster.change(change).await?;
            Box::pin(kill_until_finished(sandbox, &operator, &cluster, mode)).await?;
            settled(sandbox, &cluster, mode, Some(class)).await?;
        }
        serves_only_tls(&cluster).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// `--all` runs release builds, which have no fault points. So a step is any change of the pods, the members' roles or
/// the recorded modes.
async fn kill_until_finished(
    sandbox: &Sandbox,
    operator: &OwnOperator<'_>,
    cluster: &TestCluster,
    mode: TlsMode,
) -> Result<()> {
    let mut seen = BTreeSet::new();
    loop {
        let next = until("the next step", TIMEOUT, async || {
            let object = Box::pin(request(sandbox.api::<Cluster>().get(&cluster.name))).await?;
            if is_finished(&object, mode) {
                return Ok(Poll::Ready(None));
            }
            let pods = uids(&cluster.pods().await?);
            let rows = object.status.iter().flat_map(|status| &status.member_statuses);
            let roles: Vec<_> = rows.map(|row| (&row.name, &row.role)).collect();
            let state = format!("{roles:?} {:?} {pods:?}", recorded_modes(&object));
            Ok(if seen.contains(&state) { Poll::Pending(state) } else { Poll::Ready(Some(state)) })
        })
        .await?;
        let Some(state) = next else { break };
        operator.crash().await?;
        sandbox.say(&format!("killed the operator at {state}"));
        seen.insert(state);
    }
    ensure!(seen.len() > 1, "the operator was not killed during the change");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn without_a_spare_node_members_keep_their_volumes_until_anti_affinity_is_off() -> Result<()>
{
    Sandbox::run_unaided("change-no-node", async |sandbox| {
        let other = second_class(&sandbox.client).await?;
        let spec =
            json!({"size": 3, "storage": storage_of(STORAGE_CLASS), "pod": {"antiAffinity": true}});
        let cluster = sandbox.cluster("kv", spec).await?;
        let before = settled(sandbox, &cluster, Plain, Some(STORAGE_CLASS)).await?;

        cluster.change(json!({"storage": storage_of(other)})).await?;
        let advice = "set spec.pod.antiAffinity to false";
        let advises =
            |it: &ClusterStatus| it.message.as_deref().is_some_and(|it| it.contains(advice));
        cluster.until(advice, TIMEOUT, advises).await?;
        keeps_members(&cluster, &before).await?;

        let writer = cluster.writer();
        cluster.change(json!({"pod": {"antiAffinity": false}})).await?;
        settled(sandbox, &cluster, Plain, Some(other)).await?;
        writer.finish().await.map(drop)
    })
    .await
}
