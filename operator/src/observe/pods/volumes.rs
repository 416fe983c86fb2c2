//! The `PersistentVolumeClaims` of the members.
//!
//! A `PersistentVolumeClaim` that does not exist means that the member's data is lost. So before a
//! change, those of known members are also read by name: the list selects by labels, and the user
//! may have removed them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::names::{annotations, labels, objects};
use api::resources::quantity::bytes;
use futures::future::try_join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use planner::names::ClusterName;
use planner::{MemberVolume, NodeState};

use crate::clock;
use crate::error::Error;
use crate::k8s::owner::is_owned;
use crate::k8s::watches::{Caches, ReadFrom};
use crate::k8s::{is_refused, with_timeout};
use crate::observe::nodes::Nodes;
use crate::observe::scheduling::{is_cordoned, is_selected};
use crate::resources::mounts::DATA_VOLUME;
use crate::spec::{Effective, size};

pub type MemberVolumes = BTreeMap<u32, Arc<PersistentVolumeClaim>>;

/// The name of a member's `PersistentVolumeClaim` is this and the member's name.
const PREFIX: &str = "data-";

/// The `PersistentVolumeClaims` with this cluster UID in their labels.
pub async fn labelled(
    client: &Client,
    caches: &Caches,
    name: &ClusterName,
    uid: &str,
    from: ReadFrom,
) -> Result<MemberVolumes, Error> {
    let candidates = match from {
        ReadFrom::Cached => caches.claims.in_namespace(&name.namespace, |head| head.is_of_uid(uid)),
        ReadFrom::Fresh => {
            let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &name.namespace);
            let ours = ListParams::default().labels(&format!("{}={uid}", labels::CLUSTER_UID));
            let claims = with_timeout("listing the claims", api.list(&ours)).await?;
            claims.items.into_iter().map(Arc::new).collect()
        }
    };
    let numbered = |claim: Arc<PersistentVolumeClaim>| {
        let number = name.number(claim.name_any().strip_prefix(PREFIX)?)?;
        Some((number, claim))
    };
    Ok(candidates
        .into_iter()
        .filter(|claim| claim.labels().get(labels::CLUSTER_UID).is_some_and(|it| it == uid))
        .filter_map(numbered)
        .collect())
}

/// Adds `PersistentVolumeClaims` of these members that exist without the labels.
pub async fn find(
    client: &Client,
    name: &ClusterName,
    uid: &str,
    numbers: impl Iterator<Item = u32>,
    claims: &mut MemberVolumes,
) -> Result<(), Error> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &name.namespace);
    let missed: BTreeSet<u32> = numbers.filter(|number| !claims.contains_key(number)).collect();
    let asked = missed.into_iter().map(|number| {
        let (api, claim) = (&api, objects::data_claim(&name.member(number)));
        async move {
            let there = with_timeout("reading a claim", api.get_opt(&claim)).await?;
            Ok::<_, Error>((number, there.filter(|claim| is_ours(claim, uid))))
        }
    });
    let found = try_join_all(asked.collect::<Vec<_>>()).await?;
    claims.extend(found.into_iter().filter_map(|(number, claim)| Some((number, Arc::new(claim?)))));
    Ok(())
}

/// Whether a `PersistentVolumeClaim` with a member's name is this cluster's. One without an owner
/// and without the label counts as ours, since its data must not count as lost, unless it was
/// released because of foreign data.
pub fn is_ours(claim: &PersistentVolumeClaim, uid: &str) -> bool {
    if let Some(owner) = claim.labels().get(labels::CLUSTER_UID) {
        return owner == uid;
    }
    let is_released = claim.annotations().contains_key(annotations::FOREIGN_DATA);
    claim.owner_references().is_empty() && !is_released || is_owned(&claim.metadata, uid)
}

/// The members' volumes in the form that the planner reads. A `PersistentVolume` is read only if
/// its pod has no node.
pub async fn read(
    client: &Client,
    caches: &Caches,
    claims: &MemberVolumes,
    pods: &BTreeMap<u32, Arc<Pod>>,
    nodes: &Nodes,
) -> Result<BTreeMap<u32, MemberVolume>, Error> {
    let mut volumes = BTreeMap::new();
    for (&number, claim) in claims {
        let waits = pods.get(&number).is_some_and(|pod| is_unscheduled(pod));
        let hosts = if waits { hosts(client, caches, claim).await? } else { None };
        let volume = MemberVolume {
            terminating: claim.metadata.deletion_timestamp.is_some(),
            holds: holds(claim),
            node_away: hosts.as_ref().and_then(|hosts| away(hosts, nodes)),
            is_closed: hosts.as_ref().is_some_and(|hosts| are_closed(hosts, nodes)),
        };
        volumes.insert(number, volume);
    }
    Ok(volumes)
}

/// Whether the pod waits for a `PersistentVolumeClaim` that does not exist any more, so that its
/// data is lost.
pub fn has_lost_its_claim(pod: &Pod, claim: Option<&Arc<PersistentVolumeClaim>>) -> bool {
    claim.is_none() && is_on_a_claim(pod) && is_unscheduled(pod)
}

