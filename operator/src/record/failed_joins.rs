//! `status.records.failedJoins`, by which the operator stops replacing new members that all fail.

use std::collections::BTreeSet;

use api::resources::Cluster;
use api::resources::status::{ClusterStatus, FailedJoin};
use planner::names::ClusterName;
use planner::{MOST_FAILED_JOINS, Phase};

/// The failed joins under the present spec. A new spec may be the remedy.
pub fn read(cluster: &Cluster) -> &[FailedJoin] {
    let status = cluster.status.as_ref();
    let status = status.filter(|it| it.observed_generation == cluster.metadata.generation);
    status.and_then(|it| it.records.as_ref()).map_or(&[], |records| &records.failed_joins)
}

pub fn numbers(cluster: &Cluster, name: &ClusterName) -> BTreeSet<u32> {
    read(cluster).iter().filter_map(|failed| name.number(&failed.member)).collect()
}

/// What the status keeps after a reconcile that ends in this phase.
pub fn remaining(cluster: &Cluster, phase: Phase) -> Vec<FailedJoin> {
    let is_over = matches!(phase, Phase::Running | Phase::Recovering | Phase::Hibernated);
    if is_over { Vec::new() } else { read(cluster).to_vec() }
}

/// Adds a member once, however often its removal is retried.
pub fn add(status: &mut ClusterStatus, member: String, node: Option<String>) {
    let all = &mut status.records_mut().failed_joins;
    all.retain(|failed| failed.member != member);
    all.drain(..all.len().saturating_sub(MOST_FAILED_JOINS));
    let failed = FailedJoin { member, node };
    all.push(failed);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    #[test]
    fn failed_joins_are_counted_once_until_the_cluster_runs_or_its_spec_changes() {
        let mut current = state(&json!({"size": 3}), &json!({"observedGeneration": 5}));
        let cluster = Arc::make_mut(&mut current.cluster);
        for number in [3, 4, 5, 6, 6] {
            add(cluster.status.as_mut().unwrap(), current.name.member(number), None);
        }
        assert_eq!(numbers(cluster, &current.name), [4, 5, 6].into());
        assert_eq!(remaining(cluster, Phase::Healing).len(), 3);
        assert_eq!(remaining(cluster, Phase::Running), []);
        cluster.metadata.generation = Some(6);
        assert_eq!(remaining(cluster, Phase::Healing), []);
    }
}
