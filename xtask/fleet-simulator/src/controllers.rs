//! Kubernetes' controllers for volumes, Deployments and `EndpointSlices`.

use std::sync::Arc;

use anyhow::Result;
use api::names::{labels, objects};
use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::world::{World, call, id, now, spawn};

/// Keeps an older list of endpoints from overwriting a newer one. A cluster takes the lock that its UID selects.
static PUBLISHING: [Mutex<()>; 16] = [const { Mutex::const_new(()) }; 16];

pub(crate) async fn run(world: &Arc<World>) -> Result<()> {
    let claims = world.watch::<PersistentVolumeClaim>("app=etcd").for_each(async |(claim, is_gone)| {
        let spec = claim.spec.clone().unwrap_or_default();
        let is_bound = claim.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Bound");
        if !is_gone && !is_bound {
            let (world, capacity) = (Arc::clone(world), spec.resources.and_then(|it| it.requests));
            let bound = json!({"phase": "Bound", "accessModes": spec.access_modes, "capacity": capacity});
            spawn(async move { world.set_status(&claim, bound).await });
        }
    });
    let deployments = world.watch::<Deployment>("app=etcd").for_each(async |(deployment, is_gone)| {
        let generation = deployment.metadata.generation;
        if !is_gone && deployment.status.as_ref().and_then(|it| it.observed_generation) != generation {
            let condition = |kind: &str| {
                json!({"type": kind, "status": "True", "reason": "NewReplicaSetAvailable", "lastTransitionTime": now()})
            };
            let available = json!({"observedGeneration": generation, "replicas": 1, "updatedReplicas": 1,
                "readyReplicas": 1, "availableReplicas": 1, "conditions": (["Available", "Progressing"].map(condition))});
            let world = Arc::clone(world);
            spawn(async move { world.set_status(&deployment, available).await });
        }
    });
    let services = world.watch::<Service>("app=etcd").for_each(async |(service, is_gone)| {
        let ip = service.spec.as_ref().and_then(|it| it.cluster_ip.as_ref()?.parse().ok());
        if let Some((ip, uid)) = ip.zip(service.labels().get(labels::CLUSTER_UID).cloned()) {
            if is_gone {
                world.state().addresses.remove(&ip);
            } else if world.state().addresses.insert(ip, uid.clone()).is_none() {
                let world = Arc::clone(world);
                spawn(async move { slice(&world, &uid, Some(service.name_any())).await });
            }
        }
    });
    tokio::join!(claims, deployments, services);
    Ok(())
}

/// Lists the cluster's pods under its headless Service.
pub(crate) async fn publish(world: &World, uid: &str) -> Result<()> {
    slice(world, uid, None).await
}

/// The operator only caches the slices of the other Services, so those are written once.
async fn slice(world: &World, uid: &str, service: Option<String>) -> Result<()> {
    let Some(lock) = PUBLISHING.get(usize::try_from(id(uid) % 16)?) else { return Ok(()) };
    let _turn = lock.lock().await;
    let Some((namespace, name, slice)) = wanted(world, uid, service) else { return Ok(()) };
    let (slices, params) =
        (world.api::<EndpointSlice>(&namespace), PatchParams::apply("controller").force());
    let patch = Patch::Apply(slice);
    call(|| slices.patch(&name, &params, &patch)).await.map(drop)
}

fn wanted(world: &World, uid: &str, service: Option<String>) -> Option<(String, String, Value)> {
    let state = world.state();
    let cluster = state.clusters.get(uid)?;
    let service = service.unwrap_or_else(|| objects::headless_service(&cluster.name));
    let mut labels = labels::of_cluster(&cluster.name, uid);
    labels.insert("kubernetes.io/service-name".into(), service.clone());
    let endpoints = cluster.pods.iter().map(|(name, pod)| {
        json!({"addresses": [pod.ip], "hostname": name, "nodeName": pod.node,
            "conditions": {"ready": true, "serving": true, "terminating": false},
            "targetRef": {"kind": "Pod", "namespace": cluster.namespace, "name": name, "uid": pod.uid}})
    });
    let slice = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": service, "labels": labels},
        "addressType": "IPv4", "endpoints": endpoints.collect::<Vec<_>>(),
        "ports": [{"name": "client", "port": api::names::ports::CLIENT}, {"name": "peer", "port": api::names::ports::PEER}]});
    Some((cluster.namespace.clone(), service, slice))
}
