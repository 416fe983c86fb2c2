//! Nodes that are ready and renew their Leases, until they are deleted.

use std::time::Duration;

use anyhow::Result;
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::world::{World, call, clock, now};

/// The kubelet's default.
const RENEWAL: Duration = Duration::from_secs(10);

pub(crate) async fn create(world: &World, count: u32) -> Result<Vec<String>> {
    let (nodes, params) = (Api::<Node>::all(world.client.clone()), PostParams::default());
    let names: Vec<_> = (0..count).map(|number| format!("node-{number:03}")).collect();
    for name in &names {
        let condition = |kind: &str, status: &str| {
            json!({"type": kind, "status": status, "reason": "Kubelet", "message": "kubelet is posting its status",
                   "lastHeartbeatTime": now(), "lastTransitionTime": now()})
        };
        let amounts =
            json!({"cpu": "16", "memory": "64Gi", "pods": "110", "ephemeral-storage": "100Gi"});
        let node = serde_json::from_value(json!({
            "metadata": {"name": name, "labels": {
                "kubernetes.io/hostname": name, "kubernetes.io/arch": "amd64", "kubernetes.io/os": "linux"}},
            "status": {"capacity": amounts, "allocatable": amounts, "conditions": [
                condition("MemoryPressure", "False"), condition("DiskPressure", "False"),
                condition("PIDPressure", "False"), condition("Ready", "True")]},
        }))?;
        call(|| nodes.create(&params, &node)).await?;
        renew(world, name).await?;
        world.state().nodes.insert(name.clone());
    }
    Ok(names)
}

pub(crate) async fn run(world: &World, names: &[String]) -> Result<()> {
    let watching = world.watch::<Node>("").for_each(async |(node, is_gone)| {
        if is_gone {
            world.state().nodes.remove(&node.name_any());
        }
    });
    let renewing = async {
        let mut ticks = tokio::time::interval(RENEWAL / u32::try_from(names.len())?.max(1));
        for name in names.iter().cycle() {
            ticks.tick().await;
            if world.state().nodes.contains(name) {
                renew(world, name).await?;
            }
        }
        Ok(())
    };
    tokio::select! {
        () = watching => Ok(()),
        ended = renewing => ended,
    }
}

async fn renew(world: &World, node: &str) -> Result<()> {
    let time = clock().strftime("%FT%T%.6fZ").to_string();
    let lease = Patch::Apply(json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": node},
        "spec": {"holderIdentity": node, "leaseDurationSeconds": 40, "renewTime": time}}));
    let (leases, params) = (world.api::<Lease>("kube-node-lease"), PatchParams::apply("kubelet"));
    call(|| leases.patch(node, &params, &lease)).await.map(drop)
}
