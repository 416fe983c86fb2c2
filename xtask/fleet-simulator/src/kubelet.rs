//! Scheduler and kubelet: binds pods, and reports the states that their containers would have.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use api::names::labels;
use futures::StreamExt;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::ResourceExt;
use kube::api::{DeleteParams, PostParams, Preconditions};
use serde_json::{Value, json};

use crate::controllers::publish;
use crate::world::{
    EtcdCluster, HANGS, Member, MemberPod, REVISION, State, World, call, id, now, spawn,
};

/// The first address of a pod.
const PODS: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 1);
const DRILL_TAKES: Duration = Duration::from_secs(2);

pub(crate) async fn run(world: &Arc<World>) -> Result<()> {
    let mut pods = Box::pin(world.watch::<Pod>("app=etcd"));
    while let Some((pod, is_gone)) = pods.next().await {
        let (world, pod) = (Arc::clone(world), Arc::new(pod));
        let uid = pod.labels().get(labels::CLUSTER_UID).cloned().unwrap_or_default();
        if is_gone {
            forget(&mut world.state(), &uid, &pod);
        } else if pod.metadata.deletion_timestamp.is_some() {
            spawn(async move { remove(&world, &pod).await });
        } else if pod
            .labels()
            .get(labels::COMPONENT)
            .is_some_and(|it| it == labels::COMPONENT_DRILL)
        {
            if pod.status.as_ref().is_some_and(|it| it.container_statuses.is_none()) {
                spawn(async move { drill(&world, &pod).await });
            }
        } else if place(&mut world.state(), &uid, &pod) == Some(true) {
            spawn(async move { start(&world, &uid, &pod).await });
        }
    }
    Ok(())
}