/// The etcd cluster whose data is on the volumes, if they agree. It identifies a cluster whose
/// status was lost or whose namespace was restored. The members can then return without a quorum.
///
/// The first member of a restore does not count: the planner knows it by an ID that is not recorded yet.
pub fn cluster_id(
    volumes: &BTreeMap<u32, MemberVolume>,
    restore: Option<&planner::Restore>,
) -> Option<u64> {
    let earlier = volumes.range(..restore.map_or(u32::MAX, |restore| restore.first));
    let held: BTreeSet<u64> = earlier.filter_map(|(_, volume)| volume.holds).collect();
    held.first().copied().filter(|id| held.len() == 1 && *id != 0)
}

/// The etcd cluster whose data is on the volume. An ID that cannot be read stands for an unknown
/// cluster.
fn holds(claim: &PersistentVolumeClaim) -> Option<u64> {
    let id = claim.annotations().get(annotations::HOLDS)?;
    Some(u64::from_str_radix(id, 16).unwrap_or_default())
}

pub fn is_unscheduled(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_none())
}

pub fn is_on_a_claim(pod: &Pod) -> bool {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    volumes
        .into_iter()
        .any(|volume| volume.name == DATA_VOLUME && volume.persistent_volume_claim.is_some())
}

/// The nodes on which a local or zonal volume can be used. None for other volumes, and if the operator may not read
/// volumes or nodes.
async fn hosts(
    client: &Client,
    caches: &Caches,
    claim: &PersistentVolumeClaim,
) -> Result<Option<Vec<Arc<Node>>>, Error> {
    let Some(known) = &caches.nodes else { return Ok(None) };
    let Some(name) = claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()) else {
        return Ok(None);
    };
    Ok(read_volume(client, &name).await?.and_then(|volume| hosts_among(known.state(), &volume)))
}

/// `None` also if the operator may not read volumes, as one of a single namespace may not.
pub async fn read_volume(client: &Client, name: &str) -> Result<Option<PersistentVolume>, Error> {
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    match with_timeout("reading a volume", volumes.get_opt(name)).await {
        Err(error) if is_refused(&error) => Ok(None),
        read => read,
    }
}

fn hosts_among(mut nodes: Vec<Arc<Node>>, volume: &PersistentVolume) -> Option<Vec<Arc<Node>>> {
    let selector = volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?;
    nodes.retain(|node| is_selected(node, selector));
    Some(nodes)
}

/// The state of these nodes, if none of them is ready. `Gone` only if all of them are.
fn away(hosts: &[Arc<Node>], nodes: &Nodes) -> Option<NodeState> {
    let states: Vec<NodeState> = hosts.iter().map(|node| nodes.state(&node.name_any())).collect();
    if states.iter().any(NodeState::works) {
        return None;
    }
    Some(states.into_iter().find(|state| *state != NodeState::Gone).unwrap_or(NodeState::Gone))
}

/// Whether each of these nodes accepts no pods now, or has only just come back.
pub fn are_closed(hosts: &[Arc<Node>], nodes: &Nodes) -> bool {
    let is_closed = |node: &Arc<Node>| {
        let back = nodes.ready_since(&node.name_any());
        is_cordoned(node) || back.is_some_and(|back| clock::now().duration_since(back) < JUST_BACK)
    };
    !hosts.is_empty() && hosts.iter().all(is_closed)
}

/// The scheduler tries a pod again within this time.
const JUST_BACK: SignedDuration = SignedDuration::from_mins(1);

/// Whether a `PersistentVolumeClaim` without a volume requests another size than the spec.
/// Kubernetes rejects a change of such a request.
pub fn asks_for_another_size(cluster: &Effective, claim: &PersistentVolumeClaim) -> bool {
    let wanted = cluster.storage.as_ref().and_then(size).and_then(bytes);
    let is_pending = claim.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Pending");
    is_pending && wanted.is_some() && requested(claim).and_then(bytes) != wanted
}

/// Since when the PVC has had this condition, if for two minutes. A kubelet resizes online within 90 seconds.
pub fn lasting(claim: &PersistentVolumeClaim, type_: &str) -> Option<Timestamp> {
    let mut conditions = claim.status.as_ref()?.conditions.iter().flatten();
    let found = conditions.find(|it| it.type_ == type_ && it.status == "True")?;
    let since = found.last_transition_time.as_ref()?.0;
    (clock::now().duration_since(since) >= SignedDuration::from_mins(2)).then_some(since)
}

/// Whether a pending resize of the file system needs a new pod. `Some(false)` if this pod is that new one.
pub fn needs_remount(claim: Option<&PersistentVolumeClaim>, pod: &Pod) -> Option<bool> {
    let claim = claim.filter(|claim| claim.metadata.deletion_timestamp.is_none())?;
    Some(pod.creation_timestamp()?.0 <= lasting(claim, "FileSystemResizePending")?)
}

pub(crate) fn requested(claim: &PersistentVolumeClaim) -> Option<&str> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    requests.get("storage").map(|quantity| quantity.0.as_str())
}

