//! Chooses the member that etcdctl talks to.

use anyhow::{Context, Result, bail, ensure};
use api::names::{annotations, labels};
use api::resources::status::{Health, Phase, Role};
use api::resources::{Cluster, quantity};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;

use super::command::Command;
use crate::kubernetes::Kubernetes;

pub(super) const CONTAINER: &str = "etcd";
/// etcd's default for `--max-request-bytes`.
const LARGEST_VALUE: u128 = 3 << 19;
/// etcd copies an answer, and frees the copies late. Four reads of 60 MB in a row took it from 130 to 380 MB.
const MEMORY_PER_BYTE: u128 = 6;

pub(super) struct Members {
    pub chosen: Member,
    pub names: Vec<String>,
}

pub(super) struct Member {
    pub name: String,
    pub port: Port,
    pub lacks_quorum: bool,
    pub is_before_3_6: bool,
    memory_limit: Option<u128>,
    bytes_in_use: Option<u128>,
}

/// What a member's client port serves. During a change of TLS, that differs from the spec and between members.
pub(super) struct Port {
    pub serves_plain: bool,
    pub serves_tls: bool,
    /// With `TLS.auto`, the pod has a client certificate. It names no user.
    pub has_client_pair: bool,
}

impl Members {
    pub async fn find(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        wanted: Option<&str>,
    ) -> Result<Self> {
        // A restored member may need etcdctl before it serves, for example to turn authentication off.
        let selector = format!(
            "{}={},{} in ({},{})",
            labels::CLUSTER_UID,
            cluster.uid().unwrap_or_default(),
            labels::COMPONENT,
            labels::COMPONENT_MEMBER,
            labels::COMPONENT_RESTORING
        );
        let pods: Vec<Pod> = kubernetes.list(&ListParams::default().labels(&selector)).await?;
        let names: Vec<String> = pods.iter().map(ResourceExt::name_any).collect();
        let name = cluster.name_any();
        let see = format!("see `{} status {name}`", kubernetes.command());
        let pod = match wanted {
            Some(wanted) if !names.iter().any(|it| it == wanted) => {
                bail!("Cluster {name} has no pod {wanted}; {see}")
            }
            Some(wanted) => pods
                .iter()
                .find(|pod| pod.name_any() == wanted && runs(pod))
                .with_context(|| format!("etcd is not running in the pod {wanted}; {see}"))?,
            None => best(cluster, &pods)
                .with_context(|| format!("no member of Cluster {name} is running; {see}"))?,
        };
        Ok(Self { chosen: Member::of(cluster, pod), names })
    }
}

impl Member {
    fn of(cluster: &Cluster, pod: &Pod) -> Self {
        let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let etcd = containers.find(|it| it.name == CONTAINER);
        let args = etcd.and_then(|it| it.args.as_deref()).unwrap_or_default();
        let urls = args.iter().find_map(|it| it.strip_prefix("--listen-client-urls="));
        let limit = etcd.and_then(|it| it.resources.as_ref()?.limits.as_ref()?.get("memory"));
        let rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
        let phase = cluster.status.as_ref().and_then(|status| status.phase);
        let version = pod.annotations().get(annotations::ETCD_VERSION);
        Self {
            name: pod.name_any(),
            port: Port {
                serves_plain: urls.is_none_or(|it| it.contains("http://")),
                serves_tls: urls.is_some_and(|it| it.contains("https://")),
                has_client_pair: args.iter().any(|it| it.starts_with("--client-cert-file=")),
            },
            // The status is stale while no operator runs.
            lacks_quorum: matches!(phase, Some(Phase::NoQuorum | Phase::QuorumLost))
                && !is_ready(pod),
            is_before_3_6: version.is_some_and(|it| it.starts_with("3.5.")),
            memory_limit: limit.and_then(|it| quantity::bytes(&it.0)),
            bytes_in_use: rows.filter_map(|row| row.db_size_in_use_bytes?.try_into().ok()).max(),
        }
    }

    /// etcd builds a whole answer in memory, wherever etcdctl runs.
    pub fn check_memory(&self, command: &Command<'_>) -> Result<()> {
        let Some(room) = self.memory_limit.map(|it| it / MEMORY_PER_BYTE) else { return Ok(()) };
        let values = (room / LARGEST_VALUE).max(1);
        ensure!(
            self.bytes_in_use.is_some_and(|it| it <= room)
                || command.most_values().is_some_and(|it| u128::from(it) <= values),
            "this command can load the whole database, which could exceed the memory limit of {}; use `get` with \
             --limit={values} and no sorting or revision filter, or read a backup with `kubectl etcd keys`",
            self.name
        );
        Ok(())
    }
}

/// Among equals it takes the leader, which `move-leader` needs.
fn best<'a>(cluster: &Cluster, pods: &'a [Pod]) -> Option<&'a Pod> {
    pods.iter().filter(|pod| runs(pod)).max_by_key(|pod| {
        let mut rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
        let row = rows.find(|row| row.name == pod.name_any());
        (
            pod.metadata.deletion_timestamp.is_none(),
            is_ready(pod),
            row.is_some_and(|it| it.health == Health::Healthy),
            row.is_some_and(|it| it.role == Role::Leader),
            // Without a quorum, this tells a member that answers from one on a dead node.
            row.is_some_and(|it| it.role == Role::Follower),
        )
    })
}

fn runs(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|it| it.container_statuses.iter().flatten());
    containers.any(|it| {
        it.name == CONTAINER && it.state.as_ref().is_some_and(|state| state.running.is_some())
    })
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|it| it.conditions.iter().flatten());
    conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn pod(name: &str, state: &str, ready: &str) -> Pod {
        let etcd = json!({
            "name": "etcd", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": {state: {}},
        });
        let conditions = json!([{"type": "Ready", "status": ready}]);
        let status = json!({"containerStatuses": [etcd], "conditions": conditions});
        from_value(json!({"metadata": {"name": name}, "status": status})).unwrap()
    }

    #[test]
    fn a_ready_member_comes_before_one_that_only_runs() {
        let cluster: Cluster = from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "kv"}, "spec": {"size": 3},
        }))
        .unwrap();
        let pods = [
            pod("a", "running", "True"),
            pod("b", "running", "False"),
            pod("c", "waiting", "False"),
        ];
        for (first, expected) in [(0, Some("a")), (1, Some("b")), (2, None)] {
            let chosen = best(&cluster, &pods[first..]).map(ResourceExt::name_any);
            assert_eq!(chosen.as_deref(), expected);
        }
    }
}
