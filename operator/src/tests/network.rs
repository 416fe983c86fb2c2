//! Checks that the network policies allow exactly the connections that pods need.

use serde_json::{Value, json};

const CLUSTERS: &str = include_str!("../../../deploy/network-policies/clusters.yaml");
const OPERATOR: &str = include_str!("../../../deploy/network-policies/operator.yaml");
const DEPLOYMENT: &str = include_str!("../../../deploy/base/deployment.yaml");
const DOCS: &str = include_str!("../../../docs/network.md");

/// Pods that the operator creates.
const MEMBER: &str =
    include_str!("../resources/snapshots/etcd_operator__resources__tests__joiner_pod.snap");
const RESTORED: &str =
    include_str!("../resources/snapshots/etcd_operator__resources__tests__restored_pod.snap");
const SIDECAR: &str = include_str!(
    "../resources/sidecar/snapshots/etcd_operator__resources__sidecar__tests__deployment_in_s3.snap"
);
const READER: &str = include_str!(
    "../resources/sidecar/snapshots/etcd_operator__resources__sidecar__tests__a_restore_server_of_another_cluster_s_volume-3.snap"
);

/// A pod. Without a namespace it is a host outside of Kubernetes with any port.
struct Host {
    namespace: &'static str,
    labels: Value,
    ports: Vec<u64>,
    /// Its address as a CIDR, if that is fixed.
    cidr: Option<&'static str>,
}

impl Host {
    /// Reads the manifest of a pod, or of an object with a pod template.
    fn new(namespace: &'static str, manifest: &str) -> Self {
        let manifest = manifest.rsplit("\n---\n").next().unwrap();
        let object: Value = serde_saphyr::from_str(manifest).unwrap();
        let pod = object["spec"].get("template").unwrap_or(&object);
        let containers = pod["spec"]["containers"].as_array().unwrap();
        let ports = containers.iter().flat_map(|it| it["ports"].as_array().unwrap());
        let ports: Vec<u64> = ports.map(|port| port["containerPort"].as_u64().unwrap()).collect();
        assert!(!ports.is_empty());
        Self { namespace, labels: pod["metadata"]["labels"].clone(), ports, cidr: None }
    }

    fn other(namespace: &'static str) -> Self {
        Self { namespace, labels: json!({"app": "other"}), ports: Vec::new(), cidr: None }
    }
}

fn policies() -> Vec<(&'static str, Value)> {
    let clusters: Vec<Value> = serde_saphyr::from_multiple(CLUSTERS).unwrap();
    let operator: Vec<Value> = serde_saphyr::from_multiple(OPERATOR).unwrap();
    let clusters = clusters.into_iter().map(|policy| ("shop", policy));
    clusters.chain(operator.into_iter().map(|policy| ("etcd-operator", policy))).collect()
}

/// Whether a label selector selects these labels.
fn selects(selector: &Value, labels: &Value) -> bool {
    let all = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let equal = selector["matchLabels"].as_object().into_iter().flatten();
    let mut expressions = all(&selector["matchExpressions"]).into_iter();
    equal.into_iter().all(|(key, value)| labels[key] == *value)
        && expressions.all(|it| {
            let label = &labels[it["key"].as_str().unwrap()];
            match it["operator"].as_str().unwrap() {
                "Exists" => !label.is_null(),
                "In" => all(&it["values"]).contains(label),
                other => panic!("{other}"),
            }
        })
}

/// Whether the policies of one side allow the connection.
fn passes(side: &Host, direction: &str, peers: &str, other: &Host, port: u64) -> bool {
    let mut selecting = policies();
    selecting.retain(|(namespace, policy)| {
        *namespace == side.namespace && selects(&policy["spec"]["podSelector"], &side.labels)
    });
    let is_peer = |peer: &Value| {
        if let Some(block) = peer.get("ipBlock") {
            return block["cidr"].as_str() == other.cidr;
        }
        let is_near = match peer.get("namespaceSelector") {
            Some(selector) => {
                selects(selector, &json!({"kubernetes.io/metadata.name": other.namespace}))
            }
            None => other.namespace == side.namespace,
        };
        is_near && peer.get("podSelector").is_none_or(|selector| selects(selector, &other.labels))
    };
    let allows = |rule: &Value| {
        let is_port = rule["ports"].as_array().unwrap().iter().any(|it| it["port"] == port);
        is_port && rule[peers].as_array().is_none_or(|all| all.iter().any(is_peer))
    };
    let rules = |policy: &Value| policy["spec"][direction].as_array().unwrap().iter().any(allows);
    selecting.is_empty() || selecting.iter().any(|(_, policy)| rules(policy))
}

