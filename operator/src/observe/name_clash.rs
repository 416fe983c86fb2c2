//! Two clusters in one namespace that need an object of the same name: clients of `kv` connect to
//! the Service `kv-client`, by which a cluster `kv-client` finds its own members.
//!
//! Only one of the two is started, and the operator creates no object for the other one. A cluster that has served
//! always has precedence. Otherwise `kv` has precedence over `kv-client`, so that its clients never reach the wrong
//! members, and in all other cases the older cluster has.

use std::collections::BTreeSet;

use api::names::objects::{self, Kind};
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::Problem;
use k8s_openapi::api::core::v1::Service;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Resource, ResourceExt};

use crate::k8s::cache::Cache;
use crate::k8s::watches::{Caches, GuardedCluster};

/// Why this cluster is not started, or why its clients cannot reach it, if the reason is another
/// cluster's name.
pub fn problem(caches: &Caches, cluster: &Cluster) -> Option<Problem> {
    let blocks = !has_served(cluster);
    let message = if blocks {
        name_conflict(&caches.clusters, cluster)
    } else {
        client_service_taken(&caches.services, cluster)
    };
    message.map(|message| Problem::new(Reason::NameClash, message).blocking(blocks))
}

/// Whether this cluster is not started, since another one needs its names.
pub fn is_held(caches: &Caches, cluster: &Cluster) -> bool {
    !has_served(cluster) && name_conflict(&caches.clusters, cluster).is_some()
}

fn has_served(cluster: &Cluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.served)
}

fn client_service_taken(services: &Cache<Service>, cluster: &Cluster) -> Option<String> {
    let name = objects::client_service(&cluster.name_any());
    let service = services.get(&ObjectRef::new(&name).within(&cluster.namespace()?))?;
    let owners = service.owner_references();
    let other =
        owners.iter().find(|it| it.kind == Cluster::kind(&()) && it.name != cluster.name_any())?;
    let other = &other.name;
    Some(format!(
        "clients cannot reach this cluster through Service {name}, which belongs to the Cluster {other}: create a \
         cluster with another name from a backup of this one (spec.restore)"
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
    first.filter(|other| has_precedence(other, cluster)).find_map(|other| {
        let (kind, name) = needed(other).intersection(&ours).next().cloned()?;
        let kind = match kind {
            Kind::Service => "Service",
            Kind::Secret => "Secret",
        };
        let (own, other) = (cluster.name_any(), other.name_any());
        let warning = if other == objects::client_service(&own) {
            format!("; the address {other} leads to that other cluster, so do not give it to clients of {own}")
        } else {
            String::new()
        };
        Some(format!(
            "the cluster is not started, because it needs {kind} {name}, and so does the Cluster {other}: create \
             {own} under another name{warning}"
        ))
    })
}

/// Whether `one` is started, and not `other`, if both need the same name.
fn has_precedence(one: &Cluster, other: &Cluster) -> bool {
    let rank = |it: &Cluster, rival: &Cluster| {
        let loses_clients = objects::client_service(&it.name_any()) == rival.name_any();
        let created = it.creation_timestamp().map(|time| time.0);
        (has_served(it), loses_clients, std::cmp::Reverse((created, it.uid())))
    };
    rank(one, other) > rank(other, one)
}

/// The names that the present spec needs. If a later spec needs one that is taken, the status says so then.
fn needed(cluster: &Cluster) -> BTreeSet<(Kind, String)> {
    let (spec, name) = (&cluster.spec, cluster.name_any());
    let makes_certificates = cluster.tls().is_some_and(|tls| tls.auto.is_some());
    let mut needed = objects::needed(&name, makes_certificates, spec.backup.is_some());
    if spec.backup.is_none() {
        needed.remove(&(Kind::Service, objects::backup_sidecar(&name)));
    }
    if has_served(cluster)
        || spec.backup.is_none() && spec.restore.is_none() && spec.copied().is_none()
    {
        needed.remove(&(Kind::Service, objects::restore_reader(&name)));
    }
    needed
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
        let backup = json!({"pv": {"volumeSizeInMB": 64}});
        let spec = json!({"size": 1, "backup": backup, "restore": {"backupClusterName": "kv"}});
        for other in ["kv-backup-sidecar", "kv-restore-reader"] {
            let both =
                |kv, late| [cluster("kv", kv, false, &spec), cluster(other, late, false, &spec)];
            assert_eq!(held(&both(1, 2)), [other]);
            assert_eq!(held(&both(2, 1)), ["kv"]);
            let [first, second] = both(1, 2);
            assert_eq!(held(&[second, first]), [other]);
            assert_eq!(held(&both(1, 1)).len(), 1, "one of them also within a second");
        }
    }

    /// As when both are applied from Git after a disaster.
    #[test]
    fn a_cluster_whose_clients_would_reach_another_one_is_started_first() {
        let plain = json!({"size": 1});
        for (kv, other) in [(1, 2), (2, 1), (1, 1)] {
            let both =
                [cluster("kv", kv, false, &plain), cluster("kv-client", other, false, &plain)];
            assert_eq!(held(&both), ["kv-client"]);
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
        let (plain, backed_up) = (
            json!({"size": 1, "TLS": {"enabled": false}}),
            json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}}),
        );
        let encrypted = json!({"size": 1, "TLS": {"auto": {}}});
        let pair =
            |kv, other| held(&[cluster("kv", 1, false, kv), cluster("kv-backup", 2, false, other)]);
        assert!(pair(&backed_up, &plain).is_empty());
        assert!(pair(&plain, &encrypted).is_empty());
        assert_eq!(pair(&backed_up, &encrypted), ["kv-backup"], "Secrets kv-backup-client-tls");
        for name in ["kv-backup-sidecar", "kv-restore-reader", "cart-client"] {
            let both = [cluster("kv", 1, false, &plain), cluster(name, 2, false, &plain)];
            assert!(held(&both).is_empty(), "{name}");
        }
        let mut elsewhere = cluster("kv-client", 2, false, &plain);
        elsewhere["metadata"]["namespace"] = json!("cart");
        assert!(held(&[cluster("kv", 1, false, &plain), elsewhere]).is_empty());
    }

    #[test]
    fn a_cluster_whose_clients_reach_another_one_reports_that() {
        let services = Cache::<Service>::default();
        let kv = serde_json::from_value(cluster("kv", 2, true, &json!({"size": 1}))).unwrap();
        let problem = |owner: &str| {
            let owner = json!([{"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                "name": owner, "uid": "u-1"}]);
            let service = json!({"metadata": {"name": "kv-client", "namespace": "shop",
                "ownerReferences": owner}});
            let service = serde_json::from_value(service).unwrap();
            services.apply(watcher::Event::Apply(service));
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
