//! etcd's own robustness test judges a cluster that loses a node, and that the operator heals and changes.
//!
//! The traffic, the model and the checks are in `tests/programs/robustness`.
//!
//! | It fails if | Then read |
//! |---|---|
//! | the history is not linearizable | the line `does not fit`, which has the request, its time and the member's ID |
//! | a watch, or a read of an earlier revision, differs from the model | the difference that etcd's checker prints |
//! | a step has too little traffic, or the checker needs over two minutes or 3 GiB | the counts of each step; the cluster may have been down, or the machine overloaded |
//! | the history also passes with serializable reads in place of linearizable ones | whether the first step had unanswered writes; without them, no client reached the member that was cut off |
//! | a restore to a random revision of a step differs from the model in a key, value, mod revision, version or lease | the difference, and the restore's message |

mod checker;

use std::slice;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use kube::ResourceExt;
use serde_json::json;
use tests::scenario::data::{backup_now, is_logged, lose};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, until, wait_for_node, wait_until_unreachable,
};

use self::checker::{Checker, MemberFile, Written};
use super::{first_member_on_n3, n3, on_n3, with_faults};
use crate::storage::storage;
use crate::stuck::{is_removed, remove_after};

const NEW_VERSION: &str = "3.7.3";
/// Each restore starts three pods.
const RESTORES_AT_ONCE: usize = 3;

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_history_is_linearizable_and_restores_equal_the_model() -> Result<()> {
    with_faults("robustness", async |sandbox| {
        let cluster = Box::pin(logged_cluster(sandbox)).await?;
        let mut members = MemberFile::new()?;
        Box::pin(members.update(&cluster)).await?;
        let mut checker = Box::pin(Checker::start(&members)).await?;

        let traffic = async {
            Box::pin(lose_the_node(sandbox, &cluster, &mut checker)).await?;
            Box::pin(change_the_cluster(sandbox, &cluster, &mut checker)).await?;
            checker.check().await
        };
        let steps = tokio::select! {
            steps = Box::pin(traffic) => steps?,
            never = Box::pin(members.keep_updated(sandbox, &cluster)) => match never {},
        };

        Box::pin(compare_restores(sandbox, &mut checker, &steps)).await
    })
    .await
}

/// An empty cluster without volumes. Every revision that it will have can be restored.
async fn logged_cluster(sandbox: &Sandbox) -> Result<TestCluster> {
    let cluster = Box::pin(first_member_on_n3(sandbox, "kv")).await?;
    // Only now, because the sidecar would have followed the first member to n3.
    let policy = BackupStore::Volume.policy(&json!({"changeLog": {}}));
    cluster.change(json!({"backup": policy})).await?;
    cluster.ready(3).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    Ok(cluster)
}

/// The leader is cut off and returns. Then it dies with its node, and is replaced.
async fn lose_the_node(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    checker: &mut Checker,
) -> Result<()> {
    let member = on_n3(&cluster.ready(3).await?)?;

    // The serializable reads from this member are stale. The check must fail with them, and does so the sooner, the
    // earlier they come in the history.
    Box::pin(make_leader(cluster, &member)).await?;
    checker.step(sandbox, "a node is cut off").await?;
    sandbox.kube.cut(n3()).await?;
    wait_until_unreachable(&sandbox.client, n3()).await?;
    sandbox.kube.mend(n3()).await?;
    sandbox.say("the node is connected again");
    wait_for_node(&sandbox.client, n3()).await?;
    cluster.ready(3).await?;

    Box::pin(make_leader(cluster, &member)).await?;
    checker.step(sandbox, "a node is dead").await?;
    sandbox.kube.kill_node(n3()).await?;
    wait_until_unreachable(&sandbox.client, n3()).await?;
    Box::pin(remove_after(cluster, &member, "5s")).await?;
    until("three members vote without the node", TIMEOUT, async || {
        let members = cluster.members().await?.members;
        let voters = members.iter().filter(|it| !it.is_learner).count();
        Ok(Poll::ready_if(voters == 3, || format!("{members:?}")))
    })
    .await?;
    sandbox.say(&format!("{member} is replaced"));
    sandbox.kube.start_node(n3()).await?;
    wait_for_node(&sandbox.client, n3()).await
}

