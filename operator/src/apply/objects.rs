//! The objects around the members: Services and the disruption budget.
//!
//! They are compared with the caches and applied only if they differ, so a cluster at rest causes
//! no write.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::annotations;
use api::names::labels::{self, COMPONENT_MEMBER as MEMBER};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::runtime::reflector::ObjectRef;
use kube::{Client, Resource, ResourceExt};
use serde::Serialize;
use serde_json::{Value, json};

use crate::error::Error;
use crate::k8s::cache::{Cache, Cached};
use crate::k8s::is_another;
use crate::k8s::objects::{Namespaced, Objects};
#[cfg(test)]
use crate::k8s::owner::NO_VERSION;
use crate::k8s::owner::{expect_version, is_orphan, is_owned};
use crate::k8s::watches::Caches;
use crate::observe::state::{ClusterState, without_service_labels};
use crate::resources::owner::is_garbage;
use crate::resources::{disruption_budget, services};
use crate::spec::{Effective, origin};

/// Applies these objects. The client Service exists only once the cluster has served, because from
/// then on its data counts.
pub async fn apply_all(
    client: &Client,
    caches: &Caches,
    cluster: &Effective,
    current: &ClusterState,
) -> Result<(), Error> {
    let (services, budgets) = (&caches.services, &caches.budgets);
    let mut headless = services::headless_service(cluster);
    if current.cluster.spec.enables_auth() && !current.observed.has_served() {
        services::select_no_pod(&mut headless);
    }
    let named = apply_one(client, services, cluster, headless).await;
    let budget = disruption_budget::disruption_budget(cluster, current.voters());
    let kept = apply_one(client, budgets, cluster, budget).await;
    let reached = if current.observed.record.served && !origin::is_start_unread(&current.cluster) {
        let wanted = services::client_service(cluster);
        let ended = end_load_balancer(client, services, cluster, &wanted).await;
        ended.and(apply_one(client, services, cluster, wanted).await)
    } else {
        Ok(())
    };
    // If another owner has one of these names, the other objects are still applied.
    named.and(kept).and(reached)
}

/// Kubernetes refuses another type for a load balancer while it has source ranges, which users set by hand. So both
/// change in one write, and the load balancer is never open to everyone.
async fn end_load_balancer(
    client: &Client,
    cache: &Cache<Service>,
    cluster: &Effective,
    wanted: &Service,
) -> Result<(), Error> {
    let there = cache.get(&ObjectRef::from_obj(wanted));
    let Some(there) = there.filter(|it| is_owned(it.meta(), &cluster.uid)) else { return Ok(()) };
    let Some(type_) = services::type_after_load_balancer(cluster, &there) else { return Ok(()) };
    let change = json!({
        "metadata": {"annotations": {"service.beta.kubernetes.io/load-balancer-source-ranges": null}},
        "spec": {"type": type_.as_str(), "loadBalancerSourceRanges": null},
    });
    let objects = Objects::<Service>::in_namespace_of(client, wanted);
    objects.patch_unchanged(there.as_ref(), change, "removing the load balancer").await.map(drop)
}

/// Deletes the headless Service of a cluster that never served and has to leave its name to another cluster.
pub async fn give_up_name(
    client: &Client,
    caches: &Caches,
    cluster: &Effective,
) -> Result<(), Error> {
    let service = caches.services.get(&ObjectRef::from_obj(&services::headless_service(cluster)));
    let Some(own) = service.filter(|it| is_owned(it.meta(), &cluster.uid)) else { return Ok(()) };
    let objects = Objects::<Service>::new(client, &cluster.name.namespace);
    objects.delete(own.as_ref(), "giving up a Service name to another cluster").await
}

/// Adds the labels by which Services select members to a first member from a backup, once the
/// status says that the restore is finished. The status names the member then, and never before.
pub async fn add_service_labels(
    client: &Client,
    cluster: &Cluster,
    pods: &BTreeMap<u32, Arc<Pod>>,
) -> Result<(), Error> {
    for pod in without_service_labels(cluster, pods) {
        let change = json!({"metadata": {"labels": {labels::COMPONENT: MEMBER}}});
        fault::point("before-admit");
        Objects::<Pod>::in_namespace_of(client, pod.as_ref())
            .patch(pod.as_ref(), change, "routing clients to the restored member")
            .await?;
        fault::point("after-admit");
    }
    Ok(())
}

