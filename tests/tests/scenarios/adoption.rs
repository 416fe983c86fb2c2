//! A running etcd, from a `StatefulSet` as charts make it, becomes a Cluster while clients write.

mod manual;
mod passwords;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::image::DEFAULT_VERSION;
use api::resources::status::{ClusterStatus, Phase};
use etcd::KeyValue;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::certificates::{Authority, OPERATOR, put};
use tests::scenario::namespaced_operator::{self, Images};
use tests::scenario::{
    OldEtcd, OldEtcdSetup, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, until,
};
use tests::watcher::Watcher;
use tests::{keys, writer};

use crate::data::{all_keys, delete_and_wait};

const PREFIX: &str = "fill/";
/// A version from which the default one is an upgrade.
const OLD_VERSION: &str = "3.5.35";

async fn leave_finalizer(sandbox: &Sandbox) -> Result<()> {
    sandbox.say("as if the operator had died before it removed its finalizer");
    let left = json!({"metadata": {"finalizers": [api::names::finalizers::ADOPTION]}}).to_string();
    sandbox.kubectl(&["patch", "etcd", "kv", "--type=merge", "-p", &left], "").await.map(drop)
}

async fn loses_finalizers(cluster: &TestCluster) -> Result<()> {
    until("the finalizer is removed", TIMEOUT, async || {
        let left = cluster.get().await?.finalizers().to_vec();
        Ok(if left.is_empty() { Poll::Ready(()) } else { Poll::Pending(format!("{left:?}")) })
    })
    .await
}

