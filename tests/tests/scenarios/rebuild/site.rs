//! A cluster from `production.yaml`, and what outlives its namespace: the bucket, and the machine of its user.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::names::{condition, objects};
use etcd::{KeyValue, Login, Tls, User};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::s3::{ACCESS_KEY, SECRET_KEY};
use tests::scenario::protected::age;
use tests::scenario::{
    Bucket, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, production, request, until,
};

use crate::connection::{switch_on, text};
use crate::data::{all_keys, backup_now, is_logged};
use crate::shell::{Shell, steps};

pub(super) const MANUAL: &str = include_str!("../../../../docs/rebuild.md");
/// How the rebuild command begins.
pub(super) const EXPORT: &str = "etcd-backup-sidecar export ";
/// The rest of the rebuild command.
pub(super) const APPLY: &str = "| kubectl apply --server-side -f -";
/// Each takes at least a second, so they outlast the kubelet's longest delay of 90 seconds.
const ATTEMPTS: u32 = 100;
/// Kubernetes may wait for half of the sidecar's grace period before it deletes a namespace.
const DELETION: Duration = Duration::from_mins(6);

/// The cluster `kv`, its bucket and its user.
pub(super) struct Site<'a> {
    pub(super) sandbox: &'a Sandbox,
    pub(super) bucket: Bucket,
    /// The spec in `production.yaml`, filled in and with authentication.
    pub(super) spec: Value,
    /// The user's working folder, which has `escrow.txt`.
    pub(super) folder: TempDir,
    shell: Shell,
}

impl<'a> Site<'a> {
    /// Creates the bucket and the escrow key.
    pub(super) async fn new(sandbox: &'a Sandbox) -> Result<Self> {
        let mut bucket = Bucket::start(sandbox).await?;
        let folder = tempfile::tempdir()?;
        let escrow = age("age-keygen", &[]).await?;
        std::fs::write(folder.path().join("escrow.txt"), &escrow)?;
        let spec = production::spec(&mut bucket, &escrow)?;
        let shell = Shell::new(sandbox).await?;
        let mut site = Self { sandbox, bucket, spec, folder, shell };
        site.change(&json!({"auth": {"enabled": true}}));
        Ok(site)
    }

    /// As [`Site::new`], with one member and no drills, which saves time.
    pub(super) async fn small(sandbox: &'a Sandbox) -> Result<Self> {
        let mut site = Self::new(sandbox).await?;
        site.change(&json!({"size": 1, "backup": {"drill": null}}));
        Ok(site)
    }

    /// Changes the spec that [`Site::create`] applies, as a merge patch does.
    pub(super) fn change(&mut self, patch: &Value) {
        production::merge(&mut self.spec, patch);
    }

    /// Applies the manifests, and waits until the cluster has authentication and a change log.
    pub(super) async fn create(&self) -> Result<TestCluster> {
        production::create_credentials(self.sandbox).await?;
        let cluster = self.sandbox.cluster("kv", self.spec.clone()).await?;
        switch_on(&cluster).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        Ok(cluster)
    }

    /// Takes a backup, and returns its manifest once the bucket has it.
    pub(super) async fn back_up(&self, cluster: &TestCluster, name: &str) -> Result<Value> {
        let id = backup_now(self.sandbox, name).await?.status.and_then(|status| status.id);
        let id = id.context("the backup has no ID")?;
        let (revision, start) = id.split_once('-').context("invalid backup ID")?;
        let manifest = self.copied(cluster, &format!("{start}/manifest-{revision}")).await?;
        Ok(serde_json::from_slice(&self.bucket.read(&manifest).await?)?)
    }

    /// Takes backups until one has the clients' password. The kubelet shows a new Secret to the sidecar with a delay.
    pub(super) async fn back_up_secrets(&self, cluster: &TestCluster) -> Result<()> {
        for attempt in 0..ATTEMPTS {
            // A change of its pod shortens that delay.
            let annotation = format!("example.com/attempt={attempt}");
            let annotate = ["annotate", "--overwrite", "pod", "-l", SIDECARS, &annotation];
            self.sandbox.kubectl(&annotate, "").await?;
            let manifest = self.back_up(cluster, &format!("secrets-{attempt}")).await?;
            let files = manifest.pointer("/attachments/files");
            if files.is_some_and(|files| files.get("secrets/connection/password").is_some()) {
                return Ok(());
            }
        }
        bail!("none of {ATTEMPTS} backups has the clients' password")
    }

    /// Writes a key, and returns its revision once the change log in the bucket has it.
    pub(super) async fn put_and_copy(&self, cluster: &TestCluster) -> Result<i64> {
        let client = Box::pin(cluster.client()).await?;
        let revision = Box::pin(client.put(b"only in the log", b"ripe")).await?;
        self.copied(cluster, &format!("-{revision:016x}-")).await?;
        Ok(revision)
    }

    /// Waits for an object with `part` in its path, and returns that path.
    async fn copied(&self, cluster: &TestCluster, part: &str) -> Result<String> {
        until(&format!("{part} in the bucket"), TIMEOUT, async || {
            let files = self.files(cluster).await?;
            let found = files.iter().find(|file| file.contains(part)).cloned();
            Ok(found.map_or_else(|| Poll::Pending(format!("{files:?}")), Poll::Ready))
        })
        .await
    }

