//! Where a member's pod may run: its affinity and its spread constraints.
//!
//! A successor joins while the member that it replaces still runs. If that member counted, the successor would avoid its
//! node and zone, and end up beside a member that stays.

use api::names::labels;
use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, NodeSelectorRequirement, NodeSelectorTerm, Pod, PodAffinityTerm,
    PodAntiAffinity, PreferredSchedulingTerm, TopologySpreadConstraint, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};

use crate::resources::label_selector;
use crate::spec::Effective;

/// The node label that stands for one machine.
pub const HOSTNAME_TOPOLOGY: &str = "kubernetes.io/hostname";
pub const ZONE_TOPOLOGY: &str = "topology.kubernetes.io/zone";
/// The architectures of the operator's image, as in the node label `kubernetes.io/arch`.
const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];

/// The cluster's pods that the members' rules do not count. They share most labels with the members.
const OTHER_COMPONENTS: [&str; 6] = [
    labels::COMPONENT_UNSCHEDULED,
    labels::COMPONENT_BACKUP,
    labels::COMPONENT_READER,
    labels::COMPONENT_TRIAL,
    labels::COMPONENT_DRILL,
    labels::COMPONENT_NODE_PROBE,
];

/// Nodes from which one new member is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLimits {
    pub excluded_nodes: Vec<String>,
    pub excluded_zones: Vec<String>,
    /// It prefers other nodes than these.
    pub avoided_nodes: Vec<String>,
    /// The member that it replaces is down. With `antiAffinity`, it then waits until that member's pod has left its node.
    pub is_leaving_down: bool,
}

/// What distinguishes the placement of one member from that of the others.
#[derive(Default)]
pub struct Placement {
    pub number: u32,
    /// The member that it replaces.
    pub leaving: Option<u32>,
    pub limits: NodeLimits,
}

impl Placement {
    /// The user's affinity, and a rule for members on different nodes. With `antiAffinity` that rule is required,
    /// otherwise preferred. It counts only members, while the 2017 operator's rule also counted helper pods.
    pub fn affinity(&self, cluster: &Effective) -> Affinity {
        let mut affinity = cluster.pod.affinity.clone().unwrap_or_default();
        affinity.node_affinity = Some(on_supported_nodes(affinity.node_affinity));
        let anti = affinity.pod_anti_affinity.get_or_insert_default();
        for selector in selectors(anti) {
            count_only_members(cluster, selector);
            self.ignore_leaving(cluster, selector);
            // The scheduler also applies the rules of running pods to a new one.
            exclude(selector, labels::SUCCESSOR_OF, cluster.name.member(self.number));
        }
        // This rule counts the member's own successor, because `antiAffinity` promises that no two share a node.
        let mut members = label_selector(cluster);
        // When a pod is deleted, the scheduler of Kubernetes 1.32 retries only pods whose own rules count it.
        if !(cluster.pod.anti_affinity && self.limits.is_leaving_down) {
            self.ignore_leaving(cluster, &mut members);
        }
        let apart = PodAffinityTerm {
            label_selector: Some(members),
            topology_key: HOSTNAME_TOPOLOGY.into(),
            ..PodAffinityTerm::default()
        };
        if cluster.pod.anti_affinity {
            anti.required_during_scheduling_ignored_during_execution
                .get_or_insert_default()
                .push(apart);
        } else {
            let preferred = WeightedPodAffinityTerm { weight: 100, pod_affinity_term: apart };
            anti.preferred_during_scheduling_ignored_during_execution
                .get_or_insert_default()
                .push(preferred);
        }
        on_other_nodes(affinity, &self.limits)
    }

    /// The user's spread constraints. One without a selector would count no pods, so it gets the selector of the
    /// members.
    pub fn spread_constraints(&self, cluster: &Effective) -> Vec<TopologySpreadConstraint> {
        let mut constraints = cluster.pod.topology_spread_constraints.clone();
        for constraint in &mut constraints {
            let selector = constraint.label_selector.get_or_insert_with(|| label_selector(cluster));
            count_only_members(cluster, selector);
            self.ignore_leaving(cluster, selector);
        }
        constraints
    }