#[tokio::test]
async fn a_running_etcd_is_copied_and_then_joined_while_clients_write() -> Result<()> {
    Sandbox::run("adopt", async |sandbox| {
        let (old, before) = sandbox.feature("copying a running etcd", copied(sandbox)).await?;
        let step = sandbox.never_stalled(joined(sandbox, &old, &before));
        sandbox.feature("joining a running etcd", step).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_joined_cluster_heals_and_is_upgraded_like_any_other() -> Result<()> {
    Sandbox::run_unaided("adopt-upgrade", async |sandbox| {
        let old = OldEtcd::start(sandbox, OLD_VERSION, None).await?;
        let before = old.fill(sandbox).await?;
        let cluster = Box::pin(joined(sandbox, &old, &before)).await?;
        cluster.kill(cluster.ready(3).await?.follower()?).await?;
        cluster.change(json!({"adopt": null, "version": "3.6.16"})).await?;
        cluster.wait_for_version("3.6.16", TIMEOUT).await
    })
    .await
}

/// Starts an old etcd and copies it. Returns it with its first keys, once it serves alone again.
async fn copied(sandbox: &Sandbox) -> Result<(OldEtcd, Vec<KeyValue>)> {
    let old = OldEtcd::start(sandbox, OLD_VERSION, None).await?;
    let before = old.fill(sandbox).await?;
    let cluster = Box::pin(copied_with_its_last_write(sandbox, &old, &before)).await?;
    // The clients of the old etcd would otherwise connect to the copy.
    delete_and_wait(sandbox, &cluster).await?;
    until("the copy's pods are gone", TIMEOUT, async || {
        let left = cluster.pods().await?.len();
        Ok(Poll::ready_if(left == 0, || format!("{left} pods")))
    })
    .await?;
    OldEtcd::wait_for(&sandbox.client, sandbox.namespace(), OldEtcdSetup::default()).await?;
    Ok((old, before))
}

/// A copy is for an etcd that pods cannot join. If the Cluster is deleted before it serves, the old etcd accepts writes
/// again.
async fn copied_with_its_last_write(
    sandbox: &Sandbox,
    old: &OldEtcd,
    before: &[KeyValue],
) -> Result<TestCluster> {
    let adopt = old.copy();
    let stuck = unschedulable_copy(sandbox, old, &adopt).await?;
    let mut spec = json!({"size": 1, "adopt": adopt});
    refused(sandbox, "second", spec.clone(), "frozen for another copy").await?;
    delete_and_wait(sandbox, &stuck).await?;
    let writer = writer::Writer::start(old.clone());
    writer.wait_for_puts(20, TIMEOUT).await?;
    let watcher = Watcher::start(old.clone()).await?;

    let copying = async {
        spec.get_mut("adopt").and_then(Value::as_object_mut).context("no adopt")?.remove("freeze");
        let cluster = sandbox.cluster("kv-copy", spec).await?;
        cluster.condition_that("the question", |it| it.reason == "ApprovalRequired").await?;
        old.old_client().await?.put(b"undecided", b"write").await?;
        sandbox.resolve(&cluster, "freeze-source").await?;
        cluster.until("the old etcd is frozen", TIMEOUT, is_frozen).await?;
        // The writer stops here, because it would otherwise continue on the members of the new cluster.
        let written = writer.stop().await?;
        let status = cluster.ready(1).await?.status;
        anyhow::Ok((cluster, written, status))
    };
    let (cluster, written, status) = Box::pin(copying).await?;

    let (source, copy) = (old.old_client().await?, cluster.client().await?);
    ensure!(source.put(b"late", b"write").await.is_err(), "the old etcd takes writes");
    keys::same(&source.get_prefix(b"").await?, &copy.get_prefix(b"").await?)?;
    Box::pin(writer::check(old, written.acknowledged)).await?;
    keys::have_leases(&copy, before).await?;
    copy.put(b"late", b"write").await?;
    watcher.finish(&cluster, TIMEOUT).await?;
    let message = status.last_restore.and_then(|last| last.message).unwrap_or_default();
    ensure!(message.contains("refused writes for"), "{message}");
    sandbox.say(&message);
    loses_finalizers(&cluster).await?;

    sandbox.say("the old etcd accepts writes again");
    source.unfreeze().await?;
    cluster.condition_that("the warning", |it| it.reason == "OldEtcdServes").await?;
    Ok(cluster)
}

/// The old etcd becomes the cluster `kv` while clients write and watch.
async fn joined(sandbox: &Sandbox, old: &OldEtcd, before: &[KeyValue]) -> Result<TestCluster> {
    let watcher = Watcher::start(old.clone()).await?;
    let writer = writer::Writer::start_at(old.clone(), Box::pin(writer::read_back(old)).await?);
    let began = sandbox.age();

    let adopt = json!({"endpoints": old.urls(1)});
    let cluster = sandbox.cluster("kv", json!({"size": 3, "adopt": adopt})).await?;
    cluster.until("all new members vote", TIMEOUT, awaits_clients).await?;
    let members = old.client().await?.member_list().await?.members;
    ensure!(members.len() == 6, "old members were removed unasked: {members:?}");
    sandbox.resolve(&cluster, "clients-moved").await?;
    let ready = cluster.ready(3).await?;
    sandbox.say(&format!("adopted in {:?}", sandbox.age().saturating_sub(began)));

    writer.wait_for_puts(1, TIMEOUT).await?;
    let written = writer.stop().await?;
    sandbox.say(&format!("{written:?}"));
    ensure!(ready.status.current_version.as_deref() == Some(OLD_VERSION), "{:?}", ready.status);
    ensure!(ready.status.adoption.is_none(), "{:?}", ready.status.adoption);
    keys::unchanged(before, &all_keys(&cluster).await?)?;
    keys::have_leases(&cluster.client().await?, before).await?;
    watcher.finish(&cluster, TIMEOUT).await?;
    Box::pin(writer::check(old, written.acknowledged)).await?;
    loses_finalizers(&cluster).await?;
    leave_finalizer(sandbox).await?;
    loses_finalizers(&cluster).await?;
    Ok(cluster)
}

fn awaits_clients(status: &ClusterStatus) -> bool {
    status.message.as_deref().is_some_and(|it| it.contains("to remove the old ones"))
}

/// All connections are encrypted, and etcd's authentication is on.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_running_etcd_with_tls_and_authentication_becomes_a_cluster() -> Result<()> {
    Sandbox::run("adopt-tls", async |sandbox| {
        let old = OldEtcd::with_tls_and_root(sandbox).await?;
        let before = old.client().await?.get_prefix(PREFIX.as_bytes()).await?;
        let watcher = Watcher::start(old.clone()).await?;
        let writer = writer::Writer::start(old.clone());

        let spec = |peers: &str| {
            let member = json!({"peerSecret": peers, "serverSecret": "members"});
            let tls = json!({"static": {"member": member, "operatorSecret": "operators"}});
            json!({"size": 3, "adopt": old.endpoints(1), "TLS": tls, "auth": {"rootSecret": "etcd-root"}})
        };
        let (other, host) = (Authority::new()?, format!("*.kv.{}.svc.cluster.local", sandbox.namespace()));
        put(sandbox, "others", OPERATOR, other.sign(&other.pem, "members", &[host], false)?).await?;
        refused(sandbox, "kv", spec("others"), "do not trust each other").await?;
        let mut by_certificate = spec("members");
        by_certificate["TLS"]["static"]["operatorSecret"] = json!("roots");
        by_certificate["auth"] = json!({});
        refused(sandbox, "kv", by_certificate, "simple tokens or JWT").await?;
        let joined = |status: &ClusterStatus| {
            status.phase == Some(Phase::Running) && status.ready.as_deref() == Some("3/3")
        };
        let joining = async {
            let cluster = sandbox.cluster("kv", spec("members")).await?;
            cluster.until("only new members", TIMEOUT, joined).await
        };
        sandbox.never_stalled(joining).await?;

        writer.wait_for_puts(1, TIMEOUT).await?;
        Box::pin(writer::check(&old, writer.stop().await?.acknowledged)).await?;
        watcher.finish(&old, TIMEOUT).await?;
        let client = old.client().await?;
        keys::have_leases(&client, &before).await?;
        ensure!(client.member_list().await?.members.len() == 3, "old members are left");
        keys::same(&before, &client.get_prefix(PREFIX.as_bytes()).await?)
    })
    .await
}

/// The new cluster has neither the certificates nor the URLs of the old one. The first copy is made without a freeze,
/// the second with one.
#[tokio::test]
#[ignore = "runs with --all"]
async fn an_etcd_with_tls_and_authentication_is_copied() -> Result<()> {
    Sandbox::run("adopt-copy-tls", async |sandbox| {
        let old = OldEtcd::with_tls_and_root(sandbox).await?;
        let source = old.old_client().await?;
        let copied = async |name: &str, size: usize, freeze: bool| {
            let (mut adopt, auth) = (old.copy(), json!({"rootSecret": "etcd-root"}));
            adopt["freeze"] = json!(freeze);
            let spec = json!({"size": size, "adopt": adopt, "auth": auth, "TLS": {"auto": {}}});
            let cluster = sandbox.cluster(name, spec).await?.as_root();
            cluster.ready(size).await?;
            let (before, copy) = (source.get_prefix(b"").await?, cluster.client().await?);
            keys::same(&before, &copy.get_prefix(b"").await?)?;
            keys::have_leases(&copy, &before).await
        };
        let locked_out = json!({"size": 1, "adopt": old.copy()});
        refused(sandbox, "locked", locked_out, "would lock the operator out").await?;
        let made = json!({"size": 1, "adopt": old.copy(), "auth": {"enabled": true}});
        refused(sandbox, "other-password", made, "would lock the operator out").await?;
        sandbox.never_stalled(copied("trial", 1, false)).await?;

        // The writer does not trust the new cluster's certificates, so all its writes go to the old etcd.
        let writer = writer::Writer::start(old.clone());
        writer.wait_for_puts(20, TIMEOUT).await?;
        sandbox.never_stalled(copied("kv", 3, true)).await
    })
    .await
}

/// A `ResourceQuota` refuses the restore server until the freeze has timed out. The copy does not continue once the
/// quota is deleted.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_freeze_ends_by_itself_if_the_copy_does_not_serve_in_time() -> Result<()> {
    Sandbox::run("adopt-late", async |sandbox| {
        let old = OldEtcd::start(sandbox, DEFAULT_VERSION, None).await?;
        sandbox
            .kubectl(&["create", "quota", "full", "--hard=count/deployments.apps=0"], "")
            .await?;
        let mut adopt = old.copy();
        adopt["freezeTimeout"] = json!("15s");
        let cluster = sandbox.cluster("kv", json!({"size": 1, "adopt": adopt})).await?;
        cluster.until("the old etcd is frozen", TIMEOUT, is_frozen).await?;
        cluster.condition_that("the timeout", |it| it.reason == "FreezeTimedOut").await?;
        cluster.phase(Phase::Failed).await?;
        sandbox.kubectl(&["delete", "quota", "full"], "").await?;
        cluster.change(json!({"adopt": {"freezeTimeout": "1h"}})).await?;
        let source = old.old_client().await?;
        holds_for("the old etcd alone serves", Duration::from_secs(5), async || {
            source.put(b"late", b"write").await?;
            ensure!(cluster.pods().await?.is_empty(), "a member was created");
            Ok(())
        })
        .await?;

        leave_finalizer(sandbox).await?;
        delete_and_wait(sandbox, &cluster).await?;
        let events = sandbox.kubectl(&["get", "events"], "").await?;
        ensure!(!events.contains("AdoptionNotCancelled"), "{events}");
        Ok(())
    })
    .await
}

/// Kubernetes deletes the objects of a namespace in any order.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_freeze_ends_with_its_cluster_although_the_secrets_went_first() -> Result<()> {
    Sandbox::run_without_operator("adopt-thaw", async |sandbox| {
        // The operator must not restart meanwhile, so the scenario has its own.
        namespaced_operator::deploy(sandbox, &Images::tagged("dev"), &[]).await?;
        let old = OldEtcd::with_tls_and_root(sandbox).await?;
        let stuck = unschedulable_copy(sandbox, &old, &old.copy()).await?;
        sandbox.kubectl(&["delete", "secret", "operators", "etcd-root"], "").await?;
        delete_and_wait(sandbox, &stuck).await?;
        old.old_client().await?.put(b"late", b"write").await?;
        Ok(())
    })
    .await
}

