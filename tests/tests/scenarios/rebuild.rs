//! The runbook's entry "Everything is gone". Deleting the namespace stands in for the loss of a Kubernetes.

mod applications;
mod moving;
mod rehearsal;
mod release;
mod site;
mod tenants;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition::LATER_DATA;
use api::resources::status::ClusterStatus;
use etcd::{Login, User};
use serde_json::json;
use tests::keys;
use tests::scenario::protected::age;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, production, until};

use self::rehearsal::{exposed_service, rehearse};
use self::release::{Release, annotated_service};
use self::site::{APPLY, Clients, MANUAL, Site};
use crate::forecast::forecasts;

/// Words of the refusal of a source that has stored changes in the last three minutes.
const RUNNING: &str = "may still be running";
/// A field that a second manager can share.
const SIZE: &str = r#"{"apiVersion":"etcd.coreos.com/v1beta1","kind":"Cluster","metadata":{"name":"kv"},"spec":{"size":1}}"#;
/// Makes `kubectl get` print the keys in their Secret.
const KEY_FILE: &str = r#"go-template={{index .data "key.txt" | base64decode}}"#;

#[tokio::test]
async fn the_noted_command_brings_back_the_data_and_the_credentials_of_clients() -> Result<()> {
    Sandbox::run("rebuild", async |sandbox| {
        let site =
            sandbox.feature("export after the loss of a namespace", rebuilt(sandbox)).await?;
        let upgrade = async {
            let mut release = Release::of(&site);
            release.take_back().await?;
            release.changes_and_removes_values().await
        };
        sandbox.feature("helm upgrade after a rebuild", upgrade).await
    })
    .await
}

/// Creates a cluster, loses its namespace, and rebuilds it.
async fn rebuilt(sandbox: &Sandbox) -> Result<Site<'_>> {
    let mut site = Site::small(sandbox).await?;
    site.change(&annotated_service());
    site.change(&exposed_service());
    // The harder case, because the first store is lost too.
    production::use_volume_with_copy(&mut site.spec);
    let cluster = site.create().await?;
    keys::fill(&cluster.client().await?, "fill/").await?;
    site.back_up_secrets(&cluster).await?;
    let mistake = cluster.client().await?.put(b"mistake", b"before the loss").await?;
    let revision = site.put_and_copy(&cluster).await?;
    let clients = Clients::of(sandbox, &cluster).await?;
    let noted = site.noted_command().await?;
    site.refusal(&noted, RUNNING).await?;
    forecasts(sandbox, "kv", &[("Kubernetes", "Rebuild")]).await?;
    let rehearsal = rehearse(&site, &noted, &clients, 1);
    let mut stored = sandbox.feature("a rehearsal in a new namespace", rehearsal).await?;
    // Production keeps writing into its own archive.
    stored.retain(|file| !file.contains(&cluster.uid));
    ensure!(stored.is_empty(), "the rehearsal has stored {stored:?}");
    forecasts(sandbox, "kv", &[("Kubernetes", "Rebuild")]).await?;

    site.run(&format!("echo '{SIZE}' {APPLY} --field-manager=helm")).await?;
    let noted = site.noted_command().await?;
    site.lose().await?;
    let said = site.run(&format!("{noted} --allow-running-source {APPLY}")).await?;
    ensure!(said.contains(&format!("revision {revision} ")), "another revision: {said}");
    clients.work_with(&sandbox.existing_cluster("kv").await?, 1).await?;
    site.run(&site.steps(MANUAL, "After the rebuild")?).await?;
    sandbox
        .feature("the history from before a rebuild", is_followed_back(sandbox, mistake))
        .await?;
    Ok(site)
}

/// The revision `mistake` has created the key of that name before the loss.
async fn is_followed_back(sandbox: &Sandbox, mistake: i64) -> Result<()> {
    sandbox.plugin(&["backup", "kv"]).await?;
    let history = sandbox.plugin(&["history", "kv", "mistake"]).await?;
    ensure!(history.contains(&format!("\n{mistake} ")), "{history}");
    let done =
        sandbox.plugin(&["put-back", "kv", "--revert", &mistake.to_string(), "--yes"]).await?;
    ensure!(done.contains("0 keys were written and 1 deleted"), "{done}");
    sandbox.plugin(&["restore", "kv", "--at", &mistake.to_string(), "--yes"]).await?;
    let client = sandbox.existing_cluster("kv").await?.as_root().client().await?;
    ensure!(client.get(b"mistake").await?.is_some(), "another moment was restored");
    Ok(())
}

