//! Records what an omitted `spec.TLS` and `spec.storage` mean for a cluster, before anything depends on them.
//!
//! The search for a backup corrects the TLS mode if it finds one. Once members have data, `status.records.modes` counts.

use std::sync::Arc;

use api::names::{annotations, labels, objects};
use api::resources::Cluster;
use api::resources::status::{Defaults, TlsMode};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};

use crate::certificates::connection::ENDPOINTS;
use crate::certificates::secrets::SecretStore;
use crate::error::Error;
use crate::k8s::cluster_status;
use crate::k8s::owner::{is_orphan, is_owned};
use crate::k8s::watches::Caches;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::observe::members::modes::{annotated_tls, tls_of_pod};
use crate::spec::modes::{recorded, to_status};
use crate::spec::{Spec, source};

/// Returns whether the status was written.
pub async fn record(client: &Client, caches: &Caches, cluster: &Cluster) -> Result<bool, Error> {
    let is_recorded =
        crate::record::records(cluster).is_some_and(|records| records.defaults.is_some());
    if recorded(cluster).is_some() || is_recorded && source::has_begun(cluster) {
        return Ok(false);
    }
    let known = cluster.known_defaults();
    let approved = EarlierCluster::find(caches, cluster).filter(|it| it.is_approved(cluster));
    let own = of_own_members(caches, cluster);
    // The mode of a source must not outlive that source in the spec.
    let starts_empty = is_recorded && own.is_none() && !source::is_store(cluster);
    let found = approved
        .and_then(|earlier| of_members(&earlier.pods, &earlier.claims))
        .or(own.filter(|_| !is_recorded))
        .or_else(|| of_running_etcd(cluster, known).filter(|_| !source::has_begun(cluster)));
    let due = match found.or(known.filter(|_| !starts_empty)) {
        Some(due) => due,
        None if cluster.spec.paused => return Ok(false),
        None => Box::pin(of_clients(client, caches, cluster)).await?,
    };
    let mut status = cluster.status.clone().unwrap_or_default();
    if known == Some(due) {
        return Ok(false);
    }
    status.records_mut().defaults = Some(due);
    Box::pin(cluster_status::write(client, cluster, status)).await.map(|_| true)
}

/// Plain members must not meet secure ones, so one of them decides. A PVC without a mode is older than TLS by default.
fn of_members(pods: &[Arc<Pod>], claims: &[Arc<PersistentVolumeClaim>]) -> Option<Defaults> {
    let has_pod = |claim: &PersistentVolumeClaim| {
        pods.iter().any(|pod| claim.labels().get(labels::NODE) == pod.metadata.name.as_ref())
    };
    let of_claims = claims.iter().filter(|claim| !has_pod(claim));
    let of_claims =
        of_claims.map(|it| annotated_tls(it.annotations()).unwrap_or(planner::TlsMode::Plain));
    let modes: Vec<_> = pods.iter().map(|pod| tls_of_pod(pod)).chain(of_claims).collect();
    let plain = modes.iter().find(|mode| **mode == planner::TlsMode::Plain);
    Some(Defaults { tls: to_status(*plain.or(modes.iter().max())?), storage: !claims.is_empty() })
}

fn of_running_etcd(cluster: &Cluster, known: Option<Defaults>) -> Option<Defaults> {
    let tls = of_url(source::adoption(cluster)?.endpoints.first()?.as_bytes());
    Some(Defaults { tls, ..known.unwrap_or(Defaults::SAFE) })
}

fn of_url(url: &[u8]) -> TlsMode {
    if url.starts_with(b"http:") { TlsMode::Plain } else { TlsMode::Secure }
}

/// A cluster has members but no record if its status was lost.
fn of_own_members(caches: &Caches, cluster: &Cluster) -> Option<Defaults> {
    let Spec { name, uid, .. } = Spec::validate(cluster);
    let mut pods = caches.pods.of_cluster(&name);
    pods.retain(|it| {
        is_owned(&it.metadata, &uid) && it.labels().get(labels::NODE) == it.metadata.name.as_ref()
    });
    let mut claims = caches.claims.in_namespace(&name.namespace, |head| head.is_of_uid(&uid));
    claims.retain(|claim| claim.annotations().contains_key(annotations::HOLDS));
    of_members(&pods, &claims)
}