    fn ignore_leaving(&self, cluster: &Effective, selector: &mut LabelSelector) {
        if let Some(leaving) = self.leaving {
            exclude(selector, labels::NODE, cluster.name.member(leaving));
        }
    }
}

/// The scheduler also applies the rules of `running` pods, which cannot change. If the spec requires no anti-affinity
/// any more, the new pod therefore lacks the members' label until it has a node.
pub fn past_dropped_rules<'a>(mut pod: Pod, mut running: impl Iterator<Item = &'a Pod>) -> Pod {
    let is_strict = |pod: &Pod| required_rules(pod).is_some_and(|rules| !rules.is_empty());
    let is_member = pod.labels().get(labels::COMPONENT) == Some(&labels::COMPONENT_MEMBER.into());
    if is_member && !is_strict(&pod) && running.any(is_strict) {
        pod.labels_mut().insert(labels::COMPONENT.into(), labels::COMPONENT_UNSCHEDULED.into());
        // Such pods still prefer to avoid each other.
        let anti =
            pod.spec.as_mut().and_then(|it| it.affinity.as_mut()?.pod_anti_affinity.as_mut());
        if let Some(own) = anti.and_then(|it| selectors(it).last()?.match_labels.as_mut()) {
            own.remove(labels::COMPONENT);
        }
    }
    pod
}

pub fn required_rules(pod: &Pod) -> Option<&[PodAffinityTerm]> {
    let rules = pod.spec.as_ref()?.affinity.as_ref()?.pod_anti_affinity.as_ref()?;
    rules.required_during_scheduling_ignored_during_execution.as_deref()
}

/// Whether the user's rules keep the members in different zones, or prefer that.
pub fn spreads_over_zones(cluster: &Effective) -> bool {
    let is_of_members = |selector: &LabelSelector| selects_members(cluster, selector);
    let by_constraint = cluster.pod.topology_spread_constraints.iter().any(|it| {
        it.topology_key == ZONE_TOPOLOGY && it.label_selector.as_ref().is_none_or(is_of_members)
    });
    let rules = cluster.pod.affinity.iter().filter_map(|it| it.pod_anti_affinity.as_ref());
    let mut terms = rules.flat_map(|rules| {
        let required = rules.required_during_scheduling_ignored_during_execution.iter().flatten();
        let preferred = rules.preferred_during_scheduling_ignored_during_execution.iter().flatten();
        required.chain(preferred.map(|weighted| &weighted.pod_affinity_term))
    });
    by_constraint
        || terms.any(|it| {
            it.topology_key == ZONE_TOPOLOGY
                && it.label_selector.as_ref().is_some_and(is_of_members)
        })
}

fn selects_members(cluster: &Effective, selector: &LabelSelector) -> bool {
    let mut of_member = cluster.pod.labels.clone();
    of_member.extend(labels::of_member(&cluster.name.name, &cluster.uid, &cluster.name.member(0)));
    Selector::try_from(selector.clone()).is_ok_and(|selector| selector.matches(&of_member))
}

/// Keeps a rule that is about the members from also counting the sidecar and other pods of the cluster, which would
/// then need nodes of their own.
fn count_only_members(cluster: &Effective, selector: &mut LabelSelector) {
    let names_component =
        selector.match_labels.as_ref().is_some_and(|it| it.contains_key(labels::COMPONENT));
    if selects_members(cluster, selector) && !names_component {
        selector.match_expressions.get_or_insert_default().push(LabelSelectorRequirement {
            key: labels::COMPONENT.into(),
            operator: "NotIn".into(),
            values: Some(OTHER_COMPONENTS.map(str::to_owned).into()),
        });
    }
}

/// The selectors of all rules. A rule without one selects no pod.
fn selectors(rules: &mut PodAntiAffinity) -> impl Iterator<Item = &mut LabelSelector> {
    let required = rules.required_during_scheduling_ignored_during_execution.iter_mut().flatten();
    let preferred = rules.preferred_during_scheduling_ignored_during_execution.iter_mut().flatten();
    let terms = required.chain(preferred.map(|weighted| &mut weighted.pod_affinity_term));
    terms.filter_map(|term| term.label_selector.as_mut())
}