/// With `removeOldMembers: false` the old members stay until the user has checked the new ones. Deleting the Cluster
/// leaves the old etcd as it was.
#[tokio::test]
#[ignore = "runs with --all"]
async fn an_adoption_that_keeps_old_members_can_be_cancelled() -> Result<()> {
    Sandbox::run_unaided("adopt-back", async |sandbox| {
        let old = OldEtcd::start(sandbox, DEFAULT_VERSION, None).await?;
        let before = old.fill(sandbox).await?;
        let mut adopt = old.endpoints(3);
        adopt["removeOldMembers"] = json!(false);
        let cluster = sandbox.cluster("kv", json!({"size": 3, "adopt": adopt})).await?;
        cluster.until("all new members vote", TIMEOUT, awaits_clients).await?;
        let members = old.client().await?.member_list().await?.members;
        ensure!(members.len() == 6, "{members:?}");

        delete_and_wait(sandbox, &cluster).await?;
        let left = old.client().await?.member_list().await?.members;
        let names: Vec<&str> = left.iter().map(|member| member.name.as_str()).collect();
        ensure!(left.len() == 3 && names.iter().all(|it| it.starts_with("etcd-")), "{names:?}");
        let after = old.client().await?.get_prefix(PREFIX.as_bytes()).await?;
        keys::same(&before, &after)?;

        adopt["removeOldMembers"] = json!(true);
        let again = sandbox.cluster("kv-2", json!({"size": 1, "adopt": adopt})).await?;
        again.ready(1).await?;
        keys::unchanged(&before, &all_keys(&again).await?)
    })
    .await
}

