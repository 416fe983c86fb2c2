//! Tenants in `spec.auth.users`: blue uses gRPC and a certificate, and red the JSON API and a password.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::names::reason::Reason;
use api::names::{condition, objects};
use api::resources::status::ClusterStatus;
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{
    Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, holds_for, in_place, ip_of, request, until,
    within,
};

use super::site::{APPLY, Site};
use crate::connection::text;
use crate::data::{backup_now, lose};
use crate::recovery::recovered;

/// The keys `/blue/` and `/red/`, as the JSON API takes them.
const KEYS: [(&str, &str); 2] = [("/blue/", "L2JsdWUv"), ("/red/", "L3JlZC8=")];

fn users(names: &[&str]) -> Value {
    let entry = |name: &&str| json!({"name": name, "readWrite": [format!("/{name}/")], "read": ["/shared/"]});
    json!({"auth": {"enabled": true, "users": names.iter().map(entry).collect::<Vec<_>>()}})
}

/// A client with the content that its Secret had at some time.
struct Tenant(Secret);

impl Tenant {
    async fn of(sandbox: &Sandbox, secret: &str) -> Result<Self> {
        request(sandbox.api::<Secret>().get(secret)).await.map(Self)
    }

    /// Trusts the present CA, so that only etcd can refuse it.
    async fn connect(&self, member: &Pod, ca: &str) -> Result<Client> {
        let identity = Identity::from_pem(text(&self.0, "tls.crt")?, text(&self.0, "tls.key")?);
        let tls = TlsOptions::new()
            .domain_name("localhost")
            .ca_certificate(Certificate::from_pem(ca))
            .identity(identity);
        let options = ConnectOptions::new().with_connect_timeout(TIMEOUT).with_tls(tls);
        Ok(Client::connect([format!("https://{}:2379", ip_of(member)?)], Some(options)).await?)
    }

    /// The keys that it can read with its certificate, and those that it can read with its password.
    async fn readable(&self, site: &Site<'_>, member: &Pod) -> Result<[Vec<&'static str>; 2]> {
        let present = Self::of(site.sandbox, &objects::connection("kv")).await?.0;
        for file in ["ca.crt", "gateway.crt", "gateway.key"] {
            std::fs::write(site.folder.path().join(file), text(&present, file)?)?;
        }
        let post = async |path: &str, token: &str, body: Value| -> Result<Value> {
            let mut curl = tests::command::command("curl");
            curl.current_dir(site.folder.path())
                .args([
                    "-sS",
                    "--noproxy",
                    "*",
                    "--cacert",
                    "ca.crt",
                    "--cert",
                    "gateway.crt",
                    "--key",
                    "gateway.key",
                ])
                .args([
                    "--connect-to",
                    &format!("::{}:2379", ip_of(member)?),
                    "-H",
                    &format!("Authorization: {token}"),
                ])
                .args(["-d", &body.to_string(), &format!("https://localhost/v3/{path}")]);
            Ok(serde_json::from_str(&tests::command::run(&mut curl, TIMEOUT).await?)?)
        };
        let login =
            json!({"name": text(&self.0, "username")?, "password": text(&self.0, "password")?});
        let login = post("auth/authenticate", "", login).await?;
        ensure!(
            login["token"].is_string() || login.to_string().contains("authentication failed"),
            "{login}"
        );
        let mut client = self.connect(member, &text(&present, "ca.crt")?).await;
        let [mut by_certificate, mut by_password] = [Vec::new(), Vec::new()];
        for (key, encoded) in KEYS {
            if let Ok(client) = &mut client {
                by_certificate.extend(
                    within("a read", TIMEOUT, client.get(key, None)).await?.ok().map(|_| key),
                );
            }
            let read = post(
                "kv/range",
                login["token"].as_str().unwrap_or_default(),
                json!({"key": encoded}),
            )
            .await?;
            by_password.extend(read.get("header").map(|_| key));
        }
        Ok([by_certificate, by_password])
    }
}

/// Checks at once what each tenant can read. None is locked out.
async fn check(
    site: &Site<'_>,
    cluster: &TestCluster,
    tenants: &[(&Tenant, Option<&str>)],
) -> Result<()> {
    let member = cluster.pods().await?.into_iter().next().context("no member")?;
    for (place, (tenant, key)) in tenants.iter().enumerate() {
        let readable = Box::pin(tenant.readable(site, &member)).await?;
        ensure!(
            readable.iter().all(|keys| keys == key.as_slice()),
            "tenant {place} can read {readable:?}"
        );
    }
    Ok(())
}

