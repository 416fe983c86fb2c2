//! The environment of a case: a namespace with its own operator, a store for backups, and the fault points.

use std::time::Duration;

use ::tests::localkube::{Node as Machine, workspace};
use ::tests::scenario::fault_points::{Answer, FaultPoints, Hit};
use ::tests::scenario::namespaced_operator::{self, Images};
use ::tests::scenario::{
    BackupStore, MEMBERS, OldEtcd, Poll, Sandbox, TestCluster, data, node_of, until,
};
use ::tests::{opt_out, previous_release};
use anyhow::{Context, Result};
use fault::Program;
use serde_json::{Value, json};
use tokio::sync::SetOnce;

use super::kill::Kill;
use crate::images::TAG;

/// A cluster and the number of its members at the end.
pub(super) type Outcome = (TestCluster, usize);

/// Time limit of one wait. After a kill the kubelet waits up to 20 s before it restarts the container.
pub(super) const TIMEOUT: Duration = Duration::from_mins(4);
/// The node that may be stopped.
const NODE: &str = "n3";
/// The fault point at which the node of the first member is stopped.
const MID_RESTORE: &str = "downloaded";

/// The environment of a case.
pub(super) struct Environment<'a> {
    pub(super) sandbox: &'a Sandbox,
    pub(super) store: &'a BackupStore,
    pub(super) points: &'a FaultPoints,
    pub(super) kill: &'a Kill,
    /// Is set when [`Environment::complete_kill`] is done.
    pub(super) killed: SetOnce<()>,
}

impl Environment<'_> {
    /// Arms the fault point of the kill.
    pub(super) fn arm_kill(&self) {
        let (point, answer) = match self.kill {
            Kill::None => return,
            Kill::At(_, point) | Kill::OldMember(point) | Kill::NewMember(point) => {
                (point.as_str(), Answer::Die)
            }
            Kill::FromPreviousRelease(point) => (point.as_str(), Answer::Wait),
            Kill::Node => (MID_RESTORE, Answer::Wait),
        };
        self.points.arm(point, answer);
        self.sandbox.say(&format!("from now on: {}", self.kill));
    }

    /// Deploys today's operator or that of the previous release, in the place of the one that runs.
    pub(super) async fn deploy_operator(&self, is_previous_release: bool) -> Result<()> {
        let (release, images) = if is_previous_release {
            (previous_release::folder()?, Images::tagged(previous_release::COMMIT))
        } else {
            (workspace(), Images::tagged(TAG))
        };
        let asks = (fault::VARIABLE, self.points.variable());
        namespaced_operator::deploy_from(self.sandbox, &release, &images, &[asks]).await?;
        self.sandbox.say(&format!("{} runs", images.operator));
        Ok(())
    }

    /// Does the rest of the kill, after a program has reached the fault point.
    pub(super) async fn complete_kill(&self, hit: &Hit) -> Result<()> {
        match self.kill {
            Kill::None | Kill::At(..) => {}
            Kill::Node => self.restart_node(hit).await?,
            Kill::OldMember(_) => self.kill_member(OldEtcd::LABELS).await?,
            Kill::NewMember(_) => self.kill_member(MEMBERS).await?,
            Kill::FromPreviousRelease(_) => self.deploy_operator(false).await?,
        }
        self.points.release();
        self.killed.set(()).context("a second kill")
    }

    /// Kills one member with these labels as soon as one runs.
    async fn kill_member(&self, labels: &str) -> Result<()> {
        until("a member to kill", TIMEOUT, async || {
            let killed = self.sandbox.kill_process(labels).await?;
            Ok(Poll::ready_if(killed.is_some(), || "none runs".into()))
        })
        .await
    }

    /// Stops the node of the pod that waits at the fault point, and starts it again.
    async fn restart_node(&self, hit: &Hit) -> Result<()> {
        let kube = &self.sandbox.kube;
        let node: Machine = until("the node of the first member", TIMEOUT, async || {
            let pods: kube::Api<k8s_openapi::api::core::v1::Pod> = self.sandbox.api();
            let pod = ::tests::scenario::request(pods.get(&hit.host)).await?;
            Ok(Poll::Ready(node_of(&pod)?))
        })
        .await?;
        self.sandbox.say(&format!("{node} is stopped, with {}", hit.host));
        kube.kill_node(node).await?;
        kube.start_node(node).await?;
        self.sandbox.say("the node runs again");
        Ok(())
    }

    /// Creates a cluster `kv` and fills it with keys of every kind.
    pub(super) async fn filled(&self, size: usize) -> Result<TestCluster> {
        self.filled_with(size, json!({"size": size})).await
    }

    /// As [`Environment::filled`], with this spec.
    pub(super) async fn filled_with(&self, size: usize, spec: Value) -> Result<TestCluster> {
        let cluster = self.cluster("kv", spec).await?;
        cluster.ready_within(size, TIMEOUT).await?;
        data::fill(self.sandbox, &cluster).await?;
        Ok(cluster)
    }

    /// Creates a cluster whose backup policy names the store. If the kill is a node, all members are on that node.
    pub(super) async fn cluster(&self, name: &str, mut spec: Value) -> Result<TestCluster> {
        if let Some(spec) = spec.as_object_mut() {
            let more = spec.remove("backup").unwrap_or_else(|| json!({}));
            spec.insert("backup".to_owned(), self.store.policy(&more));
            if *self.kill == Kill::Node {
                spec.insert("pod".to_owned(), json!({"affinity": only_on(NODE)}));
            }
        }
        if self.kill.needs_previous_release() {
            return self.sandbox.cluster_as_written(name, spec).await;
        }
        self.sandbox.cluster(name, opt_out::where_omitted(&spec)).await
    }

    /// Whether the operator dies at the fault point.
    pub(super) fn kills_the_operator(&self) -> bool {
        matches!(
            self.kill,
            Kill::At(Program::Operator, _) | Kill::OldMember(_) | Kill::NewMember(_)
        )
    }
}

fn only_on(node: &str) -> Value {
    let expression = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
    json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [expression]}]
    }}})
}