/// The status says why the adoption is refused, and nothing is changed in the old etcd.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_running_etcd_that_does_not_fit_is_left_alone() -> Result<()> {
    Sandbox::run("adopt-not", async |sandbox| {
        let old = OldEtcd::start(sandbox, DEFAULT_VERSION, None).await?;
        let other = sandbox.cluster("other", json!({"size": 1})).await?;
        other.ready(1).await?;
        let namespace = sandbox.namespace();
        let of_other = format!("http://other-client.{namespace}.svc:2379");
        let nobody = format!("http://nobody.{namespace}.svc:2379");
        let named = old.endpoints(1)["endpoints"][0].clone();
        let auto = json!({"TLS": {"auto": {}}});
        sandbox
            .kubectl(&["create", "service", "clusterip", "taken-client", "--tcp=2379"], "")
            .await?;
        for (name, endpoints, more, words) in [
            ("taken", json!([named]), json!({}), "needs the Service taken-client"),
            ("managed", json!([of_other]), json!({}), "belongs to Cluster other"),
            ("mixed", json!([named, of_other]), json!({}), "lead to two etcd clusters"),
            ("nobody", json!([nobody]), json!({}), "do not answer"),
            ("auto", json!([named]), auto, "spec.TLS"),
        ] {
            let mut spec = json!({"size": 3, "adopt": {"endpoints": endpoints}});
            spec.as_object_mut()
                .context("a spec")?
                .extend(more.as_object().cloned().unwrap_or_default());
            refused(sandbox, name, spec, words).await?;
        }
        let copy = json!({"endpoints": [of_other], "mode": "Copy", "freeze": true});
        refused(sandbox, "copy", json!({"size": 1, "adopt": copy}), "belongs to Cluster other")
            .await?;
        let client = old.client().await?;
        for number in 0..20_u8 {
            client.put(&[number], &vec![number; 1 << 20]).await?;
        }
        for (field, value, words) in [
            ("version", json!("3.5.35"), "whose data etcd 3.5.35 cannot read"),
            ("etcd", json!({"quotaBackendBytes": "16Mi"}), "quotaBackendBytes allows 16"),
        ] {
            let spec = json!({"size": 1, "adopt": old.copy(), field: value});
            let before = client.status().await?.raft_index;
            refused(sandbox, &format!("copy-{field}"), spec, words).await?;
            ensure!(client.status().await?.raft_index == before, "the old etcd was changed");
        }
        let members = client.member_list().await?.members;
        ensure!(members.len() == 3, "{members:?}");
        Ok(())
    })
    .await
}