/// With `production.yaml` as it is, and with the wait that `export` asks for.
#[tokio::test]
#[ignore = "runs with --all"]
async fn the_runbook_works_after_new_keys_and_passwords_and_a_sync_that_came_first() -> Result<()> {
    Sandbox::run("rebuild-git", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let cluster = site.create().await?;
        cluster.ready(3).await?;
        keys::fill(&cluster.client().await?, "fill/").await?;
        site.back_up_secrets(&cluster).await?;
        Box::pin(change_key_and_password(&site, &cluster)).await?;
        site.back_up(&cluster, "with-the-new-key").await?;
        site.put_and_copy(&cluster).await?;
        let clients = Clients::of(sandbox, &cluster).await?;
        let noted = site.noted_command().await?;
        site.run(&format!("{noted} --check")).await?;

        site.lose().await?;
        let seconds = seconds_to_wait(&site.refusal(&noted, RUNNING).await?)?;
        let silence = tokio::time::sleep(Duration::from_secs(seconds));
        // Nothing else writes to the bucket now.
        let stored = Box::pin(rehearse(&site, &noted, &clients, 3)).await?;
        ensure!(stored.is_empty(), "the rehearsal has stored more than a pin: {stored:?}");
        site.run(&format!("kubectl create namespace {}", sandbox.namespace())).await?;
        production::create_credentials(sandbox).await?;
        let waiting = sandbox.cluster("kv", site.spec.clone()).await?;
        sandbox.offers(&waiting, "start-empty").await?;
        silence.await;

        let secrets = noted.replace("--with-store-credentials", "--secrets-only");
        site.run(&format!("{secrets} {APPLY}")).await?;
        let source = cluster.uid.get(..8).context("the UID is short")?;
        sandbox.resolve(&waiting, &format!("restore-from-{source}")).await?;
        site.run(&site.steps(MANUAL, "After the rebuild")?).await?;

        let rebuilt = sandbox.existing_cluster("kv").await?;
        clients.work_with(&rebuilt, 3).await?;
        let is_compared =
            |it: &ClusterStatus| it.conditions.iter().all(|it| it.type_ != LATER_DATA);
        rebuilt.until("no later data is found", TIMEOUT, is_compared).await?;

        sandbox.say(
            "Git applies its manifests again, and the next loss would not go back to this one",
        );
        site.create().await?;
        site.back_up(&rebuilt, "rebuilt").await?;
        let revision = site.put_and_copy(&rebuilt).await?;
        let said = site.run(&format!("{} --check", site.noted_command().await?)).await?;
        ensure!(said.contains(&format!("revision {revision} ")), "another revision: {said}");
        ensure!(!said.contains("has later"), "the restored data is called later: {said}");
        Ok(())
    })
    .await
}

fn seconds_to_wait(refusal: &str) -> Result<u64> {
    let (_, rest) = refusal.split_once("wait ").context("the refusal names no time")?;
    Ok(rest.split(' ').next().unwrap_or_default().parse()?)
}

/// Changes root's password and rotates the backup key. Then removes the old key.
async fn change_key_and_password(site: &Site<'_>, cluster: &TestCluster) -> Result<()> {
    let sandbox = site.sandbox;
    let root = User::new("root", "quince");
    let password = json!({"stringData": {"password": "quince"}}).to_string();
    sandbox.kubectl(&["patch", "secret", "kv-root", "-p", &password], "").await?;

    let old = sandbox.kubectl(&["get", "secret", "kv-backup-key", "-o", KEY_FILE], "").await?;
    let new = age("age-keygen", &[]).await?;
    for (keys, count) in [(format!("{old}\n{new}"), 2), (new, 1)] {
        let file = json!({"stringData": {"key.txt": keys}}).to_string();
        sandbox.kubectl(&["patch", "secret", "kv-backup-key", "-p", &file], "").await?;
        // The operator reads Secrets again every five minutes, and after a change of the spec.
        cluster.change(json!({"backup": {"maxBackups": 10 + count}})).await?;
        let is_in_use = |status: &ClusterStatus| {
            let keys = status.backup_service_status.iter().flat_map(|it| &it.keys);
            let last = keys.max_by_key(|key| key.position);
            last.is_some_and(|key| key.position == Some(count) && key.backups > 0)
        };
        cluster.until("a backup with the new key", TIMEOUT, is_in_use).await?;
    }
    // A change of the backup policy does not make the operator read this Secret sooner.
    until("root's new password", Duration::from_mins(5) + TIMEOUT, async || {
        let login = cluster.client().await?.try_login(&root).await?;
        Ok(Poll::ready_if(login == Login::Accepted, || format!("{login:?}")))
    })
    .await
}