/// The Service for clients exists already if the status was lost or the namespace was restored. Those clients must not
/// be locked out.
async fn of_clients(
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
) -> Result<Defaults, Error> {
    let validated = Spec::validate(cluster);
    let (name, namespace, uid) = (&validated.name.name, &validated.name.namespace, &validated.uid);
    let service =
        caches.services.get(&ObjectRef::new(&objects::client_service(name)).within(namespace));
    if !service.is_some_and(|it| is_owned(&it.metadata, uid) || is_orphan(&it.metadata, name)) {
        return Ok(Defaults::SAFE);
    }
    let secret = SecretStore::new(client, &validated).get(&objects::connection(name)).await?;
    let endpoints = secret.and_then(|secret| secret.data?.remove(ENDPOINTS));
    Ok(Defaults { tls: endpoints.map_or(TlsMode::Secure, |url| of_url(&url.0)), storage: true })
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use serde_json::{Value, json};
    use tokio_util::task::AbortOnDropHandle;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::tests::merge;

    const CLUSTER: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/kv";

    /// An object of the cluster with this UID. Only those of the cluster `new` have an owner.
    fn object(kind: &str, name: &str, uid: &str, mode: &str) -> (String, Value) {
        let owner = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "name": "kv", "uid": uid,
                           "controller": true});
        let object = json!({
            "apiVersion": "v1", "kind": kind, "data": {ENDPOINTS: "aHR0cDovL2t2"},
            "metadata": {
                "name": name, "namespace": "shop", "uid": name, "resourceVersion": "1",
                "ownerReferences": if uid == "new" { vec![owner] } else { Vec::new() },
                "annotations": {annotations::TLS_MODE: mode, annotations::HOLDS: "c1a5"},
                "labels": labels::of_member("kv", uid, "kv-0000"),
            },
        });
        (format!("/api/v1/namespaces/shop/{}s/{name}", kind.to_lowercase()), object)
    }

    async fn defaults_of(change: &Value, objects: Vec<(String, Value)>) -> Defaults {
        let mut cluster = json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "spec": {"size": 3},
            "metadata": {"name": "kv", "namespace": "shop", "uid": "new", "resourceVersion": "4", "generation": 1},
        });
        merge(&mut cluster, change);
        let table = FakeApiServer::with(&[(CLUSTER, cluster)]);
        for (path, object) in objects {
            table.put(&path, object);
        }
        let (client, _server) = table.serve();
        let (caches, triggers) = Caches::watch(&client, Some("shop"), false);
        let _watching = AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::join!(triggers.services.count(), triggers.claims.count(), triggers.pods.count())
        }));
        tokio::join!(caches.services.filled(), caches.claims.filled(), caches.pods.filled());
        let stored = || serde_json::from_value::<Cluster>(table.get(CLUSTER).unwrap()).unwrap();
        Box::pin(record(&client, &caches, &stored())).await.unwrap();
        assert!(
            !Box::pin(record(&client, &caches, &stored())).await.unwrap(),
            "it is written once"
        );
        stored().known_defaults().unwrap()
    }

    #[tokio::test]
    async fn only_a_cluster_without_plain_members_data_or_clients_gets_tls() {
        use TlsMode::{Plain, Secure};
        let pod = |uid, mode| object("Pod", "kv-0000", uid, mode);
        let claim = |uid, mode| object("PersistentVolumeClaim", "data-kv-0000", uid, mode);
        let secret = object("Secret", "kv-connection", "old", "");
        let service = object("Service", "kv-client", "old", "");
        let new = json!({});
        let approved = json!({"metadata": {"annotations": {annotations::TAKE_OVER: "old"}}});
        let no_longer_adopts = json!({"status": {"records": {
            "start": {"emptyGeneration": 1}, "defaults": {"tls": "Plain", "storage": true},
        }}});
        let adopts = |url: &str| json!({"spec": {"adopt": {"endpoints": [url]}}, "status": {"records": {"start": {"emptyGeneration": 1}}}});
        for (row, (change, objects, tls, storage)) in [
            (&new, vec![], Secure, true),
            (&new, vec![pod("new", "Plain")], Plain, false),
            (&new, vec![claim("new", "Plain")], Plain, true),
            (&json!({"status": {"served": true}}), vec![claim("new", "Secure")], Secure, true),
            (&new, vec![pod("new", "Secure"), claim("new", "Plain")], Secure, true),
            (&new, vec![claim("old", "Plain")], Secure, true),
            (&approved, vec![claim("old", "Plain")], Plain, true),
            (&approved, vec![claim("old", "Secure")], Secure, true),
            (&approved, vec![pod("old", "Plain")], Plain, false),
            (&new, vec![secret.clone()], Secure, true),
            (&new, vec![secret, service], Plain, true),
            (&adopts("http://old:2379"), vec![], Plain, true),
            (&no_longer_adopts, vec![], Secure, true),
            (&adopts("https://old:2379"), vec![], Secure, true),
            (&json!({"spec": {"paused": true}, "status": {"served": true}}), vec![], Plain, false),
        ]
        .into_iter()
        .enumerate()
        {
            let found = Box::pin(defaults_of(change, objects)).await;
            assert_eq!(found, Defaults { tls, storage }, "row {row}");
        }
    }
}