pub async fn apply_one<K: Namespaced + Serialize + Cached>(
    client: &Client,
    cache: &Cache<K>,
    cluster: &Effective,
    wanted: K,
) -> Result<(), Error> {
    let mut wanted = wanted;
    let name = wanted.name_any();
    let clash = || Error::Clash { kind: kind::<K>(), name: name.clone() };
    let is_left = |meta: &ObjectMeta| is_orphan(meta, &cluster.name.name);
    let cached = cache.get(&ObjectRef::from_obj(&wanted));
    if let Some(there) = &cached {
        let meta = there.meta();
        if !is_owned(meta, &cluster.uid) && !is_garbage(meta, cluster) && !is_left(meta) {
            return Err(clash());
        }
        if is_owned(there.meta(), &cluster.uid) && is_applied(&wanted, there.as_ref()) {
            return Ok(());
        }
    }
    let objects = Objects::<K>::new(client, &cluster.name.namespace);
    // The watch sees labelled objects only, and may lag. So the object's owner is read before the
    // object is applied.
    let there = objects.get(&name, "reading an object").await?;
    let others = there.as_ref().filter(|it| !is_owned(it.meta(), &cluster.uid));
    if let Some(meta) = others.map(Resource::meta).filter(|it| !is_left(it)) {
        let left = "waiting for the deletion of an earlier cluster's object";
        return Err(if is_garbage(meta, cluster) {
            Error::Conflict { what: left }
        } else {
            clash()
        });
    }
    expect_version(wanted.meta_mut(), there.as_ref().map(Resource::meta));
    match (Box::pin(objects.apply(&wanted, "applying an object")).await, others) {
        // Some fields are immutable. The selector of a Deployment names the earlier cluster, and a
        // headless Service that was exported without `clusterIP: None` has an address.
        (Err(error), Some(left)) if is_another(&error) => {
            Box::pin(objects.delete(left, "deleting an object")).await?;
            Err(Error::Conflict { what: "replacing an earlier cluster's object" })
        }
        (applied, _) => applied.map(drop),
    }
}

/// Whether the object has all wanted values, and none that it had from an earlier spec or release.
fn is_applied<K: Resource + Serialize>(wanted: &K, there: &K) -> bool {
    let given = |object: &K| object.annotations().get(annotations::GIVEN).cloned();
    // Earlier releases also had this label in the selector of the headless Service.
    let by_name = |object: &Value| object.pointer("/spec/selector")?.get(labels::CLUSTER).cloned();
    let (wanted_json, there_json) = (json(wanted), json(there));
    given(wanted) == given(there)
        && by_name(&wanted_json) == by_name(&there_json)
        && is_contained(&wanted_json, &there_json)
}

fn kind<K: Resource<DynamicType = ()>>() -> &'static str {
    match K::kind(&()).as_ref() {
        "Service" => "Service",
        "PodDisruptionBudget" => "PodDisruptionBudget",
        "Deployment" => "Deployment",
        "ConfigMap" => "ConfigMap",
        _ => "object",
    }
}

fn json<K: Serialize>(object: &K) -> Value {
    serde_json::to_value(object).unwrap_or_default()
}

/// Whether all wanted values are there. What others have added does not matter.
fn is_contained(wanted: &Value, there: &Value) -> bool {
    match (wanted, there) {
        (Value::Object(wanted), Value::Object(there)) => wanted.iter().all(|(key, value)| {
            there.get(key).map_or_else(|| is_nothing(value), |other| is_contained(value, other))
        }),
        (Value::Array(wanted), Value::Array(there)) => {
            wanted.len() == there.len()
                && wanted.iter().zip(there).all(|(wanted, there)| is_contained(wanted, there))
        }
        _ => wanted == there,
    }
}