#[test]
fn network_policies_allow_exactly_the_needed_connections() {
    let member = || Host::new("shop", MEMBER);
    let restored = || Host::new("shop", RESTORED);
    let sidecar = || Host::new("shop", SIDECAR);
    let reader = || Host::new("shop", READER);
    let operator = || Host::new("etcd-operator", DEPLOYMENT);
    let labels = json!(api::names::labels::of_drill("kv", "uid"));
    let drill = || Host { labels: labels.clone(), ..Host::other("shop") };
    let client = || Host::other("shop");
    let outsider = || Host::other("elsewhere");
    for (from, to, port, expected) in [
        (client(), member(), 2379, true),
        (client(), member(), 2380, false),
        (client(), sidecar(), 19999, false),
        (outsider(), member(), 2379, false),
        (outsider(), member(), 2380, false),
        (outsider(), member(), 2381, true),
        (outsider(), sidecar(), 8080, true),
        (outsider(), reader(), 19999, false),
        (outsider(), operator(), 8080, true),
        (member(), member(), 2379, true),
        (member(), member(), 2380, true),
        (restored(), member(), 2380, true),
        (restored(), sidecar(), 19999, true),
        (restored(), reader(), 19999, true),
        (operator(), member(), 2379, true),
        (operator(), restored(), 2379, true),
        (operator(), sidecar(), 19999, true),
        (operator(), reader(), 19999, true),
        (drill(), sidecar(), 19999, true),
        (drill(), member(), 2379, false),
        (sidecar(), member(), 2379, true),
        (sidecar(), member(), 2380, false),
    ] {
        let names = format!("{} to {} at {port}", from.labels, to.labels);
        assert!(to.ports.contains(&port), "{names}: no program uses this port");
        let is_allowed =
            passes(&from, "egress", "to", &to, port) && passes(&to, "ingress", "from", &from, port);
        assert_eq!(is_allowed, expected, "{names}");
        assert!(DOCS.contains(&format!("| {port}")), "the manual has no row for {port}");
    }
    // The store, the API server with the port behind its Service, and DNS.
    let outside = Host::other("");
    for (from, port) in
        [(sidecar(), 443), (reader(), 443), (operator(), 443), (operator(), 6443), (member(), 53)]
    {
        assert!(passes(&from, "egress", "to", &outside, port), "{} at {port}", from.labels);
    }
}

/// A policy sees the address and port behind a Service, which differ between platforms.
#[test]
fn network_policies_allow_dns_and_pod_identities_on_each_platform() {
    let labels = json!(api::names::labels::of_drill("kv", "uid"));
    let at = |cidr| Host { cidr: Some(cidr), ..Host::other("") };
    for (from, uses_store) in [
        (Host::new("shop", MEMBER), false),
        (Host::new("shop", SIDECAR), true),
        (Host::new("shop", READER), true),
        (Host::new("etcd-operator", DEPLOYMENT), false),
        (Host { labels, ..Host::other("shop") }, false),
    ] {
        for (to, port, expected) in [
            (Host::other("kube-system"), 53, true),
            (Host::other("openshift-dns"), 5353, true),
            (Host::other("elsewhere"), 5353, false),
            (at("169.254.170.23/32"), 80, uses_store),
            (at("169.254.169.252/32"), 988, uses_store),
            (at("169.254.169.254/32"), 80, false),
        ] {
            let is_allowed = passes(&from, "egress", "to", &to, port);
            assert_eq!(is_allowed, expected, "{} at {port}", from.labels);
        }
    }
}