fn flag(pod: &Pod, name: &str) -> Option<String> {
    let args = pod.spec.as_ref()?.containers.first()?.args.as_ref()?;
    args.iter().find_map(|arg| Some(arg.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

/// Gives a new pod an address, and a node without another member of its cluster. Returns whether it is new.
fn place(state: &mut State, uid: &str, pod: &Pod) -> Option<bool> {
    let cluster = state.clusters.entry(uid.to_owned()).or_insert_with(|| EtcdCluster {
        namespace: pod.namespace().unwrap_or_default(),
        name: pod.labels().get(labels::CLUSTER).cloned().unwrap_or_default(),
        version: pod.annotations().get("etcd.version").cloned().unwrap_or_default(),
        ..EtcdCluster::default()
    });
    let (name, own) = (pod.name_any(), pod.uid()?);
    if let Some(known) = cluster.pods.get_mut(&name).filter(|known| known.uid == own) {
        known.hangs = pod.annotations().contains_key(HANGS);
        return Some(false);
    }
    let peer_url = flag(pod, "--initial-advertise-peer-urls")?;
    state.pods_started += 1;
    let ip = IpAddr::from(Ipv4Addr::from(PODS.to_bits() + state.pods_started));
    let skipped = usize::try_from(id(&own) % u64::try_from(state.nodes.len().max(1)).ok()?).ok()?;
    let mut nodes = state.nodes.iter().chain(&state.nodes).skip(skipped);
    let node = nodes.find(|node| cluster.pods.values().all(|other| other.node != **node))?.clone();
    if cluster.members.is_empty() {
        let first = Member { peer_url: peer_url.clone(), is_learner: false, name: String::new() };
        cluster.members.insert(id(&peer_url), first);
    }
    cluster
        .pods
        .insert(name, MemberPod { uid: own, ip, node, peer_url, hangs: false, gated: None });
    state.addresses.insert(ip, uid.to_owned());
    Some(true)
}

fn forget(state: &mut State, uid: &str, pod: &Pod) -> Option<()> {
    let (pods, name) = (&mut state.clusters.get_mut(uid)?.pods, pod.name_any());
    let ip = pods.get(&name).filter(|known| Some(&known.uid) == pod.metadata.uid.as_ref())?.ip;
    pods.remove(&name);
    state.addresses.remove(&ip).map(drop)
}

fn member_pod<'a>(state: &'a mut State, uid: &str, pod: &Pod) -> Option<&'a mut MemberPod> {
    state.clusters.get_mut(uid)?.pods.get_mut(&pod.name_any())
}

async fn start(world: &World, uid: &str, pod: &Arc<Pod>) -> Result<()> {
    let placed = member_pod(&mut world.state(), uid, pod).map(|it| (it.node.clone(), it.ip));
    let Some((node, ip)) = placed else { return Ok(()) };
    let (pods, name) = (world.api::<Pod>(&pod.namespace().unwrap_or_default()), pod.name_any());
    let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": node}});
    let params = PostParams::default();
    call(|| pods.create_subresource::<Value, Value>("binding", &name, &params, &binding)).await?;
    world.set_status(pod.as_ref(), status(pod, ip, false)?).await?;
    if let Some(known) = member_pod(&mut world.state(), uid, pod) {
        known.gated = Some(Arc::clone(pod));
    }
    publish(world, uid).await?;
    open_gates(world, uid).await
}

/// Starts etcd in the pods whose members are listed, as their guards would.
pub(crate) async fn open_gates(world: &World, uid: &str) -> Result<()> {
    let mut started = Vec::new();
    if let Some(cluster) = world.state().clusters.get_mut(uid) {
        for (name, known) in &mut cluster.pods {
            if let Some(member) = cluster.members.get_mut(&id(&known.peer_url))
                && let Some(pod) = known.gated.take()
            {
                member.name.clone_from(name);
                started.push((pod, known.ip));
            }
        }
    }
    for (pod, ip) in started {
        world.set_status(pod.as_ref(), status(&pod, ip, true)?).await?;
    }
    Ok(())
}

/// With the fields that a kubelet reports, because they take memory in the operator.
fn status(pod: &Pod, ip: IpAddr, runs: bool) -> Result<Value> {
    let spec = pod.spec.as_ref().context("a pod without a spec")?;
    let all = |containers: &[Container], state: Value| -> Vec<Value> {
        let one = |it: &Container| {
            let mounts = it.volume_mounts.iter().flatten();
            let mounts: Vec<_> =
                mounts.map(|it| json!({"name": it.name, "mountPath": it.mount_path})).collect();
            json!({"name": it.name, "image": it.image, "imageID": format!("sha256:{:064x}", id(&it.name)),
                "containerID": format!("containerd://{:064x}", id(&pod.name_any())), "ready": runs, "started": runs,
                "restartCount": 0, "state": state, "lastState": {}, "volumeMounts": mounts, "resources": it.resources,
                "user": {"linux": {"uid": 65532, "gid": 65532, "supplementalGroups": [65532]}}})
        };
        containers.iter().map(one).collect()
    };
    let running = json!({"running": {"startedAt": now()}});
    let (guard, etcd) = if runs {
        (
            json!({"terminated": {"exitCode": 0, "reason": "Completed", "startedAt": now(), "finishedAt": now()}}),
            running,
        )
    } else {
        (running, json!({"waiting": {"reason": "PodInitializing"}}))
    };
    let conditions = [("PodReadyToStartContainers", true), ("Initialized", runs), ("Ready", runs)];
    let conditions =
        conditions.into_iter().chain([("ContainersReady", runs), ("PodScheduled", true)]);
    let conditions = conditions.map(|(kind, holds)| {
        json!({"type": kind, "status": if holds { "True" } else { "False" }, "lastTransitionTime": now()})
    });
    Ok(json!({
        "phase": if runs { "Running" } else { "Pending" }, "conditions": conditions.collect::<Vec<_>>(),
        "hostIP": "10.0.0.1", "podIP": ip, "podIPs": [{"ip": ip}], "startTime": now(),
        "initContainerStatuses": all(spec.init_containers.as_deref().unwrap_or_default(), guard),
        "containerStatuses": all(&spec.containers, etcd),
    }))
}

async fn drill(world: &World, pod: &Pod) -> Result<()> {
    tokio::time::sleep(DRILL_TAKES).await;
    let report = json!({"result": "Proven", "message": "simulated", "seconds": 1.0, "keys": 1, "compared": 1,
        "backup": crate::sidecar::backup_id(0), "revision": REVISION});
    let drill = json!({"name": "drill", "image": "", "imageID": "", "ready": false, "restartCount": 0,
        "state": {"terminated": {"exitCode": 0, "message": report.to_string()}}});
    world.set_status(pod, json!({"phase": "Succeeded", "containerStatuses": [drill]})).await
}

async fn remove(world: &World, pod: &Pod) -> Result<()> {
    let (pods, name) = (world.api::<Pod>(&pod.namespace().unwrap_or_default()), pod.name_any());
    let this = Preconditions { uid: pod.uid(), resource_version: None };
    let params = DeleteParams::default().grace_period(0).preconditions(this);
    call(|| pods.delete(&name, &params)).await.map(drop)
}
