//! Installs the chart `etcd-backup`, with a bucket and a key.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};
use tests::scenario::bucket::BUCKET;
use tests::scenario::protected::age;
use tests::scenario::{Bucket, Poll, Sandbox, TIMEOUT, request, until};

use crate::installation::helm::{Helm, chart};

/// The Secret with the key and the store's credentials.
pub(super) const SECRET: &str = "etcd-backup";

/// The releases in a scenario's namespace.
pub(super) struct Releases<'a> {
    pub(super) sandbox: &'a Sandbox,
    pub(super) helm: Helm,
    pub(super) bucket: Bucket,
    /// The contents of `key.txt`.
    pub(super) key: String,
    endpoint: String,
}

impl<'a> Releases<'a> {
    /// Does what a user does before `helm install`.
    pub(super) async fn prepare(sandbox: &'a Sandbox) -> Result<Self> {
        let helm = Helm::new(sandbox.namespace()).await?;
        let mut bucket = Bucket::start(sandbox).await?;
        let endpoint = bucket.server().endpoint();
        let key = age("age-keygen", &[]).await?;
        let releases = Self { sandbox, helm, bucket, key, endpoint };
        releases.create_secret(SECRET, &releases.key, SECRET_KEY).await?;
        Ok(releases)
    }

    /// Creates a Secret with this age key, and this password for both stores.
    pub(super) async fn create_secret(&self, name: &str, key: &str, password: &str) -> Result<()> {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
            "stringData": {
                "key.txt": key,
                "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": password,
                "COPY_AWS_ACCESS_KEY_ID": ACCESS_KEY, "COPY_AWS_SECRET_ACCESS_KEY": password,
            },
        });
        self.sandbox.kubectl(&["create", "-f", "-"], &secret.to_string()).await.map(drop)
    }

    /// The URL of a bucket, which need not exist.
    pub(super) fn store(&self, bucket: &str) -> String {
        format!("s3://{bucket}?region=us-east-1&endpoint={}", self.endpoint)
    }

    /// The values that every release needs here, and `more`.
    pub(super) fn values(&self, more: &Value) -> Value {
        let values = json!({
            "secret": SECRET, "store": self.store(BUCKET),
            "image": {"repository": "localhost/etcd-operator", "tag": "dev"},
            "extraEnvVars": [{"name": "AWS_EC2_METADATA_DISABLED", "value": "true"}],
        });
        with(values, more)
    }

    /// Runs `helm upgrade --install --wait`, and returns the notes.
    pub(super) async fn install(&self, name: &str, more: &Value) -> Result<String> {
        let began = Instant::now();
        let notes = self.install_within(name, more, "3m").await?;
        let took = began.elapsed();
        self.sandbox.say(&format!("{name}: the install took {took:.1?}, with the first backup"));
        Ok(notes)
    }

    pub(super) async fn install_within(
        &self,
        name: &str,
        more: &Value,
        limit: &str,
    ) -> Result<String> {
        let chart = chart("etcd-backup")?;
        let install = ["upgrade", "--install", name, &chart, "--wait", "--timeout", limit];
        self.helm.run(&install, &self.values(more)).await
    }

    /// Runs `helm uninstall`, and waits until the pods are gone.
    pub(super) async fn uninstall(&self, name: &str) -> Result<()> {
        self.helm.run(&["uninstall", name, "--wait"], &Value::Null).await?;
        let selector = format!("--selector=app.kubernetes.io/instance={name}");
        let get = ["get", "deployments,cronjobs,jobs,pods", &selector, "--output=name"];
        until("the release's objects are gone", TIMEOUT, async || {
            let left = self.sandbox.kubectl(&get, "").await?;
            Ok(Poll::ready_if(left.is_empty(), || left.clone()))
        })
        .await
    }

    /// The release's backup pods that are not being deleted.
    pub(super) async fn pods(&self, name: &str) -> Result<Vec<Pod>> {
        let labels = format!("etcd.coreos.com/external={name},app.kubernetes.io/component=backup");
        let selected = ListParams::default().labels(&labels);
        let mut pods = request(self.sandbox.api::<Pod>().list(&selected)).await?.items;
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
        Ok(pods)
    }

    /// Runs the plugin with `-o json`.
    pub(super) async fn json(&self, args: &[&str]) -> Result<Value> {
        let args = [args, &["-o", "json"]].concat();
        let output = tests::plugin::run(self.sandbox.namespace(), &args).await?;
        serde_json::from_str(&output).with_context(|| format!("{args:?} printed {output}"))
    }

    /// Waits until the output of `status -o json` meets a condition, and returns it.
    pub(super) async fn until(
        &self,
        name: &str,
        what: &str,
        holds: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        until(&format!("{name}: {what}"), TIMEOUT, async || {
            let shown = self.json(&["status", name]).await?;
            Ok(if holds(&shown) { Poll::Ready(shown) } else { Poll::Pending(shown.to_string()) })
        })
        .await
    }

    /// Waits until this revision can be restored, and nothing needs attention. Returns the status.
    pub(super) async fn stored(&self, name: &str, revision: i64) -> Result<Value> {
        until(&format!("{name}: revision {revision} is stored"), TIMEOUT, async || {
            let latest =
                self.json(&["restore", name, "--at", "latest"]).await?["revision"].as_i64();
            Ok(Poll::ready_if(latest >= Some(revision), || format!("revision {latest:?}")))
        })
        .await?;
        let is_well = |shown: &Value| shown["attention"] == json!([]);
        Ok(self.until(name, "nothing needs attention", is_well).await?["status"].take())
    }

    /// Runs a drill of the only store, which must compare keys with the running etcd.
    pub(super) async fn prove(&self, name: &str) -> Result<()> {
        let drills = self.json(&["drill", name]).await?;
        let is_compared = drills[0]["compared"].as_u64() > Some(0);
        ensure!(drills[0]["result"] == "Proven" && is_compared, "{name}: {drills}");
        Ok(())
    }
}

/// `values` with the fields of `more`.
pub(super) fn with(mut values: Value, more: &Value) -> Value {
    if let (Some(values), Some(more)) = (values.as_object_mut(), more.as_object()) {
        values.extend(more.clone());
    }
    values
}