fn exclude(selector: &mut LabelSelector, label: &str, value: String) {
    selector.match_expressions.get_or_insert_default().push(LabelSelectorRequirement {
        key: label.into(),
        operator: "NotIn".into(),
        values: Some(vec![value]),
    });
}

/// Adds the rule that the node has an architecture of the operator's image.
pub fn on_supported_nodes(affinity: Option<NodeAffinity>) -> NodeAffinity {
    let mut affinity = affinity.unwrap_or_default();
    for term in required(&mut affinity) {
        term.match_expressions.get_or_insert_default().push(NodeSelectorRequirement {
            key: "kubernetes.io/arch".into(),
            operator: "In".into(),
            values: Some(ARCHITECTURES.map(str::to_owned).into()),
        });
    }
    affinity
}

/// Adds the rules for these limits.
fn on_other_nodes(mut affinity: Affinity, limits: &NodeLimits) -> Affinity {
    let not_in = |key: &str, values: Vec<String>| NodeSelectorRequirement {
        key: key.into(),
        operator: "NotIn".into(),
        values: Some(values),
    };
    // A requirement on a field can have only one value.
    let except = |node: &String| not_in("metadata.name", vec![node.clone()]);
    let nodes = affinity.node_affinity.get_or_insert_default();
    for term in required(nodes) {
        for node in &limits.excluded_nodes {
            term.match_fields.get_or_insert_default().push(except(node));
        }
        if !limits.excluded_zones.is_empty() {
            let zones = not_in(ZONE_TOPOLOGY, limits.excluded_zones.clone());
            term.match_expressions.get_or_insert_default().push(zones);
        }
    }
    if !limits.avoided_nodes.is_empty() {
        let match_fields = Some(limits.avoided_nodes.iter().map(except).collect());
        let preference = NodeSelectorTerm { match_fields, match_expressions: None };
        let preferred = &mut nodes.preferred_during_scheduling_ignored_during_execution;
        preferred.get_or_insert_default().push(PreferredSchedulingTerm { weight: 100, preference });
    }
    affinity
}

