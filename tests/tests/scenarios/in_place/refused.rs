//! A restore in place that cannot succeed changes nothing, and no recovery reverts one that did.

use anyhow::{Context, Result, ensure};
use api::resources::EtcdRestorePhase::{Failed, Skipped};
use api::resources::status::Phase;
use serde_json::json;
use tests::keys::same;
use tests::scenario::in_place::{ends, restore, start};
use tests::scenario::{BackupStore, Sandbox, TestCluster, fingerprints};

use crate::data::{all_keys, backup_now, lose};
use crate::recovery::sidecar_template;

/// Call this before the cluster `kv` exists.
pub(crate) async fn start_too_early(sandbox: &Sandbox) -> Result<()> {
    start(sandbox, "from-git", json!({"target": {"revision": 1}})).await
}

/// The restore of [`start_too_early`] is skipped, and its spec cannot be changed.
pub(crate) async fn the_early_one_is_skipped(sandbox: &Sandbox) -> Result<()> {
    ends(sandbox, "from-git", Skipped).await?;
    let edit = [
        "patch",
        "etcdrestore",
        "from-git",
        "--type=merge",
        "-p",
        r#"{"spec":{"clusterName":"x"}}"#,
    ];
    let refusal = sandbox.kubectl(&edit, "").await.err().context("the spec was changed")?;
    ensure!(refusal.to_string().contains("cannot be changed"), "{refusal}");
    Ok(())
}

/// For a cluster of one with backups on a volume and without drills. It is unrecoverable afterwards.
pub(crate) async fn nothing_changes(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let store = BackupStore::Volume;
    let id = backup_now(sandbox, "good").await?.status.and_then(|it| it.id).context("no ID")?;
    let (good, pods) = (all_keys(cluster).await?, cluster.pods().await?);
    Box::pin(cluster.client()).await?.put(b"mistake", b"1").await?;

    store.flip_bits(sandbox, cluster, |it| id.ends_with(it)).await?;
    for (name, spec, words) in [
        ("damaged", json!({"backup": "good"}), "damaged"),
        ("future", json!({"target": {"time": "2100-01-01T00:00:00Z"}}), "in the future"),
        ("unstored", json!({"target": {"revision": 1_000_000}}), "allowInexact"),
    ] {
        start(sandbox, name, spec).await?;
        let message = ends(sandbox, name, Failed).await?.message.unwrap_or_default();
        ensure!(message.starts_with("nothing was changed") && message.contains(words), "{message}");
    }
    ensure!(fingerprints(&pods) == fingerprints(&cluster.pods().await?), "a member was touched");
    store.flip_bits(sandbox, cluster, |it| id.ends_with(it)).await?;

    let sidecar = sidecar_template(sandbox).await?;
    restore(sandbox, "back", json!({"backup": "good"})).await?;
    same(&good, &all_keys(cluster).await?)?;

    // The next best backup would be the one with the mistake.
    let status = cluster.ready(1).await?.status;
    let undone =
        status.in_place_restores.last().and_then(|it| it.undo.clone()).context("no undo")?;
    let (_, taken) = undone.id.split_once('-').context("no time in the ID")?;
    ensure!(sidecar_template(sandbox).await? == sidecar, "the sidecar was replaced");
    let mut later = store.archive(sandbox, cluster).await?;
    let last_undone = format!("{:016x}.json", undone.revision);
    later
        .retain(|file| file.split_once("/manifest-").is_some_and(|it| it.1 > last_undone.as_str()));
    ensure!(later.len() == 1, "backups after the restore: {later:?}");
    store.flip_bits(sandbox, cluster, |it| it > taken).await?;
    lose(sandbox, cluster, &cluster.pods().await?).await?;
    cluster.phase(Phase::Unrecoverable).await.map(drop)
}
