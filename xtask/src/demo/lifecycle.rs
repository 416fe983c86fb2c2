//! The first part: a cluster is created, loses a member, grows while the operator is killed, and shrinks. No
//! key is lost.

use ::tests::keys;
use anyhow::{Context, Result, ensure};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;

use super::demo_cluster::{CLUSTER, DemoCluster, INTERVAL, LIMIT};
use super::report::Report;
use super::stored_backups;
use crate::cluster::{
    Address, Writer, at_once, check, is_cluster_ready, leader, member_names, within,
};

const FIRST_KEYS: u32 = 100;
/// Prefix of the keys that are written once at the beginning.
const KINDS: &str = "kinds/";

/// Returns how many numbered keys were written.
pub(super) async fn run(demo: &DemoCluster<'_>, report: &mut Report) -> Result<u32> {
    demo.setup.step(report, "create a cluster of three", 12, resize(demo, 3)).await?;
    let begun = Box::pin(begin_to_write(demo));
    let writer = demo.setup.step_for(report, "begin to write keys", 6, begun).await?;
    if demo.is_backed_up() {
        let backed_up = Box::pin(backed_up_twice(demo));
        demo.setup.step(report, "see that it is backed up", 8, backed_up).await?;
    }
    demo.setup.step(report, "kill the leader", 10, kill_leader(demo, &writer)).await?;
    let grow = grow(demo, &writer);
    demo.setup.step(report, "grow to five, kill the operator meanwhile", 20, grow).await?;
    let shrink = demo.watched(&writer, resize(demo, 3));
    demo.setup.step(report, "shrink to three", 10, shrink).await?;
    let read = Box::pin(read_back(demo, writer));
    demo.setup.step_for(report, "read every key back and compare", 3, read).await
}

/// Sets the size and waits until the cluster has it.
async fn resize(demo: &DemoCluster<'_>, size: i32) -> Result<String> {
    demo.namespace.apply_spec(CLUSTER, &demo.spec(size)).await?;
    let cluster = demo.until(CLUSTER, is_cluster_ready).await?;
    Ok(format!("{} vote", member_names(&cluster).join(", ")))
}

/// Writes keys of every kind, one of them with a lease, and starts the writer.
async fn begin_to_write(demo: &DemoCluster<'_>) -> Result<(String, Writer)> {
    let address = demo.address();
    let client = address.patient_client().await.context("connecting to write")?;
    keys::fill(&client, KINDS).await.context("writing the first keys")?;
    let granted = demo.etcdctl(&["lease", "grant", "3600"]).await?;
    let lease = granted.split_whitespace().nth(1).context("etcd has granted no lease")?;
    demo.etcdctl(&["put", "kinds/leased", "for an hour", "--lease", lease]).await?;
    let writer = Writer::start(address);
    writer.wait_for_puts(FIRST_KEYS, LIMIT).await?;
    let sentence = "keys of every kind: written once, often, deleted, created again, with a lease; and \
                    a writer that adds keys through all that follows";
    Ok((sentence.to_owned(), writer))
}

async fn backed_up_twice(demo: &DemoCluster<'_>) -> Result<String> {
    let first = stored_backups::newer(&demo.namespace, None).await?;
    let second = stored_backups::newer(&demo.namespace, Some(&first)).await?;
    demo.show().await?;
    let revision = second.revision;
    Ok(format!("every {INTERVAL} s into the bucket; the newest holds revision {revision}"))
}

async fn kill_leader(demo: &DemoCluster<'_>, writer: &Writer) -> Result<String> {
    let leader = leader(&demo.until(CLUSTER, is_cluster_ready).await?)?;
    let pods: Api<Pod> = demo.namespace.all();
    let healing = async {
        within("killing a member", pods.delete(&leader, &at_once())).await?;
        let is_healed =
            |now: &Cluster| is_cluster_ready(now) && !member_names(now).contains(&leader);
        let healed = demo.until(CLUSTER, is_healed).await?;
        Ok(format!("{leader} is gone; {} vote", member_names(&healed).join(", ")))
    };
    demo.watched(writer, healing).await
}

async fn grow(demo: &DemoCluster<'_>, writer: &Writer) -> Result<String> {
    let growing = async {
        demo.namespace.apply_spec(CLUSTER, &demo.spec(5)).await?;
        demo.until(CLUSTER, |now| member_names(now).len() > 3).await?;
        let killed = demo.kill_operator().await?;
        demo.say(&format!("killed all {killed} replicas of the operator"));
        let ready = demo.until(CLUSTER, is_cluster_ready).await?;
        Ok(format!("{} vote", member_names(&ready).join(", ")))
    };
    demo.watched(writer, growing).await
}

async fn read_back(demo: &DemoCluster<'_>, writer: Writer) -> Result<(String, u32)> {
    let stats = writer.stop().await?;
    let address: Address = demo.address();
    check(&address, stats.acknowledged).await?;
    let client = address.patient_client().await.context("connecting to read back")?;
    let members = client.member_list().await.context("asking etcd for its members")?.members;
    let all_vote = members.len() == 3 && members.iter().all(|member| !member.is_learner);
    ensure!(all_vote, "etcd does not list three voters: {members:?}");
    let sentence = format!(
        "all {} acknowledged keys are there, none is changed; {} puts had to be made again",
        stats.acknowledged, stats.failed
    );
    Ok((sentence, stats.acknowledged))
}