/// The required terms. One of them is enough for a node, so a rule that always applies must be added to each.
fn required(affinity: &mut NodeAffinity) -> &mut [NodeSelectorTerm] {
    let required = &mut affinity.required_during_scheduling_ignored_during_execution;
    let terms = &mut required.get_or_insert_default().node_selector_terms;
    if terms.is_empty() {
        terms.push(NodeSelectorTerm::default());
    }
    terms
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resources::member_start::MemberStart;
    use crate::resources::pod::member_pod;
    use crate::spec::validate;

    fn successor() -> Placement {
        Placement { number: 5, leaving: Some(3), limits: NodeLimits::default() }
    }

    fn of(pod: &serde_json::Value) -> Effective {
        let cluster = json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 3, "pod": pod},
        });
        validate(&serde_json::from_value(cluster).unwrap())
    }

    /// Topology keys of the required and of the preferred anti-affinity.
    fn apart(mut pod: serde_json::Value, anti_affinity: bool) -> [Vec<String>; 2] {
        pod["antiAffinity"] = json!(anti_affinity);
        let anti = Placement::default().affinity(&of(&pod)).pod_anti_affinity.unwrap();
        let required = anti.required_during_scheduling_ignored_during_execution;
        let preferred = anti.preferred_during_scheduling_ignored_during_execution;
        let preferred = preferred.into_iter().flatten().map(|term| term.pod_affinity_term);
        let key = |term: PodAffinityTerm| term.topology_key;
        [required.into_iter().flatten().map(key).collect(), preferred.map(key).collect()]
    }

    #[test]
    fn anti_affinity_is_required_or_preferred_and_keeps_the_users_rules() {
        let host = || HOSTNAME_TOPOLOGY.to_owned();
        assert_eq!(apart(json!({}), true), [vec![host()], vec![]]);
        assert_eq!(apart(json!({}), false), [vec![], vec![host()]]);
        let racks = json!({"affinity": {"podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]
        }}});
        assert_eq!(apart(racks.clone(), true), [vec!["rack".into(), host()], vec![]]);
        assert_eq!(apart(racks, false), [vec!["rack".into()], vec![host()]]);
    }

    #[test]
    fn rules_that_the_spec_has_dropped_do_not_count_a_new_pod() {
        let pod = |spec: &serde_json::Value| member_pod(&of(spec), 1, &MemberStart::Seed, "guard");
        let counts = |running: &Pod, new: &Pod| {
            let affinity = running.spec.clone().unwrap().affinity.unwrap();
            selectors(&mut affinity.pod_anti_affinity.unwrap())
                .any(|it| Selector::try_from(it.clone()).unwrap().matches(new.labels()))
        };
        let term = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"etcd_cluster": "orders"}}});
        let rules = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        let (strict, loose) = (pod(&json!({"antiAffinity": true})), pod(&json!({})));
        for old in
            [&strict, &pod(&json!({"antiAffinity": true, "affinity": {"podAntiAffinity": rules}}))]
        {
            let new = past_dropped_rules(loose.clone(), [old].into_iter());
            assert!(counts(old, &loose) && !counts(old, &new));
            assert!(counts(&new, &new) && counts(&new, old), "it prefers a node of its own");
            assert_eq!(past_dropped_rules(strict.clone(), [old].into_iter()), strict);
        }
        assert_eq!(past_dropped_rules(loose.clone(), [&loose].into_iter()), loose);
    }

    /// Otherwise, with a member on each of three nodes, the new member could run beside either of the other two.
    #[test]
    fn a_new_member_may_run_beside_the_member_that_it_replaces() {
        let anti = successor().affinity(&of(&json!({}))).pod_anti_affinity.unwrap();
        let preferred = anti.preferred_during_scheduling_ignored_during_execution.unwrap();
        let selector = preferred[0].pod_affinity_term.label_selector.clone().unwrap();
        assert!(selector.match_labels.is_some_and(|labels| !labels.is_empty()));
        let one = &selector.match_expressions.unwrap()[0];
        assert_eq!((one.key.as_str(), one.operator.as_str()), (labels::NODE, "NotIn"));
        assert_eq!(one.values.as_deref(), Some(&["orders-0003".to_owned()][..]));
    }

    #[test]
    fn pods_run_only_on_architectures_of_the_image_and_nodes_of_the_users_choice() {
        let users = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [
            {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]},
            {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]},
        ]}}});
        let terms = |pod: serde_json::Value| {
            let nodes = Placement::default().affinity(&of(&pod)).node_affinity.unwrap();
            let terms = nodes.required_during_scheduling_ignored_during_execution.unwrap();
            serde_json::to_value(terms.node_selector_terms).unwrap()
        };
        let arch =
            json!({"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64", "arm64"]});
        assert_eq!(terms(json!({})), json!([{"matchExpressions": [arch]}]));
        let both = terms(json!({"affinity": users}));
        assert_eq!(both[0]["matchExpressions"][0]["key"], "disk");
        assert_eq!(both[0]["matchExpressions"][1], arch);
        assert_eq!(both[1]["matchFields"][0]["key"], "metadata.name");
        assert_eq!(both[1]["matchExpressions"], json!([arch]));
    }

    #[test]
    fn the_users_rules_separate_all_members_except_one_and_its_successor() {
        let term = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"etcd_cluster": "orders"}}});
        let cluster = of(&json!({
            "affinity": {"podAntiAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": [term],
                "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term}],
            }},
            "topologySpreadConstraints": [{"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}],
        }));
        let pods = [(3, None), (4, None), (5, Some(3))].map(|(number, leaving)| {
            let start = MemberStart::Joiner {
                initial: vec![],
                ask: vec![],
                old: vec![],
                leaving,
                off: NodeLimits::default(),
            };
            member_pod(&cluster, number, &start, "init:1")
        });
        let selected = |selector: &LabelSelector| {
            let selector = Selector::try_from(selector.clone()).unwrap();
            pods.each_ref().map(|pod| selector.matches(pod.labels()))
        };
        let expected = [[true, true, false], [true, true, true], [false, true, true]];
        for (pod, expected) in pods.iter().zip(expected) {
            let mut rules = pod.spec.clone().unwrap().affinity.unwrap().pod_anti_affinity.unwrap();
            let users: Vec<_> = selectors(&mut rules).take(2).map(|it| selected(it)).collect();
            assert_eq!(users, [expected; 2], "{}", pod.name_any());
        }
        let spread = successor().spread_constraints(&cluster).remove(0);
        assert_eq!(selected(&spread.label_selector.unwrap()), [false, true, true]);
    }

    #[test]
    fn the_users_rules_about_members_count_no_other_pod_of_the_cluster() {
        let others = [
            labels::of_sidecar("orders", "u-1"),
            labels::of_reader("orders", "u-1"),
            labels::of_trial("orders", "u-1", "orders-0001"),
            labels::of_drill("orders", "u-1"),
            labels::of_node_probe("orders", "u-1"),
        ];
        let member = labels::of_member("orders", "u-1", "orders-0001");
        for (wanted, is_about_members) in [
            (json!({labels::NAME: "etcd", labels::INSTANCE: "orders"}), true),
            (json!({labels::CLUSTER: "orders"}), true),
            (json!({labels::APP: labels::APP_BACKUP}), false),
        ] {
            let term =
                json!({"topologyKey": ZONE_TOPOLOGY, "labelSelector": {"matchLabels": wanted}});
            let mut constraint = term.clone();
            constraint["maxSkew"] = json!(1);
            constraint["whenUnsatisfiable"] = json!("DoNotSchedule");
            let anti = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
            let by_rule = of(&json!({"affinity": {"podAntiAffinity": anti}}));
            let by_constraint = of(&json!({"topologySpreadConstraints": [constraint]}));
            let mut rules = Placement::default().affinity(&by_rule).pod_anti_affinity.unwrap();
            let of_rule = selectors(&mut rules).next().cloned();
            let of_constraint =
                Placement::default().spread_constraints(&by_constraint).remove(0).label_selector;
            for (cluster, selector) in [(by_rule, of_rule), (by_constraint, of_constraint)] {
                let selector = Selector::try_from(selector.unwrap()).unwrap();
                assert_eq!(selector.matches(&member), is_about_members, "{wanted}");
                assert_eq!(
                    others.iter().any(|it| selector.matches(it)),
                    !is_about_members,
                    "{wanted}"
                );
                assert_eq!(spreads_over_zones(&cluster), is_about_members, "{wanted}");
            }
        }
        assert!(!spreads_over_zones(&of(&json!({"antiAffinity": true}))));
    }

    #[test]
    fn a_new_member_is_kept_from_excluded_nodes_and_zones_and_prefers_others_to_avoided_ones() {
        let [excluded_nodes, excluded_zones, avoided_nodes] =
            ["n1", "a", "n2"].map(|name| vec![name.to_owned()]);
        let limits =
            NodeLimits { excluded_nodes, excluded_zones, avoided_nodes, is_leaving_down: false };
        let affinity = Placement { limits, ..successor() }.affinity(&of(&json!({})));
        let nodes = serde_json::to_value(affinity.node_affinity).unwrap();
        let not_in = |key, value| json!({"key": key, "operator": "NotIn", "values": [value]});
        let term = &nodes["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"][0];
        assert_eq!(term["matchFields"], json!([not_in("metadata.name", "n1")]));
        assert_eq!(term["matchExpressions"][1], not_in(ZONE_TOPOLOGY, "a"));
        let preferred = &nodes["preferredDuringSchedulingIgnoredDuringExecution"][0]["preference"];
        assert_eq!(preferred["matchFields"], json!([not_in("metadata.name", "n2")]));
    }
}
