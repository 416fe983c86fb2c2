//! Judges the members' nodes by their pods, whenever work has ended.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Spread` | If one node has a majority of three members, and another could take one of them, a member moves or `MembersTogether` is true |
//!
//! A node counts if the spec selects it, it is ready and has no taint, and the move would make the spread more even. The
//! rule does not apply while a fault remains.

use ::tests::scenario::request;
use anyhow::Result;
use k8s_openapi::api::core::v1::Node;
use kube::{Api, ResourceExt, api::ListParams};

use super::{
    objects::text,
    view::{TOGETHER, View},
    world::World,
};

impl World<'_> {
    /// Describes a majority that the operator has yet to move or report.
    pub async fn unreported_majority(&self, view: &View) -> Result<Option<String>> {
        let is_excused = !self.faults.is_empty() || view.condition(TOGETHER)["status"] == "True";
        let Some(crowded) = view.node_of_majority().filter(|_| !is_excused) else {
            return Ok(None);
        };
        let labels = self.spec["pod"]["nodeSelector"].as_object().into_iter().flatten();
        let labels: Vec<_> = labels.map(|(key, value)| format!("{key}={}", text(value))).collect();
        let selected = ListParams::default().labels(&labels.join(","));
        let nodes: Api<Node> = Api::all(self.sandbox.client.clone());
        let nodes = request(nodes.list(&selected)).await?.items;
        let placed = view.nodes();
        let mut open = nodes.iter().filter(|it| accepts_pods(it)).map(ResourceExt::name_any);
        let better = open.find(|it| evens_out(&placed, crowded, it));
        Ok(better.map(|it| format!("the members are on {placed:?}, although {it} could take one")))
    }
}

fn accepts_pods(node: &Node) -> bool {
    let mut taints = node.spec.iter().flat_map(|it| it.taints.iter().flatten());
    let mut conditions = node.status.iter().flat_map(|it| it.conditions.iter().flatten());
    taints.next().is_none() && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}

/// Whether a move between these nodes would do more than swap their numbers of members.
fn evens_out(placed: &[&str], from: &str, to: &str) -> bool {
    let count = |node: &str| placed.iter().filter(|it| **it == node).count();
    count(to) + 2 <= count(from)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_move_is_due_only_from_a_majority_to_an_emptier_node() {
        for (placed, other, is_due) in [
            (&["a"][..], "b", false),
            (&["a", "b", "c"][..], "d", false),
            (&["a", "b", "a"][..], "b", false),
            (&["b", "a", "a"][..], "c", true),
            (&["a", "a", "a"][..], "a", false),
            (&["a", "a", "a"][..], "b", true),
        ] {
            let pod = |node: &&str| json!({"spec": {"nodeName": node, "containers": []}});
            let members = serde_json::from_value(placed.iter().map(pod).collect()).unwrap();
            let view = View { cluster: Value::Null, members };
            let found = view.node_of_majority().is_some_and(|it| evens_out(placed, it, other));
            assert_eq!(found, is_due, "{placed:?} beside {other}");
        }
    }
}
