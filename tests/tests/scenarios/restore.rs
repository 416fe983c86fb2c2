//! A new cluster starts from a backup of another one, selected by the name of a cluster or a Backup, by a
//! location, and by a revision or a time. The source's backups are not changed.

pub(crate) mod file;
mod refused;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::names::labels;
use api::resources::status::{ClusterStatus, Phase, RestoreCause};
use etcd::KeyValue;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::keys::{same, until_revision};
use tests::scenario::{
    BackupStore, Bucket, Poll, Sandbox, TIMEOUT, TestCluster, backup_volume, holds_for, request,
    until,
};

use crate::data::{
    self, all_keys, backup_now, delete_and_wait, filled, filled_in, keys, kill_all,
    restore_server_is_gone, same_keys,
};

/// The beginning of the names of files that protect a backup from being pruned while it is read.
const PROTECTION: &str = "wanted-";

fn volume_policy() -> Value {
    BackupStore::Volume.policy(&json!({}))
}

/// Creates a cluster from a backup, and waits until it is ready.
async fn restored(
    sandbox: &Sandbox,
    name: &str,
    size: usize,
    backup: Value,
    restore: Value,
) -> Result<(TestCluster, ClusterStatus)> {
    let spec = json!({"size": size, "backup": backup, "restore": restore});
    let cluster = sandbox.cluster(name, spec).await?;
    let status = cluster.ready(size).await?.status;
    let last = status.last_restore.clone().context("the status has no restore")?;
    ensure!(last.cause == RestoreCause::Manual, "{last:?}");
    sandbox.say(last.message.as_deref().unwrap_or_default());
    restore_server_is_gone(sandbox, name, TIMEOUT).await?;
    Ok((cluster, status))
}

/// All files of an archive with their sizes.
fn files(folder: &Path) -> Result<BTreeSet<(String, u64)>> {
    let mut found = BTreeSet::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            found.insert((path.display().to_string(), entry.metadata()?.len()));
        }
    }
    Ok(found)
}

/// Checks that no file of an archive was changed, and that the only new files protect a backup or record its restore.
fn only_protected(before: &BTreeSet<(String, u64)>, after: &BTreeSet<(String, u64)>) -> Result<()> {
    let changed: Vec<_> = before.difference(after).collect();
    ensure!(changed.is_empty(), "the source's archive was changed: {changed:?}");
    let new: Vec<_> = after.difference(before).filter(|(path, _)| !is_marker(path)).collect();
    ensure!(new.is_empty(), "the source's archive has other new files: {new:?}");
    Ok(())
}

/// Restores under the old name from the volume that outlived the cluster, as `TestClusterRestore` of the 2017 operator
/// does.
#[tokio::test]
#[ignore = "runs with --all"]
async fn under_the_same_name_every_key_is_back_from_the_volume() -> Result<()> {
    data::unaided_on_a_volume("restore-same", under_the_same_name).await
}

/// The same from a bucket.
#[tokio::test]
#[ignore = "runs with --all"]
async fn under_the_same_name_every_key_is_back_from_the_bucket() -> Result<()> {
    data::unaided_in_a_bucket("restore-same-s3", under_the_same_name).await
}

/// A client writes until the members end. The final backup has all keys that existed when the deletion began.
async fn under_the_same_name(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let old = filled_in(sandbox, "kv", 3, store).await?;
    let writer = old.writer();
    writer.wait_for_puts(30).await?;
    let before = all_keys(&old).await?;
    delete_and_wait(sandbox, &old).await?;
    drop(writer);
    sandbox.say("the old one is gone");
    let restore = json!({"backupClusterName": "kv", "storageType": store.storage_type()});
    let (new, status) = restored(sandbox, "kv", 3, store.policy(&json!({})), restore).await?;
    tests::keys::unchanged(&before, &all_keys(&new).await?)?;
    let last = status.last_restore.context("no restore")?;
    ensure!(last.revision > 1_000_000_000, "{last:?}");
    Ok(())
}

