//! Whether a node accepts a pod, as far as the node's own object shows: its state, taints and
//! labels. Only the scheduler knows whether the node has room.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Node, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, Pod, PodSpec, Taint, Toleration,
};
use kube::ResourceExt;
use planner::NodeState;

use crate::observe::nodes;

/// The taints with which Karpenter and cluster-autoscaler drain a node, in place of a cordon.
const DRAIN_TAINTS: [&str; 2] = ["karpenter.sh/disrupted", "ToBeDeletedByClusterAutoscaler"];

pub fn takes(node: &Node, pod: &Pod) -> bool {
    nodes::state(node) == NodeState::Ready
        && !is_cordoned(node)
        && !repels(node, pod)
        && pod.spec.as_ref().is_some_and(|spec| is_wanted(node, spec))
}

pub fn is_cordoned(node: &Node) -> bool {
    let is_drain =
        |taint: &Taint| taint.effect == "NoSchedule" && DRAIN_TAINTS.contains(&taint.key.as_str());
    node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true))
        || taints(node).any(is_drain)
}

pub fn repels(node: &Node, pod: &Pod) -> bool {
    let tolerations = pod.spec.as_ref().and_then(|spec| spec.tolerations.as_deref());
    taints(node).any(|taint| !is_tolerated(taint, tolerations.unwrap_or_default()))
}

fn taints(node: &Node) -> impl Iterator<Item = &Taint> {
    node.spec.iter().flat_map(|spec| spec.taints.iter().flatten())
}

pub fn is_selected(node: &Node, selector: &NodeSelector) -> bool {
    selector.node_selector_terms.iter().any(|term| matches(node, term))
}

fn is_wanted(node: &Node, pod: &PodSpec) -> bool {
    let mut labels = pod.node_selector.iter().flatten();
    let affinity = pod.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let required =
        affinity.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
    labels.all(|(key, value)| node.labels().get(key) == Some(value))
        && required.is_none_or(|selector| is_selected(node, selector))
}

fn is_tolerated(taint: &Taint, tolerations: &[Toleration]) -> bool {
    // Taints with other effects are only preferences.
    if !matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute") {
        return true;
    }
    tolerations.iter().any(|one| {
        let is_given = |text: &Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
        let exists = one.operator.as_deref() == Some("Exists");
        let has_effect = !is_given(&one.effect) || one.effect.as_ref() == Some(&taint.effect);
        let has_key = !is_given(&one.key) && exists || one.key.as_ref() == Some(&taint.key);
        let value = |text: &Option<String>| text.clone().unwrap_or_default();
        has_effect && has_key && (exists || value(&one.value) == value(&taint.value))
    })
}

/// A term without requirements selects nothing.
fn matches(node: &Node, term: &NodeSelectorTerm) -> bool {
    let name = BTreeMap::from([("metadata.name".to_owned(), node.name_any())]);
    let labels = term.match_expressions.iter().flatten().map(|it| (node.labels(), it));
    let fields = term.match_fields.iter().flatten().map(|it| (&name, it));
    let mut all = labels.chain(fields).peekable();
    all.peek().is_some() && all.all(|(values, requirement)| meets(values, requirement))
}

fn meets(values: &BTreeMap<String, String>, requirement: &NodeSelectorRequirement) -> bool {
    let value = values.get(&requirement.key);
    let listed = requirement.values.as_deref().unwrap_or_default();
    let is_listed = value.is_some_and(|value| listed.contains(value));
    let numbers = || {
        let number = |text: &String| text.parse::<i64>().ok();
        Some((number(value?)?, number(listed.first()?)?))
    };
    match requirement.operator.as_str() {
        "In" => is_listed,
        "NotIn" => !is_listed,
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(value, bound)| value > bound),
        "Lt" => numbers().is_some_and(|(value, bound)| value < bound),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn node(spec: &Value) -> Node {
        let ready = json!([{"type": "Ready", "status": "True"}]);
        let labels = json!({"disk": "ssd", "cores": "8"});
        let node = json!({
            "metadata": {"name": "n1", "labels": labels}, "spec": spec, "status": {"conditions": ready},
        });
        serde_json::from_value(node).unwrap()
    }

    fn pod(spec: &Value) -> Pod {
        let mut spec = spec.clone();
        spec["containers"] = json!([]);
        serde_json::from_value(json!({"spec": spec})).unwrap()
    }

    #[test]
    fn a_node_accepts_pods_that_tolerate_its_taints() {
        let taint =
            |effect: &str| json!({"taints": [{"key": "for", "value": "db", "effect": effect}]});
        let tolerates = |toleration: &Value| json!({"tolerations": [toleration]});
        for (spec, wants, expected) in [
            (json!({}), json!({}), true),
            (json!({"unschedulable": true}), json!({}), false),
            (taint("NoSchedule"), json!({}), false),
            (taint("PreferNoSchedule"), json!({}), true),
            (taint("NoExecute"), tolerates(&json!({"operator": "Exists"})), true),
            (taint("NoSchedule"), tolerates(&json!({"key": "for", "value": "db"})), true),
            (taint("NoSchedule"), tolerates(&json!({"key": "for", "value": "web"})), false),
            (taint("NoSchedule"), tolerates(&json!({"key": "for", "operator": "Exists"})), true),
            (
                taint("NoExecute"),
                tolerates(&json!({"key": "for", "value": "db", "effect": "NoSchedule"})),
                false,
            ),
        ] {
            assert_eq!(takes(&node(&spec), &pod(&wants)), expected, "{spec} {wants}");
        }
        let away = json!({"metadata": {"name": "n1"}, "spec": {}});
        assert!(!takes(&serde_json::from_value(away).unwrap(), &pod(&json!({}))));
    }

    #[test]
    fn a_node_accepts_pods_whose_selector_and_affinity_match() {
        let by = |terms: &Value| {
            let required = json!({"nodeSelectorTerms": terms});
            json!({"affinity": {"nodeAffinity":
                {"requiredDuringSchedulingIgnoredDuringExecution": required}}})
        };
        let expression = |key: &str, operator: &str, values: &[&str]| {
            by(
                &json!([{"matchExpressions": [{"key": key, "operator": operator, "values": values}]}]),
            )
        };
        for (wants, expected) in [
            (json!({"nodeSelector": {"disk": "ssd"}}), true),
            (json!({"nodeSelector": {"disk": "hdd"}}), false),
            (expression("disk", "In", &["hdd", "ssd"]), true),
            (expression("disk", "NotIn", &["ssd"]), false),
            (expression("zone", "NotIn", &["a"]), true),
            (expression("zone", "Exists", &[]), false),
            (expression("zone", "DoesNotExist", &[]), true),
            (expression("cores", "Gt", &["4"]), true),
            (expression("cores", "Lt", &["4"]), false),
            (
                by(&json!([{"matchFields": [
                {"key": "metadata.name", "operator": "In", "values": ["n1"]}]}])),
                true,
            ),
            (by(&json!([{}])), false),
        ] {
            assert_eq!(takes(&node(&json!({})), &pod(&wants)), expected, "{wants}");
        }
    }
}