    /// The cluster's objects, as paths from the root of the bucket.
    async fn files(&self, cluster: &TestCluster) -> Result<Vec<String>> {
        let folder = format!("v1/{}/kv/{}", self.sandbox.namespace(), cluster.uid);
        let files = self.bucket.files(&folder).await?;
        Ok(files.into_iter().map(|file| format!("{folder}/{file}")).collect())
    }

    /// The rebuild command that `kubectl etcd status` prints, without [`APPLY`].
    pub(super) async fn noted_command(&self) -> Result<String> {
        until("the rebuild command", TIMEOUT, async || {
            let status = self.sandbox.plugin(&["status", "kv"]).await?;
            let (_, rest) = status.split_once(EXPORT).context("the status has none")?;
            let (flags, _) = rest.split_once(APPLY).context("the command applies nothing")?;
            Ok(Poll::Ready(format!("{EXPORT}{}", flags.trim_end())))
        })
        .await
    }

    /// Deletes the namespace with all that it holds. Nothing gets the time to take a final backup.
    pub(super) async fn lose(&self) -> Result<()> {
        let name = self.sandbox.namespace();
        // The pods go first, because Kubernetes would wait for them. After a forced deletion, they could still run for
        // long enough to take a final backup.
        self.run(&format!(
            r#"kubectl patch etcd kv --type=merge -p '{{"spec":{{"paused":true}}}}'
            kubectl wait etcd/kv --for=jsonpath='{{.status.phase}}'=Paused --timeout=3m
            kubectl delete deployment,replicaset --all
            kubectl delete pod --all --grace-period=1
            kubectl delete namespace {name} --wait=false
            kubectl delete etcd kv --wait=false --ignore-not-found
            kubectl patch etcd kv --type=merge -p '{{"metadata":{{"finalizers":null}}}}' || true"#
        ))
        .await?;
        let namespaces: Api<Namespace> = Api::all(self.sandbox.client.clone());
        until("the namespace to be gone", DELETION, async || {
            let there = request(namespaces.get_opt(name)).await?;
            Ok(Poll::ready_if(there.is_none(), || format!("{:?}", there.and_then(|it| it.status))))
        })
        .await?;
        self.sandbox.say("everything is gone");
        Ok(())
    }

    /// Runs commands on the user's machine, which has the bucket's credentials. Returns both of their outputs.
    pub(super) async fn run(&self, commands: &str) -> Result<String> {
        let folder = self.folder.path().display();
        let script = format!(
            "exec 2>&1; cd '{folder}'
            export AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY} AWS_EC2_METADATA_DISABLED=true
            {commands}"
        );
        let output = self.shell.run(&script).await?;
        self.sandbox.say(&format!("$ {commands}\n{output}"));
        Ok(output)
    }

    /// Runs a command that must exit with 1 and leave standard output empty. Returns its one line, which has `words`.
    pub(super) async fn refusal(&self, command: &str, words: &str) -> Result<String> {
        let script = format!("{command} >out || test $? = 1");
        let said = self.run(&script).await?;
        ensure!(said.contains(words) && said.lines().count() == 1, "`{command}` said: {said}");
        let printed = std::fs::read(self.folder.path().join("out"))?;
        ensure!(printed.is_empty(), "`{command}` printed {} bytes", printed.len());
        Ok(said)
    }

    /// The commands below a heading of the manual, for this namespace.
    pub(super) fn steps(&self, page: &str, heading: &str) -> Result<String> {
        Ok(steps(page, heading)?.replace(" shop", &format!(" {}", self.sandbox.namespace())))
    }
}

/// What the clients of a cluster have, and the keys that they expect.
pub(super) struct Clients {
    pub(super) certificates: Tls,
    users: [User; 2],
    pub(super) keys: Vec<KeyValue>,
}

impl Clients {
    /// Reads the Secrets and the keys.
    pub(super) async fn of(sandbox: &Sandbox, cluster: &TestCluster) -> Result<Self> {
        let user = async |secret: String| {
            let secret = request(sandbox.api::<Secret>().get(&secret)).await?;
            anyhow::Ok(User::new(text(&secret, "username")?, text(&secret, "password")?))
        };
        let client = user(objects::connection("kv")).await?;
        let root = user(objects::root_secret("kv")).await?;
        let certificates = cluster.tls(&objects::connection("kv")).await?;
        Ok(Self { certificates, users: [client, root], keys: all_keys(cluster).await? })
    }

    /// Checks that this cluster accepts their CA file, certificate and passwords, and has their keys.
    pub(super) async fn work_with(&self, cluster: &TestCluster, size: usize) -> Result<()> {
        let ready = Box::pin(cluster.ready(size)).await?;
        Box::pin(cluster.condition(condition::AUTH_READY)).await?;
        let client = Box::pin(cluster.connect_with(ready.leader()?, &self.certificates)).await?;
        tests::keys::same(&self.keys, &Box::pin(client.get_prefix(b"")).await?)?;
        for user in &self.users {
            // A login hashes the password, which can time out on a busy machine.
            let login =
                async || client.try_login(user).await.map(Poll::Ready).context("logging in");
            let login = Box::pin(until("the answer to a login", TIMEOUT, login)).await?;
            ensure!(login == Login::Accepted, "the old password of {} is refused", user.name());
        }
        Ok(())
    }
}
