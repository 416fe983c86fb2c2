//! What clients can do with `TLS.auto` and `auth.enabled`: through etcd's JSON API, and after a restore.

use anyhow::{Result, ensure};
use api::names::condition::{DEGRADED, READY};
use api::names::reason::Reason;
use kube::ResourceExt;
use serde_json::json;
use tests::command::run;
use tests::localkube::patroni::patronictl;
use tests::progress::Progress;
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, until};

use crate::connection::{connection, has_user, switch_on, text};
use crate::data::{backup_now, etcdctl};

/// Patroni connects with the Secret, and a restore does not widen its access. `source` is the cluster `kv` with one
/// member, `TLS.auto` and backups.
pub(crate) async fn is_narrowed_and_restored(
    sandbox: &Sandbox,
    source: &TestCluster,
) -> Result<()> {
    let member = source.ready(1).await?.leader()?.name_any();
    switch_on(source).await?;
    let root = format!("--user=root:{}", root_password(sandbox).await?);
    for words in [
        "role grant-permission kv-client readwrite --prefix /app/",
        "role revoke-permission kv-client --from-key ",
    ] {
        let args: Vec<&str> = std::iter::once(root.as_str()).chain(words.split(' ')).collect();
        etcdctl(sandbox, source, &member, &args).await?;
    }
    ensure!(Box::pin(writes(source)).await? == [true, false], "the role was not narrowed");
    Box::pin(patroni_changes_its_configuration(sandbox, source)).await?;
    backup_now(sandbox, "narrowed").await?;

    sandbox.say("restored under another name, and without spec.auth");
    let (backup, restore) = (BackupStore::Volume.policy(&json!({})), json!({"backup": "narrowed"}));
    let spec = json!({"size": 1, "TLS": {"auto": {}}, "backup": backup, "restore": restore});
    let restored = sandbox.cluster("kv-restored", spec).await?;
    let is_ready = |it: &api::resources::status::ClusterStatus| {
        it.conditions.iter().any(|it| it.type_ == READY && it.status == "True")
    };
    let status = restored.until("it is ready", TIMEOUT, is_ready).await?;
    let is_warned = status
        .conditions
        .iter()
        .any(|it| it.type_ == DEGRADED && it.reason == Reason::ClientsRefused.name());
    ensure!(is_warned, "{:?}", status.conditions);

    switch_on(&restored).await?;
    restored.condition_that("no warning", |it| it.reason == Reason::MembersHealthy.name()).await?;
    ensure!(
        Box::pin(writes(&restored)).await? == [true, false],
        "the access differs from the source's"
    );
    Ok(())
}

async fn root_password(sandbox: &Sandbox) -> Result<String> {
    let template = "--output=go-template={{.data.password | base64decode}}";
    sandbox.kubectl(&["get", "secret", "kv-root", template], "").await
}

/// Whether the clients' certificate may write below `/app/`, and elsewhere.
async fn writes(cluster: &TestCluster) -> Result<[bool; 2]> {
    let client = cluster.client().await?;
    let may = async |key: &[u8]| match client.put(key, b"{\"ttl\": 30}").await {
        Ok(_) => Ok(true),
        Err(etcd::Error::AuthRequired(_)) => Ok(false),
        Err(error) => Err(error),
    };
    Ok([may(b"/app/db/config").await?, may(b"/other/key").await?])
}

/// Patroni has nothing but the Secret. It logs in, reads its configuration from etcd and writes it back.
async fn patroni_changes_its_configuration(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let (secret, folder) = (connection(sandbox, has_user).await?, tempfile::tempdir()?);
    let file = |key: &str| {
        let path = folder.path().join(key);
        std::fs::write(&path, text(&secret, key)?)?;
        anyhow::Ok(path)
    };
    let etcd = json!({
        "host": text(&secret, "endpoints")?.trim_start_matches("https://"), "protocol": "https",
        "cacert": file("ca.crt")?, "cert": file("gateway.crt")?, "key": file("gateway.key")?,
        "username": text(&secret, "username")?, "password": text(&secret, "password")?,
    });
    let configuration = folder.path().join("patroni.yaml");
    std::fs::write(
        &configuration,
        json!({"scope": "db", "namespace": "/app/", "etcd3": etcd}).to_string(),
    )?;
    let mut patroni = patronictl(&Progress::Silent).await?;
    patroni.arg("--config-file").arg(configuration).args([
        "edit-config",
        "--set",
        "ttl=41",
        "--force",
        "--quiet",
    ]);
    run(&mut patroni, TIMEOUT).await?;
    until("what Patroni has written", TIMEOUT, async || {
        let stored = cluster.client().await?.get_prefix(b"/app/db/config").await?;
        let has_it = stored.iter().any(|it| String::from_utf8_lossy(&it.value).contains("41"));
        Ok(Poll::ready_if(has_it, || format!("{stored:?}")))
    })
    .await
}
