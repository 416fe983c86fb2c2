//! Whether the members' pods keep a new member out, with rules or requests that new pods no longer have.

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use planner::Refusal;

use crate::apply::quota::{Counted, takes_more};
use crate::observe::members::revisions::unschedulable;
use crate::observe::state::ClusterState;
use crate::resources::placement::required_rules;

/// Since when they have kept out the next pod that waits to join. Without such a pod, the last `refusal` counts.
pub fn since(current: &ClusterState, refusal: Option<Refusal>) -> Option<Timestamp> {
    let members = current.members()?.numbers();
    let pods = current.pods.iter().filter(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
    let (old, new): (Vec<_>, Vec<_>) = pods.partition(|(number, _)| members.contains(number));
    let mut old = old.into_iter().map(|(_, pod)| pod.as_ref());
    let Some((_, new)) = new.first() else {
        return refusal.filter(|it| old.any(|old| takes_more(old, &it.why))).map(|it| it.since);
    };
    let pending = unschedulable(new)?;
    old.any(|old| is_in_the_way(old, new, &pending.why)).then_some(pending.since)
}

/// `why` has the words of the scheduler's plugins `interpodaffinity` and `noderesources`.
fn is_in_the_way(old: &Pod, new: &Pod, why: &str) -> bool {
    let is_scarce = |name: &&str| why.contains(&format!("Insufficient {name}"));
    let mut scarce = ["cpu", "memory", "ephemeral-storage"].into_iter().filter(is_scarce);
    let is_larger = scarce.clone().any(|name| old.counted(name) > new.counted(name))
        && scarce.all(|name| old.counted(name) >= new.counted(name));
    let rules = |pod| required_rules(pod).unwrap_or_default().iter().map(|it| &it.topology_key);
    let is_stricter = rules(old).any(|key| rules(new).all(|it| it != key))
        && why.contains("existing pods anti-affinity");
    // Room on other nodes than those that the new pod asks for would not help.
    let nodes = |pod: &Pod| {
        let spec = pod.spec.clone()?;
        let affinity = spec.affinity.and_then(|it| it.node_affinity).unwrap_or_default();
        Some((spec.node_selector, affinity.required_during_scheduling_ignored_during_execution))
    };
    (is_larger || is_stricter) && nodes(old) == nodes(new)
}
