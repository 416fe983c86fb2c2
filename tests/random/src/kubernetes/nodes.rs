//! Which nodes a run may use.
//!
//! Its cluster selects nodes by a label of its own, so a run can open or close a node without a rollout, and without
//! affecting another run. The node that gets faults is open only for the run that holds its lock.

use std::{
    collections::BTreeSet,
    fs::{File, TryLockError},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::{
    localkube::{Node, layout::Paths, node::QUIET},
    scenario::{node_of, wait_for_node},
};

use super::{
    settle::{POLL, STUCK},
    view::View,
    world::World,
};

const OPEN: &str = "open";
/// Several runs may be ahead, and each needs the node for a few minutes.
const LOCK_LIMIT: Duration = Duration::from_mins(45);
const PLACEMENT_ATTEMPTS: usize = 3;

impl World<'_> {
    fn node_label(&self) -> String {
        format!("tests.etcd.coreos.com/{}", self.sandbox.namespace())
    }

    async fn label(&self, nodes: &str, change: &str) -> Result<()> {
        let change = format!("{}{change}", self.node_label());
        self.sandbox.kubectl(&["label", "nodes", nodes, &change, "--overwrite"], "").await.map(drop)
    }

    /// Opens the nodes that get no faults, and returns the cluster's `nodeSelector`.
    pub async fn open_quiet_nodes(&self) -> Result<Value> {
        self.label(&format!("--selector={}={}", QUIET.0, QUIET.1), &format!("={OPEN}")).await?;
        let label = self.node_label();
        Ok(json!({label: OPEN}))
    }

    pub async fn open_node(&self, node: Node) -> Result<()> {
        self.label(&node.to_string(), &format!("={OPEN}")).await
    }

    /// Pods that run there stay.
    pub async fn close_node(&self, node: Node) -> Result<()> {
        self.label(&node.to_string(), "-").await
    }

    pub async fn close_all_nodes(&self) -> Result<()> {
        self.label("--all", "-").await
    }

    /// Waits until no other run uses the node, and until it is ready. Dropping the file releases it.
    pub async fn reserve_node(&mut self, node: Node) -> Result<File> {
        let sandbox = self.sandbox;
        let file = File::create(Paths::machine().run().join(format!("random-tester-{node}.lock")))?;
        sandbox.say(&format!("    waiting for {node}"));
        let start = Instant::now();
        while let Err(error) = file.try_lock() {
            if let TryLockError::Error(error) = error {
                return Err(error).context("locking the node");
            }
            ensure!(start.elapsed() < LOCK_LIMIT, "another run does not release {node}");
            self.look().await?;
            tokio::time::sleep(POLL * 2).await;
        }
        // A run that was killed may have left the node off.
        sandbox.kube.start_node(node).await?;
        sandbox.kube.mend(node).await?;
        wait_for_node(&sandbox.client, node).await?;
        Ok(file)
    }

    /// Opens a third node, waits until each member has its own, and returns the pod on this one.
    pub async fn place_member_on(&mut self, node: Node) -> Result<Pod> {
        let is_on = |pod: &Pod, node: &str| node_of(pod).is_ok_and(|it| it.to_string() == node);
        let is_spread = |view: &View| {
            let distinct: BTreeSet<_> = view.nodes().into_iter().collect();
            view.is_running() && distinct.len() == view.members.len()
        };
        self.open_node(node).await?;
        for _ in 0..PLACEMENT_ATTEMPTS {
            self.settle().await?;
            if let Some(view) = self.await_view(STUCK, is_spread).await? {
                let pod = view.members.into_iter().find(|pod| is_on(pod, &node.to_string()));
                return pod.with_context(|| format!("no member is on {node}"));
            }
            // The rule `Spread` lets the operator report the majority instead of moving a member.
            let view = self.look().await?;
            let crowded = view.node_of_majority();
            let pod = crowded.and_then(|it| view.members.iter().find(|pod| is_on(pod, it)));
            if let Some(name) = pod.map(ResourceExt::name_any) {
                self.sandbox.say(&format!("    deleting {name}, so that it moves"));
                let delete = ["delete", "pod", &name, "--wait=false", "--ignore-not-found"];
                self.sandbox.kubectl(&delete, "").await?;
            }
        }
        bail!("no member moves to {node}")
    }
}
