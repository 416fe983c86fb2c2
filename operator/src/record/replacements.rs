//! `status.records.replacements`, by which the operator reports members that keep failing.

use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Problem, Replacement};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// This many replacements within [`PERIOD`] need attention. Earlier ones are not kept.
const TOO_MANY: usize = 3;
const PERIOD: SignedDuration = SignedDuration::from_hours(24);

/// Adds a member once, however often its removal is retried.
pub fn add(status: &mut ClusterStatus, member: String, node: Option<String>, now: Timestamp) {
    let row = status.member_statuses.iter().find(|row| row.name == member);
    let cause = row.and_then(|row| row.message.clone());
    let all = &mut status.records_mut().replacements;
    if all.iter().all(|replaced| replaced.member != member) {
        all.push(Replacement { member, node, cause, time: Some(Time(now)) });
        all.drain(..all.len().saturating_sub(TOO_MANY));
    }
}

pub fn problem(cluster: &Cluster, now: Timestamp) -> Option<Problem> {
    let all = &cluster.status.as_ref()?.records.as_ref()?.replacements;
    let is_recent = |replaced: &&Replacement| {
        replaced.time.as_ref().is_some_and(|time| now.duration_since(time.0) < PERIOD)
    };
    let describe = |replaced: &Replacement| match &replaced.node {
        Some(node) => format!("{} on node {node}", replaced.member),
        None => replaced.member.clone(),
    };
    let recent: Vec<String> = all.iter().filter(is_recent).map(describe).collect();
    let last = all.last()?.cause.as_deref().unwrap_or("its pod or its data was lost");
    (recent.len() >= TOO_MANY).then(|| Problem::new(Reason::MembersKeepFailing, format!(
            "members keep failing: {} were replaced within a day (the last one: {last}); follow docs/runbook.md#etcdmemberskeepfailing",
            planner::list(&recent)
        )))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    #[test]
    fn the_third_replacement_in_a_day_is_reported_until_it_is_no_longer_the_third() {
        let at = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let row = json!({"name": "kv-3", "role": "Follower", "health": "Unhealthy", "message": "it is crash-looping"});
        let mut current = state(&json!({"size": 3}), &json!({"memberStatuses": [row]}));
        let cluster = Arc::make_mut(&mut current.cluster);
        let mut replace = |number: u32, hour| {
            let node = (number != 3).then(|| "n2".to_owned());
            add(cluster.status.as_mut().unwrap(), format!("kv-{number}"), node, at(hour));
            (problem(cluster, at(hour)), cluster.clone())
        };
        // A removal that is retried counts once.
        for (number, hour) in [(0, 0), (1, 20), (1, 21), (2, 24)] {
            assert!(replace(number, hour).0.is_none(), "{number}");
        }
        let (third, cluster) = replace(3, 25);
        let third = third.unwrap();
        assert!(third.message.contains("kv-1 on node n2, kv-2 on node n2 and kv-3 were"));
        assert!(third.message.contains("the last one: it is crash-looping") && !third.blocks);
        assert!(problem(&cluster, at(43)).is_some());
        assert!(problem(&cluster, at(44)).is_none());
    }
}