/// Whether the API server leaves out this value when it stores an object.
fn is_nothing(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::services;
    use crate::spec::validate;
    use http::{Method, Request, Response};
    use kube::client::Body;
    use serde_json::json;
    use tower_test::mock;

    #[test]
    fn what_the_api_server_leaves_out_is_no_difference() {
        let wanted = json!({"spec": {"key": "", "values": [], "none": null, "operator": "Exists"}});
        assert!(is_contained(&wanted, &json!({"spec": {"operator": "Exists"}})));
        for is_something in [json!({"a": {}}), json!({"a": 0}), json!({"a": false})] {
            assert!(!is_contained(&is_something, &json!({})), "{is_something}");
        }
    }

    #[test]
    fn defaults_of_the_api_server_are_no_difference() {
        let wanted = json!({"spec": {"ports": [{"port": 2379}]}});
        let there = json!({"spec": {"ports": [{"port": 2379, "protocol": "TCP"}], "type": "X"}});
        assert!(is_contained(&wanted, &there));
    }

    #[test]
    fn what_the_spec_has_no_longer_is_a_difference_and_what_others_have_added_is_none() {
        let service = |service: Value| {
            let cluster: Cluster = serde_json::from_value(json!({
                "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
                "spec": {"size": 3, "service": service}
            }))
            .unwrap();
            services::client_service(&validate(&cluster))
        };
        let plain = service(json!({}));
        let open = service(json!({"type": "NodePort", "annotations": {"example.com/a": "b"}}));
        assert!(is_applied(&open, &open));
        assert!(!is_applied(&plain, &open) && !is_applied(&open, &plain));
        assert!(!is_applied(&service(json!({"type": "NodePort"})), &open));
        let mut by_hand = plain.clone();
        by_hand.spec.as_mut().unwrap().type_ = Some("NodePort".into());
        assert!(is_applied(&plain, &by_hand));
    }

    #[test]
    fn an_upgrade_changes_the_selector_of_the_headless_service_and_not_that_for_clients() {
        let cluster: Cluster = serde_json::from_value(json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3}
        }))
        .unwrap();
        let cluster = validate(&cluster);
        let is_left_alone = |wanted: Service| {
            let mut released = wanted.clone();
            released.spec.as_mut().unwrap().selector =
                Some(labels::member_selector("orders", "u-1"));
            assert!(is_applied(&wanted, &wanted));
            is_applied(&wanted, &released)
        };
        assert!(is_left_alone(services::client_service(&cluster)));
        let headless = services::headless_service(&cluster);
        let mut closed = headless.clone();
        services::select_no_pod(&mut closed);
        assert!(!is_applied(&headless, &closed) && !is_applied(&closed, &headless));
        assert!(!is_left_alone(headless));
    }

    /// The body of the apply that is attempted, if the API server has this object.
    async fn applied(there: Option<Value>) -> Result<Value, Error> {
        let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
        let client = Client::new(service, "shop");
        let store = Cache::default();
        let cluster: Cluster = serde_json::from_value(json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3}
        }))
        .unwrap();
        let (cluster, mut sent) = (validate(&cluster), Value::Null);
        let service = services::headless_service(&cluster);
        let ensured = apply_one(&client, &store, &cluster, service);
        let answers = async {
            while let Some((request, send)) = server.next_request().await {
                let (code, answer) = match (request.method(), &there) {
                    (&Method::GET, Some(there)) => (200, there.clone()),
                    (&Method::GET, None) => (404, json!({"code": 404, "reason": "NotFound"})),
                    _ => {
                        let body = request.into_body().collect_bytes().await.unwrap();
                        sent = serde_json::from_slice(&body).unwrap();
                        (409, json!({"code": 409, "reason": "Conflict"}))
                    }
                };
                let body = Body::from(answer.to_string().into_bytes());
                send.send_response(Response::builder().status(code).body(body).unwrap());
            }
        };
        let outcome =
            tokio::select! { outcome = ensured => outcome, () = answers => panic!("no end") };
        if matches!(outcome, Err(Error::Clash { .. })) {
            return outcome.map(|()| Value::Null);
        }
        assert!(matches!(outcome, Err(Error::Conflict { .. })), "{outcome:?}");
        Ok(sent)
    }

    #[tokio::test]
    async fn what_appears_or_changes_between_the_read_and_the_write_is_not_overwritten() {
        let owned = |uid: &str| owned("Cluster", uid);
        let meta = |sent: &Value| {
            let meta = &sent["metadata"];
            (meta["uid"].as_str().map(str::to_owned), meta["resourceVersion"].clone())
        };
        let over = applied(Some(owned("u-1"))).await.unwrap();
        assert_eq!(meta(&over), (Some("s-7".into()), json!("4711")));
        let created = applied(None).await.unwrap();
        assert_eq!(meta(&created), (None, json!(NO_VERSION)));
    }

    #[tokio::test]
    async fn an_object_of_another_owner_is_a_clash_and_one_of_an_earlier_cluster_is_waited_for() {
        let theirs = applied(Some(owned("Deployment", "u-0"))).await;
        assert!(matches!(theirs, Err(Error::Clash { .. })));
        let unowned = json!({"metadata": {"name": "orders"}});
        assert!(matches!(applied(Some(unowned.clone())).await, Err(Error::Clash { .. })));
        let mut leaving = unowned;
        leaving["metadata"]["deletionTimestamp"] = json!("2026-11-24T03:00:09Z");
        // As in a restored namespace: the object has no owner, and it has our labels.
        let labels =
            json!({"app.kubernetes.io/managed-by": "etcd-operator", "etcd_cluster": "orders"});
        let restored = json!({"metadata": {"name": "orders", "uid": "s-7", "labels": labels}});
        let sent = applied(Some(restored)).await.unwrap();
        assert_eq!(sent["metadata"]["ownerReferences"][0]["uid"], "u-1");
        for left in [owned("Cluster", "u-0"), leaving] {
            assert_eq!(applied(Some(left)).await.unwrap(), Value::Null, "nothing is applied");
        }
    }

    #[tokio::test]
    async fn what_an_earlier_cluster_left_is_replaced_if_it_cannot_be_changed_and_our_own_is_not() {
        let labels =
            json!({"app.kubernetes.io/managed-by": "etcd-operator", "etcd_cluster": "orders"});
        let left = json!({"metadata": {"name": "orders", "uid": "s-7", "labels": labels}});
        for (there, is_replaced) in [(left, true), (owned("Cluster", "u-1"), false)] {
            let (outcome, calls) = refusing(there).await;
            let deleted = calls.iter().find(|(method, _)| method == Method::DELETE);
            assert_eq!(
                deleted.map(|(_, body)| body["preconditions"]["uid"].clone()),
                is_replaced.then(|| json!("s-7"))
            );
            assert_eq!(matches!(outcome, Err(Error::Conflict { .. })), is_replaced, "{outcome:?}");
        }
    }

    /// The result and the calls, if the API server has this object and refuses to change it.
    async fn refusing(there: Value) -> (Result<(), Error>, Vec<(Method, Value)>) {
        let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
        let client = Client::new(service, "shop");
        let store = Cache::default();
        let cluster: Cluster = serde_json::from_value(json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3}
        }))
        .unwrap();
        let cluster = validate(&cluster);
        let ensured = apply_one(&client, &store, &cluster, services::headless_service(&cluster));
        let mut calls = vec![];
        let answers = async {
            while let Some((request, send)) = server.next_request().await {
                let method = request.method().clone();
                let (code, answer) = match method {
                    Method::PATCH => (422, json!({"code": 422, "reason": "Invalid"})),
                    _ => (200, there.clone()),
                };
                let body = request.into_body().collect_bytes().await.unwrap();
                calls.push((method, serde_json::from_slice(&body).unwrap_or_default()));
                let body = Body::from(answer.to_string().into_bytes());
                send.send_response(Response::builder().status(code).body(body).unwrap());
            }
        };
        let outcome =
            tokio::select! { outcome = ensured => outcome, () = answers => panic!("no end") };
        (outcome, calls)
    }

    fn owned(kind: &str, uid: &str) -> Value {
        json!({"metadata": {"name": "orders", "uid": "s-7", "resourceVersion": "4711",
            "ownerReferences":
                [{"apiVersion": "v1", "kind": kind, "name": "orders", "uid": uid}]}})
    }

    #[test]
    fn a_changed_or_missing_value_is_a_difference() {
        let wanted = json!({"spec": {"ports": [{"port": 2379}]}});
        for there in [
            json!({"spec": {"ports": [{"port": 1}]}}),
            json!({"spec": {"ports": []}}),
            json!({"spec": {"ports": [{"port": 2379}, {"port": 2380}]}}),
            json!({}),
        ] {
            assert!(!is_contained(&wanted, &there), "{there}");
        }
    }
}
