//! `kubectl etcd`, beyond what the quickstart and the restores in place run.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use api::names::condition::RESTORE_PROVEN;
use serde_json::{Value, json};
use tests::keys::same;
use tests::scenario::protected::Protection;
use tests::scenario::{Sandbox, TIMEOUT, TestCluster};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::data::{all_keys, filled, in_a_bucket, is_logged};
use crate::in_place::{has_passwords, locks, refused};
use crate::restore::file::import;
use crate::shell::{Shell, commands};

const MANUAL: &str = include_str!("../../../docs/kubectl-plugin.md");

/// These features share the cluster because each needs only one member with backups on a volume.
#[tokio::test]
async fn one_cluster_serves_an_import_the_plugin_and_refused_restores() -> Result<()> {
    Sandbox::run("plugin", async |sandbox| {
        sandbox.feature("refused restores in place", refused::start_too_early(sandbox)).await?;
        let cluster = sandbox.feature("a cluster of one", filled(sandbox, 1)).await?;
        let early = refused::the_early_one_is_skipped(sandbox);
        sandbox.feature("refused restores in place", early).await?;
        sandbox.feature("restore from a snapshot file", import(sandbox, &cluster)).await?;

        let rights = with_the_documented_rights(sandbox, &cluster);
        let limited = sandbox.feature("the plugin's commands and rights", rights).await?;
        let page = page_is_served(sandbox, &limited, "kv");
        sandbox.feature("the page through the plugin", page).await?;
        let refusal = a_revoked_right_is_named(sandbox, &limited);
        sandbox.feature("the plugin's commands and rights", refusal).await?;

        let restores = async {
            // A drill would find the backups that this step damages.
            cluster.change(json!({"backup": {"drill": null}})).await?;
            cluster.ready(1).await?;
            Box::pin(refused::nothing_changes(sandbox, &cluster)).await
        };
        sandbox.feature("refused restores in place", restores).await
    })
    .await
}

/// Returns the shell of a user who was refused at first, and now has exactly the documented rights.
async fn on_call(sandbox: &Sandbox) -> Result<Shell> {
    let shell = Shell::new(sandbox).await?;
    shell.run("kubectl create serviceaccount on-call").await?;
    let limited = Shell::new(sandbox).await?;
    let login = "kubectl config set-credentials on-call --token=$(kubectl create token on-call)";
    limited.run(&format!("{login}; kubectl config set-context --current --user=on-call")).await?;
    let refusal =
        limited.run("kubectl etcd status kv").await.err().context("no right was needed")?;
    ensure!(refusal.to_string().contains("the right to get clusters.etcd.coreos.com"), "{refusal}");

    shell.run(commands(MANUAL, "Rights")?).await?;
    let account = format!("--serviceaccount={}:on-call", sandbox.namespace());
    shell.run(&format!("kubectl create rolebinding on-call --role=etcd-on-call {account}")).await?;
    Ok(limited)
}