async fn pod_uids(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<(Vec<Option<String>>, String)> {
    let sidecars = sandbox.kubectl(&["get", "pods", "-l", SIDECARS, "-o", "name"], "").await?;
    Ok((cluster.pods().await?.iter().map(ResourceExt::uid).collect(), sidecars))
}

#[tokio::test]
async fn tenants_stay_apart_and_locked_out_through_every_kind_of_restore() -> Result<()> {
    Sandbox::run("tenants", async |sandbox| {
        let mut site = Site::small(sandbox).await?;
        site.change(&users(&["blue", "gone"]));
        let cluster = site.create().await?.as_root();
        cluster.ready(1).await?;
        sandbox.feature("declared users", add_red(sandbox, &cluster)).await?;
        let [leaked, red, gone] = ["blue", "red", "gone"].map(|name| objects::user("kv", name));
        let (leaked, red) = (Tenant::of(sandbox, &leaked).await?, Tenant::of(sandbox, &red).await?);
        let gone = Tenant::of(sandbox, &gone).await?;
        check(
            &site,
            &cluster,
            &[(&leaked, Some("/blue/")), (&red, Some("/red/")), (&gone, Some("/red/"))],
        )
        .await?;
        let before =
            backup_now(sandbox, "before").await?.status.and_then(|it| it.id).context("no ID")?;

        sandbox.feature("rotate", lock_out(sandbox, &cluster, &leaked)).await?;
        let blue = Tenant::of(sandbox, "kv-user-blue").await?;
        let tenants =
            [(&leaked, None), (&gone, None), (&blue, Some("/blue/")), (&red, Some("/red/"))];
        check(&site, &cluster, &tenants).await?;

        in_place::restore(sandbox, "back", json!({"backup": "before"})).await?;
        check(&site, &cluster, &tenants).await.context("after a restore in place")?;
        let ready = cluster.ready(1).await?;
        let message = ready
            .status
            .last_restore
            .as_ref()
            .and_then(|it| it.message.clone())
            .unwrap_or_default();
        ensure!(message.contains("users or roles had changed since this backup"), "{message}");

        backup_now(sandbox, "after").await?;
        let volume = format!("data-{}", ready.leader()?.name_any());
        sandbox.kubectl(&["delete", "pvc", &volume, "--wait=false"], "").await?;
        lose(sandbox, &cluster, &ready.pods).await?;
        cluster.until("a recovery", TIMEOUT, |status| status.recoveries > 0).await?;
        recovered(sandbox, &cluster, 1).await?;
        check(&site, &cluster, &tenants).await.context("after a lost quorum")?;

        backup_now(sandbox, "recovered").await?;
        let noted = site.noted_command().await?;
        site.lose().await?;
        site.run(&format!("{noted} --allow-running-source --at {before} {APPLY}")).await?;
        let cluster = sandbox.existing_cluster("kv").await?.as_root();
        cluster.ready(1).await?;
        check(&site, &cluster, &tenants).await.context("after a rebuild")?;
        sandbox.feature("a new client CA", rotate_all(&site, &cluster, &blue)).await
    })
    .await
}

/// Somebody has made red by hand. Taking it over, and correcting a drift, restarts nothing.
async fn add_red(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let ctl = async |words: &str| {
        sandbox
            .plugin(&[&["ctl", "kv", "--"][..], &words.split(' ').collect::<Vec<_>>()].concat())
            .await
    };
    let pods = pod_uids(sandbox, cluster).await?;
    ctl("user add red --no-password").await?;
    let mut all = users(&["blue", "gone", "red"]);
    all["auth"]["users"][1]["read"] = json!(["/shared/", "/red/"]);
    cluster.change(all).await?;
    sandbox.offers(cluster, "take-users").await?;
    ensure!(
        Tenant::of(sandbox, "kv-user-red").await.is_err(),
        "its certificate would be that of the other red"
    );
    sandbox.resolve(cluster, "take-users").await?;
    cluster.ready(1).await?;
    ctl("user revoke-role blue declared:blue").await?;
    until("the role is back", TIMEOUT, async || {
        let user = ctl("user get blue").await?;
        Ok(Poll::ready_if(user.contains("declared:blue"), || user.clone()))
    })
    .await?;
    cluster.condition(condition::AUTH_READY).await?;
    ensure!(pod_uids(sandbox, cluster).await? == pods, "a pod was restarted");
    Ok(())
}

/// Removes the tenant gone, and rotates blue while it watches.
async fn lock_out(sandbox: &Sandbox, cluster: &TestCluster, leaked: &Tenant) -> Result<()> {
    let member = cluster.ready(1).await?.leader()?.clone();
    let mut client = leaked.connect(&member, &text(&leaked.0, "ca.crt")?).await?;
    let mut watch = client.watch("/blue/", None).await?;
    cluster.change(users(&["blue", "red"])).await?;
    sandbox.plugin(&["rotate", "kv", "blue"]).await?;
    cluster.client().await?.put(b"/blue/", b"secret").await?;
    while let Ok(Some(answer)) = within("the end of the watch", TIMEOUT, watch.message()).await? {
        ensure!(answer.events().is_empty(), "the old watch still sees writes");
    }
    ensure!(
        Tenant::of(sandbox, "kv-user-gone").await.is_err(),
        "the removed user still has its Secret"
    );
    Ok(())
}

async fn rotate_all(site: &Site<'_>, cluster: &TestCluster, blue: &Tenant) -> Result<()> {
    let own = Tenant::of(site.sandbox, "kv-connection").await?;
    let ca = text(&Tenant::of(site.sandbox, "kv-client-ca").await?.0, "next.crt")?;
    site.sandbox.plugin(&["rotate", "kv"]).await?;
    let new_blue = Tenant::of(site.sandbox, "kv-user-blue").await?;
    check(site, cluster, &[(&own, None), (blue, None), (&new_blue, Some("/blue/"))]).await?;
    let trusted = text(&Tenant::of(site.sandbox, "kv-server-tls").await?.0, "ca.crt")?;
    ensure!(!trusted.contains(ca.trim()), "the members trust the successor of the leaked CA");
    let events = site
        .sandbox
        .kubectl(&["get", "events", "--field-selector=reason=PasswordChanged"], "")
        .await?;
    ensure!(events.contains("kv-connection"), "{events}");
    // The backup has the result.
    let exported = site
        .run(&format!("{} --allow-running-source --secrets-only", site.noted_command().await?))
        .await?;
    let saved = Tenant::of(site.sandbox, "kv-users").await?.0;
    let saved = json!(saved)["data"]["users.json"].as_str().context("no users")?.to_owned();
    ensure!(exported.contains(&saved), "the newest backup has other passwords");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn two_hundred_users_with_passwords_cost_no_write_at_rest() -> Result<()> {
    Sandbox::run("many-users", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 1, "auth": {"enabled": true}})).await?;
        cluster.condition(condition::AUTH_READY).await?;
        let names: Vec<_> = (0..200).map(|number| number.to_string()).collect();
        cluster.change(users(&names.iter().map(String::as_str).collect::<Vec<_>>())).await?;
        sandbox.say("200 users are declared");
        let generation = cluster.get().await?.metadata.generation;
        let is_applied = |it: &ClusterStatus| it.records().ready_generation == generation;
        let status = cluster.until("they are in force", TIMEOUT, is_applied).await?;
        sandbox.say("they are in force");
        ensure!(status.problem(Reason::UsersNotApplied).is_none(), "{status:?}");
        let last = Tenant::of(sandbox, "kv-user-199").await?.0;
        ensure!(
            last.data.iter().flatten().map(|(key, _)| key).eq([
                "endpoints",
                "password",
                "username"
            ]),
            "{last:?}"
        );
        let login = etcd::User::new(text(&last, "username")?, text(&last, "password")?);
        let client = cluster.without_tls(Some(login)).client().await?;
        client.put(b"/199/a", b"1").await?;
        if let Ok(read) = client.get(b"/19/a").await {
            bail!("another tenant's key was read: {read:?}");
        }
        let writes = async || {
            let versions =
                ["get", "secrets,etcd", "-o=jsonpath={.items[*].metadata.resourceVersion}"];
            anyhow::Ok((
                client.status().await?.raft_applied_index,
                sandbox.kubectl(&versions, "").await?,
            ))
        };
        // The pass that follows a change has ended by then.
        tokio::time::sleep(Duration::from_secs(35)).await;
        let before = writes().await?;
        holds_for("no write", Duration::from_secs(40), async || {
            let now = writes().await?;
            ensure!(now == before, "{now:?} was {before:?}");
            Ok(())
        })
        .await
    })
    .await
}
