//! Keeps a reconcile from waiting for a quorum that has probably just ended.
//!
//! A member notices the loss of its quorum only after one or two election timeouts. Until then it accepts linearizable
//! reads, and never answers them. So while the pods of a majority are missing, the first reads of etcd are cut short,
//! and the operator collects [evidence](crate::observe::members::missing_pods) between them. Nothing is planned or reported
//! from a read that was cut short.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::resources::Cluster;
use api::resources::status::{MemberStatus, Role};
use k8s_openapi::api::core::v1::Pod;
use planner::names::ClusterName;
use planner::quorum;

use crate::observe::old_cluster::old_members;

const LIMIT: Duration = Duration::from_millis(250);
/// Together they outlast two of etcd's default election timeouts. Later reads get their full time, so a member that is
/// only slow is still heard.
const MOST: u8 = 10;

/// How many reads were cut short since a quorum last answered.
#[derive(Default)]
pub struct ShortReads(u8);

impl ShortReads {
    /// After which time the next read is cut short, if at all.
    pub fn limit(
        &self,
        cluster: &Cluster,
        name: &ClusterName,
        pods: &BTreeMap<u32, Arc<Pod>>,
    ) -> Option<Duration> {
        // The first member of a restore and the members of an adopted etcd do not depend on these pods.
        let restores = cluster.status.as_ref().is_some_and(|status| status.restore.is_some());
        let has_others = restores || old_members::are_asked(cluster);
        (self.0 < MOST && !has_others && misses_a_majority(cluster, name, pods)).then_some(LIMIT)
    }

    pub fn count(&mut self) {
        self.0 = self.0.saturating_add(1);
    }
}

/// Whether the voters in the status have no quorum without those whose pods are missing.
pub fn misses_a_majority(
    cluster: &Cluster,
    name: &ClusterName,
    pods: &BTreeMap<u32, Arc<Pod>>,
) -> bool {
    let rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
    let voters = rows.filter(|row| matches!(row.role, Role::Leader | Role::Follower));
    let is_missing =
        |row: &&MemberStatus| name.number(&row.name).is_some_and(|it| !pods.contains_key(&it));
    let (missing, left): (Vec<_>, Vec<_>) = voters.partition(is_missing);
    !missing.is_empty() && left.len() < quorum(missing.len() + left.len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    #[test]
    fn only_the_first_reads_without_the_pods_of_a_majority_are_cut_short() {
        let row = |name, role| json!({"name": name, "role": role, "health": "Healthy"});
        let rows = [
            row("kv-0000", "Leader"),
            row("kv-0001", "Follower"),
            row("kv-0002", "Follower"),
            row("kv-0003", "Learner"),
        ];
        let current = state(&json!({"size": 3}), &json!({"served": true, "memberStatuses": rows}));
        let is_cut = |reads: &ShortReads, numbers: &[u32]| {
            let pods = numbers.iter().map(|number| (*number, Arc::default())).collect();
            reads.limit(&current.cluster, &current.name, &pods).is_some()
        };
        let mut reads = ShortReads::default();
        assert!(!is_cut(&reads, &[0, 1]));
        assert!(is_cut(&reads, &[0]));
        assert!(is_cut(&reads, &[0, 3]), "a learner has no vote");
        for _ in 0..MOST {
            reads.count();
        }
        assert!(!is_cut(&reads, &[0]));
    }
}
