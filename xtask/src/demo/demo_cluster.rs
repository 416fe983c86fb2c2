//! What all parts of the demo share: the clusters' namespace, a connection to the first cluster, and kubectl.

use std::time::Duration;

use ::tests::scenario::ETCDCTL_TLS_FLAGS;
use ::tests::writer::Writer;
use anyhow::{Context, Result};
use api::resources::Cluster;
use etcd::KeyValue;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::{Value, json};

use super::setup::Setup;
use crate::cluster::{Address, Forward, Namespace, at_once, member_names, within};

/// The name of the first cluster.
pub(super) const CLUSTER: &str = "demo";
/// Time limit of any change of a cluster, also if images have to be pulled.
pub(super) const LIMIT: Duration = Duration::from_mins(4);
/// Seconds between two backups.
pub(super) const INTERVAL: u32 = 5;
const MAX_BACKUPS: u32 = 6;

/// The first cluster and its namespace.
pub(super) struct DemoCluster<'a> {
    pub(super) setup: &'a Setup<'a>,
    pub(super) namespace: Namespace,
    /// The storage fields of a backup policy, if there are backups.
    store_policy: Option<Value>,
    forward: Forward,
}

impl<'a> DemoCluster<'a> {
    pub(super) async fn open(
        setup: &'a Setup<'a>,
        namespace: Namespace,
        store_policy: Option<Value>,
    ) -> Result<Self> {
        let forward = Forward::open(&namespace, CLUSTER).await?;
        Ok(Self { setup, namespace, store_policy, forward })
    }

    /// The address for clients of the cluster.
    pub(super) fn address(&self) -> Address {
        Address(self.forward.url().to_owned())
    }

    pub(super) fn is_backed_up(&self) -> bool {
        self.store_policy.is_some()
    }

    /// Runs etcdctl in the first member's pod.
    pub(super) async fn etcdctl(&self, args: &[&str]) -> Result<String> {
        let members = member_names(&self.cluster().await?);
        let member = members.first().context("the status names no member")?;
        let exec = ["exec", member, "-c", "etcd", "--", "etcdctl"];
        let tls: &[&str] = if self.setup.is_encrypted { &ETCDCTL_TLS_FLAGS } else { &[] };
        self.kubectl(&[&exec[..], tls, args].concat()).await
    }

    /// A spec of this size, with a backup policy if there are backups.
    pub(super) fn spec(&self, size: i32) -> Value {
        let mut spec = json!({"size": size});
        if let Some(spec) = spec.as_object_mut().filter(|_| self.setup.is_encrypted) {
            spec.insert("TLS".to_owned(), json!({"auto": {}}));
        }
        let mut policy = self.store_policy.clone();
        if let Some(policy) = policy.as_mut().and_then(Value::as_object_mut) {
            policy.insert("backupIntervalInSecond".to_owned(), json!(INTERVAL));
            policy.insert("maxBackups".to_owned(), json!(MAX_BACKUPS));
            policy.insert("changeLog".to_owned(), json!({}));
        }
        if let (Some(spec), Some(policy)) = (spec.as_object_mut(), policy) {
            spec.insert("backup".to_owned(), policy);
        }
        spec
    }

    /// Watches a cluster until `is_so` holds, and prints its messages.
    pub(super) async fn until(
        &self,
        cluster: &str,
        is_so: impl Fn(&Cluster) -> bool,
    ) -> Result<Cluster> {
        self.namespace.until(cluster, LIMIT, |message| self.say(message), is_so).await
    }

    /// Reads the first cluster.
    pub(super) async fn cluster(&self) -> Result<Cluster> {
        let all: Api<Cluster> = self.namespace.all();
        within("reading the cluster", all.get(CLUSTER)).await
    }

    /// Deletes pods at the same time without a grace period, with the data in them.
    pub(super) async fn kill(&self, names: &[String]) -> Result<()> {
        let (pods, now): (Api<Pod>, _) = (self.namespace.all(), at_once());
        let kills = names.iter().map(|name| within("killing a member", pods.delete(name, &now)));
        try_join_all(kills).await.map(drop)
    }

    /// Runs `work` and adds the longest time without a write to its result.
    pub(super) async fn watched(
        &self,
        writer: &Writer,
        work: impl Future<Output = Result<String>>,
    ) -> Result<String> {
        writer.stats();
        let sentence = work.await?;
        let gap = writer.stats().longest_gap.as_secs_f64();
        Ok(format!("{sentence}; longest time without a write {gap:.1} s"))
    }

    /// Kills all replicas of the operator.
    pub(super) async fn kill_operator(&self) -> Result<usize> {
        self.setup.operator.kill().await
    }

    pub(super) fn say(&self, line: &str) {
        self.setup.progress.say(&format!("        {line}"));
    }

    /// Prints what `kubectl get` shows now.
    pub(super) async fn show(&self) -> Result<()> {
        let what = if self.is_backed_up() { "etcd,backups" } else { "etcd" };
        let args = ["-n", self.namespace.name(), "get", what];
        let table = self.setup.operator.kubectl().run(&args).await?;
        self.say(&format!("$ kubectl {}", args.join(" ")));
        for line in table.lines() {
            self.say(line);
        }
        Ok(())
    }

    /// Runs `kubectl etcd` in the namespace.
    pub(super) async fn plugin(&self, args: &[&str]) -> Result<String> {
        self.setup.operator.kubectl().plugin(self.namespace.name(), args).await
    }

    /// Runs kubectl in the namespace.
    pub(super) async fn kubectl(&self, args: &[&str]) -> Result<String> {
        let args = [&["-n", self.namespace.name()], args].concat();
        self.setup.operator.kubectl().run(&args).await
    }
}

/// All keys at this address.
pub(super) async fn all_keys(address: &Address) -> Result<Vec<KeyValue>> {
    let client = address.patient_client().await.context("connecting to read the keys")?;
    client.get_prefix(b"").await.context("reading all keys")
}
