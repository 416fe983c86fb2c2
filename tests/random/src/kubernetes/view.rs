//! What a user sees of the cluster at one moment, read as docs/status.md describes it.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::Value;
use tests::scenario::is_ready;

use super::objects::{items, text};

pub const BAD_IF_TRUE: [&str; 7] = [
    "WritesLost",
    "Unrecoverable",
    "Degraded",
    "Stalled",
    "UnsupportedVersion",
    "UnsupportedField",
    "IgnoredField",
];
pub const BAD_IF_FALSE: [&str; 5] =
    ["Available", "RestoreProven", "TLSReady", "AuthReady", "StorageReady"];
/// This says that the stores hold data which the cluster does not serve.
const LATER_DATA: &str = "LaterData";
pub const TOGETHER: &str = "MembersTogether";

pub struct View {
    pub cluster: Value,
    pub members: Vec<Pod>,
}

impl View {
    pub fn status(&self) -> &Value {
        &self.cluster["status"]
    }

    /// Whether the status describes the present spec.
    pub fn is_current(&self) -> bool {
        self.status()["observedGeneration"] == self.cluster["metadata"]["generation"]
    }

    /// Whether the status has this phase, and describes the present spec.
    pub fn is_in(&self, phase: &str) -> bool {
        self.is_current() && self.status()["phase"] == phase
    }

    pub fn is_stalled(&self) -> bool {
        self.condition("Stalled")["status"] == "True"
    }

    /// Whether the status lists as many members as specified, all healthy voters. A removed member may still have a pod.
    pub fn has_all_voters(&self) -> bool {
        let rows = items(&self.status()["memberStatuses"]);
        let votes = |row: &Value| row["role"] == "Leader" || row["role"] == "Follower";
        self.cluster["spec"]["size"] == rows.len()
            && rows.iter().all(|row| row["health"] == "Healthy" && votes(row))
    }

    pub fn calls_healthy(&self, member: &str) -> bool {
        let rows = items(&self.status()["memberStatuses"]);
        rows.iter().any(|row| row["name"] == member && row["health"] == "Healthy")
    }

    /// The node of each pod that has one.
    pub fn nodes(&self) -> Vec<&str> {
        self.members.iter().filter_map(|pod| pod.spec.as_ref()?.node_name.as_deref()).collect()
    }

    /// The node with more than half of at least three pods.
    pub fn node_of_majority(&self) -> Option<&str> {
        let nodes = self.nodes();
        let count = |node: &str| nodes.iter().filter(|it| **it == node).count();
        nodes.iter().copied().find(|node| nodes.len() >= 3 && count(node) * 2 > nodes.len())
    }

    /// Whether the status and the pods agree that the cluster runs as specified.
    pub fn is_running(&self) -> bool {
        let rows = items(&self.status()["memberStatuses"]);
        let is_well = |pod: &Pod| {
            let is_listed = rows.iter().any(|row| row["name"] == pod.name_any());
            is_listed && is_ready(pod) && pod.metadata.deletion_timestamp.is_none()
        };
        self.is_in("Running")
            && self.cluster["spec"]["size"] == self.members.len()
            && rows.len() == self.members.len()
            && rows.iter().all(|row| row["health"] == "Healthy")
            && self.members.iter().all(is_well)
    }

    /// Whether `Ready` is true for the present spec. A paused cluster may be ready without following its spec.
    pub fn is_ready(&self) -> bool {
        let ready = self.condition("Ready");
        ready["status"] == "True"
            && ready["observedGeneration"] == self.cluster["metadata"]["generation"]
            && self.cluster["spec"]["paused"] != true
    }

    /// The members' pods that are not being deleted.
    pub fn staying(&self) -> impl Iterator<Item = &Pod> {
        self.members.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none())
    }

    /// The UIDs of the pods that are ready.
    pub fn ready_pods(&self) -> BTreeSet<String> {
        self.staying().filter(|pod| is_ready(pod)).filter_map(ResourceExt::uid).collect()
    }

    /// Whether nothing needs attention, apart from later data.
    pub fn is_healthy(&self) -> bool {
        self.is_running()
            && self.condition("BackupHealthy")["status"] == "True"
            && self.condition("LaterData")["status"] != "Unknown"
            && !BAD_IF_TRUE.iter().any(|it| self.condition(it)["status"] == "True")
            && !BAD_IF_FALSE.iter().any(|it| self.condition(it)["status"] == "False")
    }

    pub fn names_later_data(&self) -> bool {
        self.condition(LATER_DATA)["status"] == "True"
    }

    /// The choices of all questions.
    pub fn choices(&self) -> impl Iterator<Item = &Value> {
        let questions = items(&self.status()["records"]["questions"]).iter();
        questions.flat_map(|question| items(&question["choices"]))
    }

    pub fn choice(&self, name: &str) -> Option<&Value> {
        self.choices().find(|choice| choice["name"] == name)
    }

    /// The choice that declines the data of other clusters, if a condition tells the user of it.
    pub fn data_to_decline(&self) -> Option<&Value> {
        let asks = |name| text(&self.condition(name)["message"]).contains("kubectl etcd resolve");
        self.choice("decline-data").filter(|_| ["LaterData", "Rebuildable"].into_iter().any(asks))
    }

    /// The revision of the newest backup, or zero.
    pub fn backed_up_revision(&self) -> i64 {
        self.status()["backupServiceStatus"]["recentBackup"]["revision"].as_i64().unwrap_or(0)
    }

    /// The IDs of the keys in the key file.
    pub fn key_ids(&self) -> Vec<String> {
        let keys = items(&self.status()["backupServiceStatus"]["keys"]).iter();
        keys.filter(|it| it["position"].is_number()).map(|it| text(&it["id"]).to_owned()).collect()
    }

    /// Null if the cluster has no such condition.
    pub fn condition(&self, name: &str) -> &Value {
        let mut all = items(&self.status()["conditions"]).iter();
        all.find(|it| it["type"] == name).unwrap_or(&Value::Null)
    }

    /// Changes when the operator gets on with its work, and not when a message counts the seconds.
    pub fn progress(&self) -> String {
        let pods: Vec<_> = self.members.iter().map(|pod| (pod.uid(), is_ready(pod))).collect();
        format!("{} {pods:?}", self.status()["phase"])
    }

    /// The phase, its message, and the conditions that report a problem.
    pub fn summary(&self) -> String {
        let is_notable = |it: &&Value| {
            let name = text(&it["type"]);
            match text(&it["status"]) {
                "True" => BAD_IF_TRUE.contains(&name) || name == LATER_DATA || name == TOGETHER,
                "False" if BAD_IF_FALSE.contains(&name) => name != "Available",
                _ => name == "BackupHealthy",
            }
        };
        let status = self.status();
        let [phase, ready, message] = ["phase", "ready", "message"].map(|it| text(&status[it]));
        let mut parts = vec![format!("{phase} {ready}: {message}")];
        for it in items(&status["conditions"]).iter().filter(is_notable) {
            let [name, reason, said] = ["type", "reason", "message"].map(|field| text(&it[field]));
            parts.push(format!("{name} {reason}: {}", if said == message { "same" } else { said }));
        }
        parts.join(" | ")
    }
}