/// Restores under another name, as `TestClusterRestore` of the 2017 operator does. A client writes to the source
/// meanwhile.
#[tokio::test]
#[ignore = "runs with --all"]
async fn under_another_name_while_the_source_runs_its_archive_is_not_touched() -> Result<()> {
    Sandbox::run_unaided("restore-other", async |sandbox| {
        let source = filled(sandbox, 1).await?;
        let writer = source.writer();
        writer.wait_for_puts(30).await?;
        let monday = backup_now(sandbox, "monday").await?.status.unwrap_or_default();
        let held = |keys| until_revision(keys, monday.revision.unwrap_or_default());
        let before = held(all_keys(&source).await?);
        let archive = backup_volume(sandbox, "kv").await?.context("no volume")?;
        let stored = files(&archive)?;
        let restore = json!({"backupClusterName": "kv"});
        let (copy, _) = restored(sandbox, "copy", 3, volume_policy(), restore.clone()).await?;
        same(&before, &all_keys(&copy).await?)?;
        let seen = copy.client().await?.put(b"only/here", b"1").await?;
        let (again, _) = restored(sandbox, "again", 1, volume_policy(), restore).await?;
        let next = again.client().await?.put(b"only/here", b"2").await?;
        ensure!(
            next > seen + 500_000_000,
            "the second restore continues at {next}, and the first at {seen}"
        );
        only_protected(&stored, &files(&archive)?)?;
        source.ready(1).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// A Backup selected by its name, on a volume, for a cluster whose own backups go to a bucket.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_backup_on_a_volume_is_restored_into_a_cluster_with_a_bucket() -> Result<()> {
    Sandbox::run("restore-to-s3", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let source = filled(sandbox, 1).await?;
        let writer = source.writer();
        let before = keys(&source).await?;
        backup_now(sandbox, "monday").await?;
        source.client().await?.put(b"fill/later", b"1").await?;
        backup_now(sandbox, "tuesday").await?;
        let copy = changed_before_it_started(sandbox, bucket.policy()).await?;
        same_keys(&copy, &before).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// The first member's pod cannot be scheduled. Meanwhile the selected backup is protected from being pruned, and the
/// user selects another one.
async fn changed_before_it_started(sandbox: &Sandbox, backup: Value) -> Result<TestCluster> {
    let archive = backup_volume(sandbox, "kv").await?.context("no volume")?;
    let with = |cpu: &str, name: &str| json!({"pod": {"resources": {"requests": {"cpu": cpu}}}, "restore": {"backup": name}});
    let Value::Object(mut spec) = with("900", "tuesday") else { unreachable!("an object") };
    spec.insert("size".into(), json!(1));
    spec.insert("backup".into(), backup);
    let spec = Value::Object(spec);
    let copy = sandbox.cluster("copy", spec).await?;
    let chosen = |status: &ClusterStatus| status.restore.clone()?.backup.map(|backup| backup.id);
    let status = copy.until("a choice", TIMEOUT, |status| chosen(status).is_some()).await?;
    let tuesday = chosen(&status).context("no choice")?;
    // The folder's name is the backup's start time, which is the second part of the ID.
    let (_, folder) = tuesday.split_once('-').context("an ID of another form")?;
    let is_protected =
        |file: &str| file.contains(folder) && file.rsplit('/').next().is_some_and(is_protection);
    let files = files(&archive)?;
    ensure!(files.iter().any(|(file, _)| is_protected(file)), "{tuesday} may be pruned: {files:?}");

    copy.change(with("10m", "monday")).await?;
    let status = copy.ready(1).await?.status;
    let last = status.last_restore.context("the status has no restore")?;
    ensure!(last.backup.id != tuesday, "{last:?}");
    restore_server_is_gone(sandbox, "copy", TIMEOUT).await?;
    Ok(copy)
}

/// Whether the pod is a member, and not the restore server.
fn is_member(pod: &Pod) -> bool {
    pod.labels().get(labels::COMPONENT).is_none_or(|it| it != labels::COMPONENT_READER)
}

/// Whether a restore may add this file to its source.
fn is_marker(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| is_protection(name) || name.starts_with("raised-"))
}

fn is_protection(name: &str) -> bool {
    name.starts_with(PROTECTION)
}

/// Extends `TestClusterRestoreS3` of the 2017 operator: only the bucket is left. The old namespace is deleted, and the
/// new cluster is in another one.
#[tokio::test]
async fn a_cluster_is_restored_from_a_bucket_alone_in_another_namespace() -> Result<()> {
    Sandbox::run("restore-here", async |new| {
        let store = BackupStore::bucket(new).await?;
        let BackupStore::Bucket(bucket) = &store else { bail!("no bucket") };
        let mut left = None;
        Sandbox::run("restore-bucket", async |old| {
            bucket.write_credentials(&old.api(), testbed::s3::SECRET_KEY).await?;
            let source = filled_in(old, "kv", 1, &store).await?;
            let writer = source.writer();
            writer.wait_for_puts(30).await?;
            left = Some((old.namespace().to_owned(), all_keys(&source).await?));
            // Deletes the cluster first, since a namespace that is being deleted leaves no time for a final
            // backup.
            delete_and_wait(old, &source).await?;
            drop(writer);
            Ok(())
        })
        .await?;
        let (namespace, before) = left.context("nothing was left")?;
        let namespaces: Api<Namespace> = Api::all(new.client.clone());
        until("the old namespace to be gone", TIMEOUT, async || {
            let there = request(namespaces.get_opt(&namespace)).await?;
            Ok(Poll::ready_if(there.is_none(), || format!("{:?}", there.and_then(|it| it.status))))
        })
        .await?;
        in_another_namespace(new, bucket, &namespace, &before).await
    })
    .await
}

async fn in_another_namespace(
    sandbox: &Sandbox,
    bucket: &Bucket,
    namespace: &str,
    before: &[KeyValue],
) -> Result<()> {
    bucket.write_credentials(&sandbox.api(), testbed::s3::SECRET_KEY).await?;
    let policy = bucket.policy();
    let s3 = policy.get("s3").context("no bucket")?;
    let location = json!({"clusterName": "kv", "namespace": namespace, "s3": s3});
    let restore = json!({"location": location});
    let (copy, _) = restored(sandbox, "copy", 1, policy, restore).await?;
    tests::keys::unchanged(before, &all_keys(&copy).await?)
}

/// Two clusters are restored by a revision and by a time, and the message says how far the backup is from the
/// target. Then one of them loses everything before it has a backup of its own.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_target_is_restored_exactly_or_from_the_last_backup_before_it_also_after_an_early_loss()
-> Result<()> {
    Sandbox::run("restore-target", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let source = filled_in(sandbox, "kv", 1, &store).await?;
        let before = keys(&source).await?;
        let first = backup_now(sandbox, "first").await?.status.unwrap_or_default();
        let (revision, id) = (first.revision.context("no revision")?, first.id.context("no ID")?);
        let between = now();
        for number in 0..3 {
            source.client().await?.put(format!("fill/later-{number}").as_bytes(), b"1").await?;
        }
        let later = until_revision(keys(&source).await?, revision + 2);
        backup_now(sandbox, "second").await?;

        let restore = json!({"backupClusterName": "kv", "target": {"revision": revision + 2},
                             "storageType": "S3", "keepRevisions": true});
        let policy = store.policy(&json!({}));
        let by_revision = restored(sandbox, "by-revision", 1, policy.clone(), restore);
        let s3 = policy.get("s3").context("no bucket")?;
        let restore = json!({"location": {"clusterName": "kv", "s3": s3},
                             "target": {"time": between}});
        let (by_revision, by_time) = tokio::try_join!(
            Box::pin(by_revision),
            Box::pin(without_own_backups(sandbox, restore))
        )?;

        same_keys(&by_revision.0, &later).await?;
        let last = by_revision.1.last_restore.context("no restore")?;
        ensure!(last.up_to == Some(revision + 2), "{last:?}");
        ensure!(last.revision == revision + 2, "revisions were raised: {last:?}");

        same_keys(&by_time, &before).await?;
        let last = by_time.status().await?.last_restore.context("no restore")?;
        ensure!(last.backup.id == id && !last.backed_up, "{last:?}");
        says(last.message.as_deref(), "before the requested")?;
        is_restored_again(sandbox, &by_time, &before, last.revision).await
    })
    .await
}

fn says(message: Option<&str>, words: &str) -> Result<()> {
    let message = message.unwrap_or_default();
    ensure!(message.contains(words), "{message}");
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "a user names a time by the clock")]
pub(crate) fn now() -> String {
    k8s_openapi::jiff::Timestamp::now().to_string()
}

/// Creates a cluster from a backup. Its own backups are suspended.
async fn without_own_backups(sandbox: &Sandbox, restore: Value) -> Result<TestCluster> {
    let policy = BackupStore::Volume.policy(&json!({"suspend": true}));
    let spec = json!({"size": 1, "backup": policy, "restore": restore});
    let cluster = sandbox.cluster("by-time", spec).await?;
    sandbox.offers(&cluster, "accept-revision").await?;
    sandbox.resolve(&cluster, "accept-revision").await?;
    cluster.ready(1).await?;
    restore_server_is_gone(sandbox, "by-time", TIMEOUT).await?;
    Ok(cluster)
}

/// All members are lost before the cluster has a backup of its own, so the backup from which it started is restored
/// again.
async fn is_restored_again(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &[KeyValue],
    revision: i64,
) -> Result<()> {
    kill_all(cluster, &cluster.pods().await?).await?;
    let is_again = |status: &ClusterStatus| status.recoveries == 1 && status.restore.is_none();
    cluster.until("restored again", TIMEOUT, is_again).await?;
    let status = cluster.ready(1).await?.status;
    same_keys(cluster, before).await?;
    let last = status.last_restore.context("no restore")?;
    sandbox.say(last.message.as_deref().unwrap_or_default());
    ensure!(last.cause == RestoreCause::Recovery && last.revision > revision, "{last:?}");
    says(last.message.as_deref(), "from which this cluster was created")?;
    cluster.change(json!({"backup": {"suspend": false}})).await?;
    cluster
        .until("a backup of its own", TIMEOUT, |status| {
            status.last_restore.as_ref().is_some_and(|last| last.backed_up)
        })
        .await?;
    restore_server_is_gone(sandbox, &cluster.name, TIMEOUT).await
}

/// Without a matching backup no member starts. The cluster starts once the spec is corrected.
#[tokio::test]
#[ignore = "runs with --all"]
async fn without_such_a_backup_nothing_starts_until_the_spec_names_one() -> Result<()> {
    Sandbox::run("restore-none", async |sandbox| {
        let source = filled(sandbox, 1).await?;
        let before = keys(&source).await?;
        backup_now(sandbox, "last").await?;
        let location =
            |name: &str| json!({"location": {"clusterName": name, "pv": {"claimName": "kv-pvc"}}});
        let spec =
            json!({"size": 1, "backup": volume_policy(), "restore": location("no-such-cluster")});
        let copy = sandbox.cluster("copy", spec).await?;
        let message = copy.phase(Phase::Failed).await?.message.unwrap_or_default();
        sandbox.say(&message);
        ensure!(message.contains("no-such-cluster"), "{message}");
        holds_for("no member", Duration::from_secs(5), async || {
            let pods = copy.pods().await?;
            ensure!(!pods.iter().any(is_member), "there is a member");
            Ok(())
        })
        .await?;
        copy.change(json!({"restore": location("kv")})).await?;
        copy.until("it serves", TIMEOUT, |status| status.served).await?;
        copy.ready(1).await?;
        same_keys(&copy, &before).await
    })
    .await
}