async fn make_leader(cluster: &TestCluster, member: &str) -> Result<()> {
    until(&format!("{member} leads"), TIMEOUT, async || {
        let status = cluster.connect(&cluster.pod(member).await?).await?.status().await?;
        if status.leader == Some(status.member_id) {
            return Ok(Poll::Ready(()));
        }
        let mut answers = Vec::new();
        // All but the leader refuse.
        for pod in cluster.pods().await? {
            let client = cluster.connect(&pod).await?;
            answers.push(Box::pin(client.move_leader(status.member_id)).await);
        }
        Ok(Poll::Pending(format!("{answers:?}")))
    })
    .await
}

async fn change_the_cluster(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    checker: &mut Checker,
) -> Result<()> {
    let leader = cluster.ready(3).await?.leader()?.clone();
    checker.step(sandbox, "healing").await?;
    Box::pin(lose(sandbox, cluster, slice::from_ref(&leader))).await?;
    Box::pin(is_removed(cluster, &leader.name_any())).await?;
    cluster.ready(3).await?;

    checker.step(sandbox, "scaling").await?;
    cluster.change(json!({"size": 5})).await?;
    cluster.ready(5).await?;
    cluster.change(json!({"size": 3})).await?;
    let without_volumes = cluster.ready(3).await?.names();

    checker.step(sandbox, "new volumes").await?;
    cluster.change(json!({"storage": storage("1Gi")})).await?;
    let are_replaced = cluster.until("all members are replaced", TIMEOUT * 2, |status| {
        let rows = &status.member_statuses;
        rows.len() == 3 && rows.iter().all(|row| !without_volumes.contains(&row.name))
    });
    are_replaced.await?;
    cluster.ready(3).await?;

    checker.step(sandbox, "an upgrade").await?;
    Box::pin(cluster.upgrade(NEW_VERSION, TIMEOUT)).await?;
    cluster.ready(3).await.map(drop)
}

/// Restores a random revision of each step into a new cluster.
async fn compare_restores(
    sandbox: &Sandbox,
    checker: &mut Checker,
    steps: &[Written],
) -> Result<()> {
    // The backup takes long enough for the sidecar to store the last changes in the change log.
    Box::pin(backup_now(sandbox, "after")).await?;
    let mut revisions: Vec<i64> = Vec::new();
    for Written { name, first, last } in steps {
        let revision = fastrand::i64(*first..=*last);
        sandbox.say(&format!("{name} wrote {first} to {last}; restoring {revision}"));
        revisions.push(revision);
    }
    // Neighbouring steps may share a revision.
    revisions.dedup();
    for some in revisions.chunks(RESTORES_AT_ONCE) {
        let restoring = some.iter().map(|revision| Box::pin(restored(sandbox, *revision)));
        for (revision, address) in some.iter().zip(try_join_all(restoring).await?) {
            checker.compare(*revision, &address).await?;
        }
    }
    Ok(())
}

/// Returns the address of the new cluster's only member.
async fn restored(sandbox: &Sandbox, revision: i64) -> Result<String> {
    let store = BackupStore::Volume;
    let restore = json!({
        "backupClusterName": "kv", "storageType": store.storage_type(), "target": {"revision": revision},
    });
    let policy = store.policy(&json!({}));
    let spec = json!({"size": 1, "version": NEW_VERSION, "backup": policy, "restore": restore});
    let cluster = sandbox.cluster(&format!("at-{revision}"), spec).await?;
    let ready = cluster.ready(1).await?;
    let last = ready.status.last_restore.context("the status names no restore")?;
    sandbox.say(last.message.as_deref().unwrap_or_default());
    ensure!(last.up_to == Some(revision), "{:?} was restored instead of {revision}", last.up_to);
    checker::address(ready.pods.first().context("there is no member")?)
}
