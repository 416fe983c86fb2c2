//! A member with wrong data, and what a restore brings back besides keys.

use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use api::names::annotations::CORRUPT_MEMBERS;
use api::names::condition::DEGRADED;
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use etcd::{Alarm, AlarmKind, MemberClient};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, until};

use crate::data::{backup_now, etcdctl, filled, is_logged};
use crate::in_place::has_passwords;
use crate::recovery::recovered;
use crate::shell::Shell;
use crate::storage::storage;

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_corrupt_backup_is_neither_proven_nor_recovered() -> Result<()> {
    Sandbox::run("corrupt-backup", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({"changeLog": {}, "maxBackups": 20}));
        let spec = json!({"size": 3, "storage": storage("512Mi"), "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(3).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        Box::pin(cluster.client()).await?.put(b"balance", b"AMOUNT-1000").await?;
        let source = Box::pin(source_of_backup(sandbox, "before")).await?;
        Box::pin(corrupt(sandbox, &cluster, &source)).await?;
        let again = Box::pin(source_of_backup(sandbox, "after")).await?;
        sandbox.say(&format!("{source} is corrupt, and the newest backup is from {again}"));

        cluster.change(json!({"backup": {"drill": {}}})).await?;
        let has_ended = |status: &ClusterStatus| !status.drills.is_empty();
        let status = cluster.until("a drill", TIMEOUT, has_ended).await?;
        let failure = status.drills.first().and_then(|row| row.failure.clone()).unwrap_or_default();
        ensure!(failure.contains(&format!("{source} is corrupt")), "{:?}", status.drills);
        cluster.change(json!({"backup": {"drill": null}})).await?;

        let members = "etcd_cluster=kv,app.kubernetes.io/component=member";
        sandbox.kubectl(&["delete", "pvc,pod", "--now", "--wait=false", "-l", members], "").await?;
        recovered(sandbox, &cluster, 3).await?;
        let balance = Box::pin(cluster.client()).await?.get(b"balance").await?;
        ensure!(balance.as_ref().is_some_and(|it| it.value == b"AMOUNT-1000"), "{balance:?}");
        let is_stored = |noted: &str| noted.contains(&source) && !noted.contains("false");
        noted(&cluster, "a backup without the corrupt member", is_stored).await?;

        let ready = cluster.ready(3).await?;
        let follower = ready.follower()?;
        let client = cluster.connect(follower).await?;
        client.raise(Box::pin(own_alarm(&client)).await?).await?;
        let is_stored =
            |noted: &str| noted.contains(&follower.name_any()) && !noted.contains("false");
        noted(&cluster, "a backup after the replacement", is_stored).await
    })
    .await
}

/// Takes a backup, and returns the member that it came from.
async fn source_of_backup(sandbox: &Sandbox, name: &str) -> Result<String> {
    let id = backup_now(sandbox, name).await?.status.and_then(|it| it.id).context("no ID")?;
    let show =
        ["exec", "deploy/kv-backup-sidecar", "--", "etcd-backup-sidecar", "show", &id, "--json"];
    let shown: Value = serde_json::from_str(&sandbox.kubectl(&show, "").await?)?;
    let member = shown.pointer("/manifest/source/member");
    Ok(member.and_then(Value::as_str).with_context(|| shown.to_string())?.to_owned())
}

/// Changes the value on the member's volume, as a failing disk would.
async fn corrupt(sandbox: &Sandbox, cluster: &TestCluster, member: &str) -> Result<()> {
    let claim = format!("pvc/data-{member}");
    let volume = sandbox.kubectl(&["get", &claim, "-o=jsonpath={.spec.volumeName}"], "").await?;
    let folder =
        sandbox.kubectl(&["get", "pv", &volume, "-o=jsonpath={.spec.local.path}"], "").await?;
    let database = Path::new(&folder).join("data/member/snap/db");
    let client = cluster.connect(&cluster.pod(member).await?).await?;
    until("the wrong value", TIMEOUT, async || {
        let file = std::fs::File::options().write(true).open(&database)?;
        for (at, bytes) in (0..).zip(std::fs::read(&database)?.windows(11)) {
            if bytes == b"AMOUNT-1000" {
                file.write_all_at(b"9", at + 7)?;
            }
        }
        // etcd serves recent values from memory until the next write.
        client.put(b"other", b"1").await?;
        let read = client.get(b"balance").await?.context("no balance")?;
        Ok(Poll::ready_if(read.value == b"AMOUNT-9000", || format!("{read:?}")))
    })
    .await
}

