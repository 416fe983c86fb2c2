//! Checks that the operator has exactly the rights that it uses: each right in `deploy` belongs to a line of code.
//!
//! The tests find an unused right, a line of code that no longer exists, and a right that only one of the two roles
//! has. The scenarios find a missing right.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

const CLUSTER_ROLE: &str = include_str!("../../../deploy/operator/cluster-role.yaml");
const ROLE: &str = include_str!("../../../deploy/namespaced/role.yaml");
/// In the operator's own namespace.
const LEASE_ROLE: &str = include_str!("../../../deploy/base/lease-role.yaml");
const AUTHORITY_ROLE: &str = include_str!("../../../deploy/base/authority-role.yaml");

/// Watches and the lists that they begin with.
const WATCHES: &str = "src/k8s/watches.rs";

/// A verb on a resource, and the file and the code that use it.
type Use = (&'static str, &'static [&'static str], &'static str, &'static str);

const USES: &[Use] = &[
    ("clusters", &["list", "watch"], WATCHES, "watch(scoped(client, namespace), all"),
    ("clusters", &["get"], "src/observe/mod.rs", "reading the cluster"),
    ("clusters", &["patch"], "src/apply/sidecar/mod.rs", "finalizer::add"),
    ("clusters/status", &["update"], "src/k8s/cluster_status.rs", "replace_status"),
    ("pods", &["list", "watch"], WATCHES, "(pods, on_pods) = cached"),
    ("pods", &["get"], "src/apply/step/pods.rs", "self.pods().get("),
    ("pods", &["create"], "src/apply/create_pod.rs", "pods.create("),
    ("pods", &["patch"], "src/apply/step/pods.rs", "marking a pod"),
    ("pods", &["delete"], "src/apply/step/pods.rs", "deleting a pod"),
    ("services", &["list", "watch"], WATCHES, "(services, on_services) = cached"),
    ("services", &["get", "create", "patch"], "src/apply/objects.rs", "&caches.services"),
    ("services", &["delete"], "src/apply/sidecar/mod.rs", "remove::<Service>"),
    ("backups", &["list", "watch"], WATCHES, "(backups, on_backups) = cached"),
    ("backups", &["get"], "src/controllers/backup/mod.rs", "reading the backup"),
    ("backups", &["create"], "src/apply/backup_objects/mod.rs", "recording a backup"),
    ("backups", &["patch"], "src/controllers/backup/mod.rs", "finalizer::add"),
    ("backups", &["delete"], "src/apply/backup_objects/mod.rs", "deleting a record"),
    ("backups/status", &["update"], "src/apply/backup_objects/mod.rs", "replace_status"),
    ("etcdrestores", &["list", "watch"], WATCHES, "(restores, on_restores) = watch"),
    ("etcdrestores", &["get"], "src/observe/backups/in_place.rs", "reading an EtcdRestore"),
    ("etcdrestores/status", &["update"], "src/controllers/etcd_restore/mod.rs", "replace_status"),
    ("deployments", &["list", "watch"], WATCHES, "(deployments, on_deployments) = cached"),
    (
        "deployments",
        &["get", "create", "patch"],
        "src/apply/sidecar/mod.rs",
        "cluster, deployment)",
    ),
    ("deployments", &["delete"], "src/apply/sidecar/mod.rs", "remove::<Deployment>"),
    ("configmaps", &["list", "watch"], WATCHES, "(config_maps, on_config_maps) = cached"),
    ("configmaps", &["get", "create", "patch"], "src/apply/sidecar/mod.rs", "cluster, map)"),
    ("configmaps", &["delete"], "src/apply/sidecar/mod.rs", "remove::<ConfigMap>"),
    ("persistentvolumeclaims", &["list", "watch"], WATCHES, "(claims, on_claims) = cached"),
    ("persistentvolumeclaims", &["get"], "src/apply/backup_volume.rs", "self.claims.get("),
    ("persistentvolumeclaims", &["create"], "src/apply/backup_volume.rs", "self.claims.create("),
    ("persistentvolumeclaims", &["delete"], "src/apply/backup_volume.rs", "self.claims.delete("),
    (
        "persistentvolumeclaims",
        &["get", "list"],
        "src/observe/pods/volumes.rs",
        "listing the claims",
    ),
    (
        "persistentvolumeclaims",
        &["create", "delete"],
        "src/apply/step/volumes.rs",
        "self.claims().create(",
    ),
    ("persistentvolumeclaims", &["patch"], "src/apply/volume_sizes.rs", "resizing a claim"),
    ("persistentvolumes", &["get"], "src/observe/pods/volumes.rs", "reading a volume"),
    ("secrets", &["get"], "src/certificates/secrets.rs", "reading a Secret"),
    ("secrets", &["create", "patch"], "src/certificates/secrets.rs", "self.objects().apply("),
    ("secrets", &["delete"], "src/certificates/secrets.rs", "remove::<Secret>"),
    ("poddisruptionbudgets", &["list", "watch"], WATCHES, "(budgets, on_budgets) = cached"),
    (
        "poddisruptionbudgets",
        &["get", "create", "patch"],
        "src/apply/objects.rs",
        "&caches.budgets",
    ),
    ("endpointslices", &["list", "watch"], WATCHES, "(slices, on_slices) = cached"),
    ("nodes", &["list", "watch"], WATCHES, "watch(Api::all(client.clone()), all, prune_node)"),
    ("nodes", &["get"], "src/observe/nodes.rs", "reading a node"),
    ("leases", &["get"], "src/controllers/other_operator.rs", "reading a Lease"),
    ("leases", &["get"], "src/observe/members/missing_pods.rs", "reading a node's Lease"),
    ("events", &["create", "patch"], "src/k8s/events.rs", "recorder.publish"),
];

const LEASE_USES: &[Use] = &[
    (
        "leases",
        &["get", "create", "patch"],
        "src/process/leader_election.rs",
        "self.leases.patch(NAME",
    ),
    ("namespaces", &["get"], "src/process/own_namespace.rs", "namespaces.get(namespace)"),
    (
        "leases",
        &["list", "watch"],
        "src/process/leader_election.rs",
        "watch_object(leases.clone(), NAME)",
    ),
];

const AUTHORITY_USES: &[Use] = &[
    ("secrets", &["get"], "src/certificates/secrets.rs", "reading a Secret"),
    ("secrets", &["create"], "src/certificates/secrets.rs", "secrets.create("),
    ("secrets", &["update"], "src/certificates/secrets.rs", "secrets.replace("),
    ("configmaps", &["get"], "src/certificates/sidecar_secrets.rs", "maps.get(&bucket.config"),
];

type Rights = BTreeMap<String, BTreeSet<String>>;

/// The rights of the first role in a manifest, by resource.
fn granted(manifest: &str) -> Rights {
    let documents: Vec<Value> = serde_saphyr::from_multiple(manifest).unwrap();
    let texts = |value: &Value| -> Vec<String> { serde_json::from_value(value.clone()).unwrap() };
    let mut rights = Rights::new();
    for rule in documents[0]["rules"].as_array().unwrap() {
        for resource in texts(&rule["resources"]) {
            rights.entry(resource).or_default().extend(texts(&rule["verbs"]));
        }
    }
    rights
}

fn used(uses: &[Use]) -> Rights {
    let mut rights = Rights::new();
    for (resource, verbs, ..) in uses {
        let verbs = verbs.iter().map(|verb| (*verb).to_owned());
        rights.entry((*resource).to_owned()).or_default().extend(verbs);
    }
    rights
}

#[test]
fn every_right_is_used_and_none_is_missing() {
    assert_eq!(granted(CLUSTER_ROLE), used(USES));
    assert_eq!(granted(LEASE_ROLE), used(LEASE_USES));
    assert_eq!(granted(AUTHORITY_ROLE), used(AUTHORITY_USES));
}

#[test]
fn in_one_namespace_the_rights_are_the_same_but_for_nodes_and_others_leases() {
    let mut used = used(USES);
    used.remove("nodes");
    used.remove("persistentvolumes");
    used.remove("leases");
    assert_eq!(granted(ROLE), used);
}

/// This reads source text, since only a run of all scenarios calls the API server with every right.
#[test]
fn the_code_that_uses_a_right_is_there() {
    for (resource, verbs, file, code) in [USES, LEASE_USES, AUTHORITY_USES].concat() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.contains(code), "{verbs:?} on {resource}: {file} has no `{code}` any more");
    }
}

/// The right to list Secrets includes the right to read them all.
#[test]
fn secrets_are_never_listed() {
    for manifest in [CLUSTER_ROLE, ROLE] {
        let secrets = &granted(manifest)["secrets"];
        assert!(!secrets.contains("list") && !secrets.contains("watch"), "{secrets:?}");
    }
}
