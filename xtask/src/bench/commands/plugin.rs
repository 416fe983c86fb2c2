//! A Cluster on the local Kubernetes, on which the plugin's commands are timed.

use ::tests::plugin::NAME;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use etcd_client::Client;
use serde_json::json;
use tokio::process::Command;
use tokio::time::timeout;

use super::fill::{LIMIT, fill};
use super::shape::Shape;
use crate::bench::kubernetes::deploy_operator;
use crate::cluster::{self, Namespace, S3Server, is_cluster_ready};
use crate::images::{self, Profile};

const NAMESPACE: &str = "bench-commands";
const CLUSTER: &str = "kv";

pub(super) struct Plugin {
    namespace: Namespace,
    _store: S3Server,
}

impl Plugin {
    /// One member with the shape's keys, a backup and a change log.
    pub async fn start(shape: &Shape) -> Result<Self> {
        let (client, ..) = deploy_operator(&Progress::new()).await?;
        let namespace = Namespace::create(&client, NAMESPACE).await?;
        let store = S3Server::start_locally(&namespace).await?;
        let mut policy = store.policy();
        let more = [("changeLog".to_owned(), json!({})), ("drill".to_owned(), json!({}))];
        policy.as_object_mut().context("the policy is no object")?.extend(more);
        namespace.apply_spec(CLUSTER, &json!({"size": 1, "backup": policy})).await?;
        namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
        let pods = namespace.member_pods(CLUSTER).await?;
        let url = cluster::client_url(pods.first().context("no member")?)?;
        let etcd = timeout(LIMIT, Client::connect([url], None)).await??;
        timeout(LIMIT, Box::pin(fill(etcd, shape))).await??;
        ::tests::command::run(&mut Self::command(&["backup"])?, LIMIT).await?;
        Ok(Self { namespace, _store: store })
    }

    /// The first word is the verb.
    pub fn command(words: &[&str]) -> Result<Command> {
        let (verb, rest) = words.split_first().context("no verb")?;
        let mut plugin =
            ::tests::command::command(images::programs_folder(Profile::Release)?.join(NAME));
        plugin.args(["--namespace", NAMESPACE, verb, CLUSTER]).args(rest);
        Ok(plugin)
    }

    pub async fn stop(self) -> Result<()> {
        self.namespace.delete().await
    }
}