async fn noted(cluster: &TestCluster, what: &str, is_meant: impl Fn(&str) -> bool) -> Result<()> {
    until(what, TIMEOUT, async || {
        let noted = cluster.get().await?.annotations().get(CORRUPT_MEMBERS).cloned();
        Ok(Poll::ready_if(noted.as_deref().is_some_and(&is_meant), || format!("{noted:?}")))
    })
    .await
}

async fn own_alarm(client: &MemberClient) -> Result<Alarm> {
    Ok(Alarm { member_id: client.status().await?.member_id, kind: AlarmKind::Corrupt })
}

async fn save(client: &MemberClient, file: &Path) -> Result<()> {
    let mut stream = client.snapshot(TIMEOUT).await?;
    let mut bytes = Vec::new();
    while let Some(more) = stream.next().await? {
        bytes.extend_from_slice(&more);
    }
    Ok(std::fs::write(file, bytes)?)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_corrupt_alarm_of_a_file_stays_until_a_person_disarms_it() -> Result<()> {
    Sandbox::run("corrupt-file", async |sandbox| {
        let cluster = filled(sandbox, 1).await?;
        let client = Box::pin(cluster.client()).await?;
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("doubted.db");
        let alarm = Box::pin(own_alarm(&client)).await?;
        let pod = cluster.pods().await?.pop().context("no pod")?;
        let direct = cluster.connect(&pod).await?;
        direct.raise(alarm).await?;
        Box::pin(save(&direct, &file)).await?;
        direct.disarm(alarm).await?;
        cluster.ready(1).await?;

        let file = file.display().to_string();
        let said = sandbox.plugin(&["restore", "kv", "--from-file", &file, "--yes"]).await?;

        ensure!(said.contains("doubted.db") && !said.contains("standard input"), "{said}");
        ensure!(said.contains(" -- alarm disarm`"), "{said}");
        cluster
            .condition_that("the alarm", |it| {
                it.type_ == DEGRADED && it.reason == Reason::Corrupt.name()
            })
            .await?;
        let pod = cluster.pods().await?.pop().context("no pod")?.name_any();
        let alarms = etcdctl(sandbox, &cluster, &pod, &["alarm", "list"]).await?;
        ensure!(alarms.contains("CORRUPT"), "{alarms}");
        etcdctl(sandbox, &cluster, &pod, &["alarm", "disarm"]).await?;
        cluster.ready(1).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_user_that_a_restore_brings_back_is_named_before_and_after() -> Result<()> {
    Sandbox::run("leaver", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({"changeLog": {}}));
        let spec = json!({"size": 1, "TLS": {"auto": {}}, "auth": {"enabled": true}, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?.as_root();
        let member = cluster.ready(1).await?.names().pop_first().context("no member")?;
        has_passwords(&cluster).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        let client = Box::pin(cluster.client()).await?;
        client.set_user(&etcd::User::new("leaver", "plums")).await?;
        client.grant_role("leaver", etcd::ROOT).await?;
        client.put(b"fig", b"leaf").await?;
        backup_now(sandbox, "one").await?;
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("kv.db");
        Box::pin(save(&client, &file)).await?;
        let shell = Shell::new(sandbox).await?;
        let root =
            "--user=root:$(kubectl get secret kv-root -o jsonpath={.data.password} | base64 -d)";
        let tls = cluster.etcdctl_flags().join(" ");
        let etcdctl = format!("kubectl exec {member} -c etcd -- etcdctl --dial-timeout=20s --command-timeout=20s {tls} {root}");
        shell.run(&format!("{etcdctl} user delete leaver")).await?;

        let from_file = format!("--from-file {}", file.display());
        for form in ["--backup one", &from_file] {
            let said = shell.run(&format!("kubectl etcd restore kv {form} --dry-run 2>&1")).await?;
            sandbox.say(&said);
            ensure!(said.contains("add     user leaver (roles: root)"), "{form}: {said}");
            ensure!(said.contains("No key differs"), "{form}: {said}");
        }
        let said = sandbox.plugin(&["restore", "kv", "--backup", "one", "--yes"]).await?;
        ensure!(said.contains("add     user leaver (roles: root)"), "{said}");

        let undo = said.split_whitespace().last().context("no undo backup")?;
        let said =
            shell.run(&format!("kubectl etcd restore kv --backup {undo} --dry-run 2>&1")).await?;
        ensure!(said.contains("delete  user leaver"), "{said}");
        let said = shell.run("kubectl etcd restore kv --at latest --dry-run 2>&1").await?;
        ensure!(said.contains("Passwords also come from the backup"), "{said}");
        Ok(())
    })
    .await
}
