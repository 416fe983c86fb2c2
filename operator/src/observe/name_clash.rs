//! Two clusters in one namespace that need an object of the same name: clients of `kv` connect to
//! the Service `kv-client`, by which a cluster `kv-client` finds its own members.
//!
//! Admission refuses such names (`NAME_APART` in `crates/api`), but older clusters may have them.
//! Of two clusters that have not served yet, the operator starts the one that was created first. It
//! creates no object for the other one, so clients of the first never reach the second.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::condition::{self, reason};
use api::objects::{self, Kind};
use api::v1beta1::Cluster;
use k8s_openapi::api::core::v1::Service;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Resource, ResourceExt};

use crate::k8s::watches::{Caches, GuardedCluster};
use crate::spec::SpecProblem;

/// Why this cluster is not started, or why its clients cannot reach it, if the reason is another
/// cluster's name.
pub fn problem(caches: &Caches, cluster: &Cluster) -> Option<SpecProblem> {
    let blocks = !has_served(cluster);
    let message = if blocks {
        name_conflict(&caches.clusters, cluster)
    } else {
        client_service_taken(&caches.services, cluster)
    };
    let (condition, reason) = (condition::DEGRADED, reason::NAME_CLASH);
    message.map(|message| SpecProblem { condition, reason, message, blocks })
}

/// Whether this cluster is not started, since another one needs its names.
pub fn is_held(caches: &Caches, cluster: &Cluster) -> bool {
    !has_served(cluster) && name_conflict(&caches.clusters, cluster).is_some()
}

fn has_served(cluster: &Cluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.served)
}

fn client_service_taken(services: &Store<Service>, cluster: &Cluster) -> Option<String> {
    let name = objects::client_service(&cluster.name_any());
    let service = services.get(&ObjectRef::new(&name).within(&cluster.namespace()?))?;
    let owners = service.owner_references();
    let other =
        owners.iter().find(|it| it.kind == Cluster::kind(&()) && it.name != cluster.name_any())?;
    let other = &other.name;
    Some(format!(
        "clients cannot reach this cluster by Service {name}, which belongs to the Cluster {other}: \
         create a cluster with another name from a backup of this one (spec.restore)"
    ))
}

/// A message if a cluster with precedence needs one of this cluster's names.
fn name_conflict(clusters: &Store<GuardedCluster>, cluster: &Cluster) -> Option<String> {
    let ours = needed(cluster);
    let is_neighbour = |other: &GuardedCluster| {
        other.meta().namespace == cluster.metadata.namespace
            && other.name_any() != cluster.name_any()
    };
    let others = clusters.state_filter(is_neighbour);
    let first = others.iter().filter_map(|other| other.0.as_ref().ok());
    first.filter(|other| rank(other) > rank(cluster)).find_map(|other| {
        let (kind, name) = needed(other).intersection(&ours).next().cloned()?;
        let kind = match kind {
            Kind::Service => "Service",
            Kind::Secret => "Secret",
        };
        let (own, other) = (cluster.name_any(), other.name_any());
        Some(format!(
            "the cluster is not started, for it needs {kind} {name}, and so does the Cluster {other}, which was there \
             first: create {own} under another name"
        ))
    })
}

/// The cluster with the higher rank has precedence.
fn rank(cluster: &Cluster) -> impl Ord + use<> {
    let made = cluster.metadata.creation_timestamp.as_ref().map(|time| time.0);
    (has_served(cluster), Reverse((made, cluster.uid())))
}

fn needed(cluster: &Cluster) -> BTreeSet<(Kind, String)> {
    let spec = &cluster.spec;
    let makes_certificates = spec.tls.as_ref().is_some_and(|tls| tls.auto.is_some());
    objects::needed(&cluster.name_any(), makes_certificates, spec.backup.is_some())
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher};
    use serde_json::{Value, json};

    use super::*;

    /// A cluster that was created in this minute.
    fn cluster(name: &str, minute: u32, served: bool, spec: &Value) -> Value {
        let made = format!("2026-11-24T03:{minute:02}:00Z");
        json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": name, "namespace": "shop", "uid": format!("u-{name}"),
                         "creationTimestamp": made},
            "spec": spec, "status": {"served": served},
        })
    }

    /// The clusters that are not started.
    fn held(all: &[Value]) -> Vec<String> {
        let (clusters, mut writer) = reflector::store::<GuardedCluster>();
        for one in all {
            let one = serde_json::from_value(one.clone()).unwrap();
            writer.apply_watcher_event(&watcher::Event::Apply(one));
        }
        let all = all.iter().map(|one| serde_json::from_value::<Cluster>(one.clone()).unwrap());
        let held = all.filter(|it| !has_served(it) && name_conflict(&clusters, it).is_some());
        held.map(|cluster| cluster.name_any()).collect()
    }

    #[test]
    fn of_two_clusters_that_need_one_name_the_first_is_started_in_whatever_order_they_are_seen() {
        let plain = json!({"size": 1});
        for other in ["kv-client", "kv-backup-sidecar", "kv-restore-reader"] {
            let both =
                |kv, late| [cluster("kv", kv, false, &plain), cluster(other, late, false, &plain)];
            assert_eq!(held(&both(1, 2)), [other]);
            assert_eq!(held(&both(2, 1)), ["kv"]);
            let [first, second] = both(1, 2);
            assert_eq!(held(&[second, first]), [other]);
            assert_eq!(held(&both(1, 1)).len(), 1, "one of them also within a second");
        }
    }

    #[test]
    fn a_cluster_that_serves_was_there_first() {
        let plain = json!({"size": 1});
        let both = [cluster("kv", 1, false, &plain), cluster("kv-client", 2, true, &plain)];
        assert_eq!(held(&both), ["kv"]);
    }

    #[test]
    fn names_that_do_no_harm_are_started() {
        let (plain, backed_up) =
            (json!({"size": 1}), json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}}));
        let encrypted = json!({"size": 1, "TLS": {"auto": {}}});
        let pair =
            |kv, other| held(&[cluster("kv", 1, false, kv), cluster("kv-backup", 2, false, other)]);
        assert!(pair(&backed_up, &plain).is_empty());
        assert!(pair(&plain, &encrypted).is_empty());
        assert_eq!(pair(&backed_up, &encrypted), ["kv-backup"], "Secrets kv-backup-client-tls");
        let mut elsewhere = cluster("kv-client", 2, false, &plain);
        elsewhere["metadata"]["namespace"] = json!("cart");
        assert!(held(&[cluster("kv", 1, false, &plain), elsewhere]).is_empty());
    }

    #[test]
    fn a_cluster_whose_clients_reach_another_one_reports_that() {
        let (services, mut writer) = reflector::store::<Service>();
        let kv = serde_json::from_value(cluster("kv", 2, true, &json!({"size": 1}))).unwrap();
        let mut problem = |owner: &str| {
            let owner = json!([{"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                "name": owner, "uid": "u-1"}]);
            let service = json!({"metadata": {"name": "kv-client", "namespace": "shop",
                "ownerReferences": owner}});
            let service = serde_json::from_value(service).unwrap();
            writer.apply_watcher_event(&watcher::Event::Apply(service));
            client_service_taken(&services, &kv)
        };
        let message = problem("kv-client").unwrap();
        assert!(
            message.contains("Service kv-client, which belongs to the Cluster kv-client"),
            "{message}"
        );
        assert_eq!(problem("kv"), None);
    }
}