#[cfg(test)]
mod tests {
    use crate::clock;
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    fn claim(labels: &serde_json::Value, owners: &serde_json::Value) -> PersistentVolumeClaim {
        serde_json::from_value(json!({"metadata": {
            "name": "data-orders-0003", "labels": labels, "ownerReferences": owners,
        }}))
        .unwrap()
    }

    #[test]
    fn a_claim_without_an_owner_counts_as_ours_and_one_of_another_owner_does_not() {
        let owner = |uid: &str| json!([{"apiVersion": "v1", "kind": "Cluster", "name": "orders", "uid": uid}]);
        for (labels, owners, ours) in [
            (json!({"etcd.coreos.com/cluster-uid": "u-1"}), json!([]), true),
            (json!({"etcd.coreos.com/cluster-uid": "u-0"}), json!([]), false),
            (json!({"etcd.coreos.com/cluster-uid": "u-0"}), owner("u-1"), false),
            (json!({}), owner("u-1"), true),
            (json!({}), owner("u-0"), false),
            (json!({}), json!([]), true),
        ] {
            assert_eq!(is_ours(&claim(&labels, &owners), "u-1"), ours, "{labels} {owners}");
        }
    }

    #[test]
    fn an_annotation_of_the_claim_names_the_etcd_cluster_whose_data_is_on_the_volume() {
        let mut claim = claim(&json!({}), &json!([]));
        assert_eq!(holds(&claim), None);
        claim.annotations_mut().insert(annotations::HOLDS.into(), "c1a5".into());
        assert_eq!(holds(&claim), Some(0xc1a5));
        claim.annotations_mut().insert(annotations::HOLDS.into(), "yes".into());
        assert_eq!(holds(&claim), Some(0), "there is data of an unknown cluster");
    }

    #[test]
    fn volumes_that_agree_identify_a_cluster_without_a_status() {
        let identified = |held: &[Option<u64>]| {
            let claim = |holds: &Option<u64>| MemberVolume {
                terminating: false,
                holds: *holds,
                node_away: None,
                is_closed: false,
            };
            cluster_id(&(0..).zip(held.iter().map(claim)).collect(), None)
        };
        assert_eq!(identified(&[Some(0xc1), None, Some(0xc1)]), Some(0xc1));
        assert_eq!(identified(&[Some(0xc1), Some(0xc2)]), None);
        assert_eq!(identified(&[Some(0)]), None, "the annotation cannot be read");
    }

    #[test]
    fn a_volume_is_away_once_all_nodes_that_can_use_it_are() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let node = |(name, zone, ready, since): (&str, &str, &str, i64)| -> Arc<Node> {
            let ready = json!({"type": "Ready", "status": ready, "lastTransitionTime": at(since)});
            let metadata = json!({"name": name, "labels": {"host": name, "zone": zone}});
            let node = json!({"metadata": metadata, "status": {"conditions": [ready]}});
            Arc::new(serde_json::from_value(node).unwrap())
        };
        let all = [
            ("a1", "a", "Unknown", 1),
            ("a2", "a", "Unknown", 2),
            ("b1", "b", "Unknown", 3),
            ("b2", "b", "True", 4),
        ]
        .map(node);
        for (key, value, expected) in [
            ("zone", "a", Some(NodeState::Away(at(1)))),
            ("zone", "b", None),
            ("zone", "deleted", Some(NodeState::Gone)),
            ("host", "b1", Some(NodeState::Away(at(3)))),
            ("host", "b2", None),
        ] {
            let terms =
                json!([{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]);
            let volume =
                json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}});
            let hosts = hosts_among(all.to_vec(), &serde_json::from_value(volume).unwrap());
            assert_eq!(away(&hosts.unwrap(), &Nodes::of(&all)), expected, "{value}");
        }
        assert_eq!(hosts_among(all.to_vec(), &PersistentVolume::default()), None);
    }

    #[test]
    fn a_node_that_is_drained_or_has_just_come_back_takes_no_pods() {
        let closed = |unschedulable: bool, back: Timestamp| {
            let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": back});
            let node: Node = serde_json::from_value(json!({"metadata": {"name": "rack-7"},
                "spec": {"unschedulable": unschedulable}, "status": {"conditions": [ready]}}))
            .unwrap();
            let nodes = Nodes::of(std::slice::from_ref(&node));
            are_closed(&[Arc::new(node)], &nodes)
        };
        let long_ago = "2026-11-24T10:00:00Z".parse().unwrap();
        assert!(!closed(false, long_ago));
        assert!(closed(true, long_ago));
        assert!(closed(false, clock::now()));
    }

    #[test]
    fn the_pod_shows_whether_its_data_is_on_a_claim() {
        let pod = |volume| -> Pod {
            serde_json::from_value(json!({"spec": {"containers": [], "volumes": [volume]}}))
                .unwrap()
        };
        let of_claim = json!({"name": "etcd-data", "persistentVolumeClaim": {"claimName": "c"}});
        assert!(is_on_a_claim(&pod(of_claim)));
        assert!(!is_on_a_claim(&pod(json!({"name": "etcd-data", "emptyDir": {}}))));
        assert!(is_unscheduled(&pod(json!({"name": "x"}))));
    }
}