/// Runs every command, and returns the shell of their user.
async fn with_the_documented_rights(sandbox: &Sandbox, cluster: &TestCluster) -> Result<Shell> {
    cluster.change(json!({"backup": {"drill": {}}})).await?;
    let limited = on_call(sandbox).await?;
    cluster.condition(RESTORE_PROVEN).await?;
    for (command, words) in [
        ("backup kv --keep --name mine", "Backup mine is stored"),
        ("drill kv", "first store: Proven"),
        ("status kv", "Last drill   Proven"),
        ("status kv -o json", r#""ifYouLose""#),
        ("keys kv --prefix fill/leased -o json", r#""key": "fill/leased""#),
        ("get kv fill/leased", "for an hour"),
        ("ctl kv -- get fill/leased", "for an hour"),
        ("usage kv -o json", r#""liveBytes""#),
        ("restore kv --backup mine --dry-run 2>&1", "No key differs"),
        ("restore kv --at latest --dry-run -o yaml", "kind: EtcdRestore"),
    ] {
        let output = limited.run(&format!("kubectl etcd {command}")).await?;
        sandbox.say(&output);
        ensure!(output.contains(words) && !output.contains('\u{1b}'), "{command}: {output}");
    }
    let unasked = limited
        .run("kubectl etcd restore kv --backup mine")
        .await
        .err()
        .context("nobody was asked")?;
    ensure!(unasked.to_string().contains("pass --yes"), "{unasked}");
    let usage = limited.run("kubectl etcd get kv --no-such-flag || echo exit $?").await?;
    ensure!(usage.contains("exit 2"), "{usage}");
    Ok(limited)
}

async fn a_revoked_right_is_named(sandbox: &Sandbox, limited: &Shell) -> Result<()> {
    let revoke =
        r#"[{"op": "replace", "path": "/rules/3/resources", "value": ["pods/portforward"]}]"#;
    sandbox.kubectl(&["patch", "role", "etcd-on-call", "--type=json", "-p", revoke], "").await?;
    let refusal = limited.run("kubectl etcd keys kv").await.err().context("no right was needed")?;
    ensure!(refusal.to_string().contains("the right to get and create pods/exec"), "{refusal}");
    Ok(())
}

pub(crate) async fn page_is_served(sandbox: &Sandbox, shell: &Shell, name: &str) -> Result<()> {
    let mut ui = tests::plugin::command(sandbox.namespace(), &["ui", name])?;
    let mut ui = ui.env("KUBECONFIG", shell.config()).stdout(Stdio::piped()).spawn()?;
    let fetching = async {
        let mut lines = BufReader::new(ui.stdout.take().context("no output")?).lines();
        let url = lines.next_line().await?.context("no address was printed")?;
        let (address, path) =
            url.trim_start_matches("http://").split_once('/').context("no path")?;
        let path = path.split('#').next().unwrap_or_default();
        let mut connection = tokio::net::TcpStream::connect(address).await?;
        let request =
            format!("GET /{path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        connection.write_all(request.as_bytes()).await?;
        let mut page = String::new();
        connection.read_to_string(&mut page).await?;
        ensure!(page.starts_with("HTTP/1.1 200") && page.contains("</html>"), "{page}");
        Ok(())
    };
    tests::scenario::within("the page", TIMEOUT, fetching).await?
}

async fn put_back_asks_although_it_gets_keys(sandbox: &Sandbox, revision: &str) -> Result<()> {
    const SECRET: &str = "cGx1bXBsdW1wbHVtcGx1bQ==";
    let provider = json!({"aescbc": {"keys": [{"name": "one", "secret": SECRET}]}});
    let keys = json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [provider]}],
    });
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, keys.to_string())?;
    let flag = format!("--encryption-config {}", file.path().display());
    let put_back = format!("kubectl etcd put-back kv mistake --at {revision} {flag}");
    let shell = Shell::new(sandbox).await?;
    // The input of `script` stays open until the command has ended.
    let typing = "d=$(mktemp -d); mkfifo $d/keys; exec 3<>$d/keys; rm -r $d; echo y >&3";
    let screen = shell.run(&format!("{typing}; script -qec '{put_back}' /dev/null <&3")).await?;
    sandbox.say(&screen);
    ensure!(screen.contains("[y/N]") && !screen.contains(SECRET), "{screen}");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_protected_cluster_is_restored_under_a_new_name_and_from_a_local_file() -> Result<()> {
    in_a_bucket("plugin-restore", async |sandbox, store| {
        let backup = store.policy(&Protection::start(sandbox, store).await?.fields()?);
        let spec = json!({"size": 1, "TLS": {"auto": {}}, "auth": {"enabled": true}, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?.as_root();
        cluster.ready(1).await?;
        has_passwords(&cluster).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        tests::keys::fill(&Box::pin(cluster.client()).await?, "shop/").await?;
        let good = all_keys(&cluster).await?;
        let backup: Value = serde_json::from_str(&sandbox.plugin(&["backup", "kv", "-o", "json"]).await?)?;
        let revision = backup.pointer("/status/revision").context("no revision")?.to_string();
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("kv.db").display().to_string();
        let fetch = "kubectl exec deploy/kv-backup-sidecar -- etcd-backup-sidecar fetch latest --cluster kv -o -";
        Shell::new(sandbox).await?.run(&format!("{fetch} > {file}")).await?;
        Box::pin(cluster.client()).await?.put(b"mistake", b"1").await?;

        sandbox.plugin(&["restore", "kv", "--at", &revision, "--into", "before"]).await?;
        sandbox.plugin(&["backup", "before"]).await?;
        let keys = sandbox.plugin(&["keys", "before"]).await?;
        ensure!(keys.lines().count() == good.len(), "the new cluster has other keys: {keys}");

        Box::pin(put_back_asks_although_it_gets_keys(sandbox, &revision)).await?;
        same(&good, &all_keys(&cluster).await?)?;

        let id = backup.pointer("/status/id").and_then(Value::as_str).context("no ID")?;
        for source in [&["--at", &revision, "--backup", id][..], &["--from-file", &file]] {
            Box::pin(cluster.client()).await?.put(b"mistake", b"2").await?;
            sandbox.plugin(&[&["restore", "kv", "--yes"], source].concat()).await?;
            same(&good, &all_keys(&cluster).await?)?;
        }
        has_passwords(&cluster).await?;

        let at = Box::pin(locks::a_moved_lock_is_refused(sandbox, &cluster)).await?;
        Box::pin(locks::a_new_cluster_follows_the_choice(sandbox, &at)).await
    })
    .await
}
