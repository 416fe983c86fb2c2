//! Keeps the PVCs on which a guard has found somebody else's data, because that may be its last copy.
//!
//! The finding is noted on the PVC, since a drain may delete the pod that reports it. A noted PVC is never deleted with
//! the Cluster. Once the cluster has no use for it, it is released: it loses its labels, and stays until the user
//! deletes it.

use api::names::annotations::{FOREIGN_DATA, HOLDS};
use api::names::labels;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Client, ResourceExt};
use serde_json::{Map, Value, json};

use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::observe::pods::foreign_data::{is_accepted, refusal};
use crate::observe::state::ClusterState;

pub fn is_noted(claim: &PersistentVolumeClaim) -> bool {
    claim.annotations().contains_key(FOREIGN_DATA)
}

/// What the guard has said about this member's volume, unless it has accepted the volume since.
pub fn finding(current: &ClusterState, number: u32) -> Option<String> {
    let pod = current.pods.get(&number);
    if pod.is_some_and(|pod| is_accepted(pod)) {
        return None;
    }
    let noted = || current.claims.get(&number)?.annotations().get(FOREIGN_DATA).cloned();
    pod.and_then(|pod| refusal(pod)).or_else(noted)
}

/// Brings the notes up to date, and releases the noted PVCs that nothing uses.
pub async fn keep_volumes(client: &Client, current: &ClusterState) -> Result<(), Error> {
    let claims = Objects::<PersistentVolumeClaim>::new(client, &current.name.namespace);
    let staying = current.claims.iter().filter(|(_, it)| it.metadata.deletion_timestamp.is_none());
    for (&number, claim) in staying {
        let is_used = current.pods.contains_key(&number)
            || current.observed.record.members.contains_key(&number)
            || claim.annotations().contains_key(HOLDS);
        match finding(current, number) {
            Some(finding) if !is_used => release(client, current, claim, &finding).await?,
            finding if finding.is_some() != is_noted(claim) => {
                let change = json!({"metadata": {"annotations": {FOREIGN_DATA: finding}}});
                claims.patch(claim.as_ref(), change, "marking a claim").await?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Gives up the PVC without deleting it.
pub async fn release(
    client: &Client,
    current: &ClusterState,
    claim: &PersistentVolumeClaim,
    finding: &str,
) -> Result<(), Error> {
    let uid = current.cluster.uid().unwrap_or_default();
    let ours = labels::of_member("", "", "").into_keys();
    let removed: Map<String, Value> = ours.map(|key| (key, Value::Null)).collect();
    let owners: Vec<_> = claim.owner_references().iter().filter(|it| it.uid != uid).collect();
    let change = json!({"metadata": {
        "labels": removed, "annotations": {FOREIGN_DATA: finding}, "ownerReferences": owners,
    }});
    let claims = Objects::<PersistentVolumeClaim>::new(client, &current.name.namespace);
    claims.patch_unchanged(claim, change, "releasing a claim with foreign data").await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::observe::pods::fixture::{exited, guarded, refused_data};
    use crate::observe::pods::volumes::is_ours;
    use crate::observe::state::fixture::state;

    const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-kv-0003";

    fn server() -> FakeApiServer {
        let owner = json!({"apiVersion": "v1", "kind": "Cluster", "name": "kv", "uid": "u-1"});
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {
            "name": "data-kv-0003", "namespace": "shop", "uid": "c-3", "resourceVersion": "0",
            "labels": labels::of_member("kv", "u-1", "kv-0003"), "ownerReferences": [owner],
        }});
        FakeApiServer::with(&[(CLAIM, claim)])
    }

    /// The PVC after a reconcile in which its guard has this state, or in which it has no pod.
    async fn reconciled(server: &FakeApiServer, guard: Option<Value>) -> PersistentVolumeClaim {
        let stored = || serde_json::from_value(server.get(CLAIM).unwrap()).unwrap();
        let mut current = state(&json!({"size": 1}), &json!({}));
        current.claims.insert(3, Arc::new(stored()));
        current.pods.extend(guard.map(|guard| (3, Arc::new(guarded(&guard, &json!({}))))));
        let (client, _serving) = server.serve();
        keep_volumes(&client, &current).await.unwrap();
        stored()
    }

    #[tokio::test]
    async fn a_refused_volume_is_released_once_its_pod_is_gone() {
        let server = server();
        let claim = reconciled(&server, Some(refused_data())).await;
        assert!(is_noted(&claim) && is_ours(&claim, "u-1"));

        let claim = reconciled(&server, None).await;
        assert_eq!(claim.annotations()[FOREIGN_DATA], "it holds data of u-0");
        assert!(claim.labels().is_empty() && claim.owner_references().is_empty(), "{claim:?}");
        assert!(!is_ours(&claim, "u-1"));
    }

    #[tokio::test]
    async fn a_volume_that_was_emptied_and_accepted_is_like_any_other() {
        let server = server();
        reconciled(&server, Some(refused_data())).await;
        assert!(is_noted(&reconciled(&server, Some(exited(255))).await), "the node was off");
        assert!(!is_noted(&reconciled(&server, Some(exited(0))).await));

        server.changes();
        reconciled(&server, None).await;
        assert!(server.changes().is_empty());
    }
}