/// An operator of one namespace does not see the Clusters of others.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_of_another_operator_is_left_alone() -> Result<()> {
    Sandbox::run("adopt-theirs", async |theirs| {
        let managed = theirs.cluster("kv", json!({"size": 1})).await?;
        managed.ready(1).await?;
        let url = format!("http://kv-client.{}.svc:2379", theirs.namespace());
        Box::pin(Sandbox::run_without_operator("adopt-ours", async |ours| {
            namespaced_operator::deploy(ours, &Images::tagged("dev"), &[]).await?;
            let spec = json!({"size": 1, "adopt": {"endpoints": [url]}});
            refused(ours, "join", spec, "belongs to Cluster kv").await?;
            let copy = json!({"endpoints": [url], "mode": "Copy", "freeze": true});
            refused(ours, "copy", json!({"size": 1, "adopt": copy}), "belongs to Cluster kv").await
        }))
        .await?;
        managed.ready(1).await.map(drop)
    })
    .await
}

/// Creates a Cluster that must fail with these words and without a member, and deletes it.
async fn refused(sandbox: &Sandbox, name: &str, spec: Value, words: &str) -> Result<()> {
    let cluster = sandbox.cluster(name, spec).await?;
    let says = |status: &ClusterStatus| {
        let message = status.message.as_deref().unwrap_or_default();
        status.phase == Some(Phase::Failed) && message.contains(words)
    };
    cluster.until(words, TIMEOUT, says).await?;
    ensure!(cluster.pods().await?.is_empty(), "{name} has pods");
    delete_and_wait(sandbox, &cluster).await
}

fn is_frozen(status: &ClusterStatus) -> bool {
    status.adoption.as_ref().is_some_and(|adoption| adoption.frozen.is_some())
}

/// Creates a Cluster that freezes the old etcd and never serves, because its pods cannot be scheduled.
async fn unschedulable_copy(
    sandbox: &Sandbox,
    old: &OldEtcd,
    adopt: &Value,
) -> Result<TestCluster> {
    let nowhere = json!({"nodeSelector": {"moon": "yes"}});
    let spec = match adopt.get("auth") {
        Some(auth) => json!({"size": 1, "adopt": adopt, "pod": nowhere, "auth": auth}),
        None => json!({"size": 1, "adopt": adopt, "pod": nowhere}),
    };
    let stuck = sandbox.cluster("stuck", spec).await?;
    let source = old.old_client().await?;
    until("the old etcd refuses writes", TIMEOUT, async || {
        Ok(Poll::ready_if(source.status().await?.is_frozen(), || "it takes them".into()))
    })
    .await?;
    Ok(stuck)
}
