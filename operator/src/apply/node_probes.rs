//! Creates and deletes [probes](crate::observe::members::node_probes). A failure is only logged: without a probe, the operator
//! waits for the node's next heartbeat.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt};

use crate::k8s::objects::Objects;
use crate::observe::members::node_probes::NodeProbes;
use crate::resources::compute::IMAGE_PULL;
use crate::resources::node_probe::probe_pod;
use crate::spec::Spec;

/// Deletes those in `there` that are not awaited, and creates the wanted ones. The members' pods must have been read
/// from the API server before, since a probe proves nothing about a later deletion.
pub async fn follow(
    client: &Client,
    cluster: &Spec,
    probes: &mut NodeProbes,
    there: &[Arc<Pod>],
    now: Timestamp,
) {
    let (pods, name) = (Objects::<Pod>::new(client, &cluster.name.namespace), &cluster.name.name);
    for pod in there.iter().filter(|it| it.metadata.deletion_timestamp.is_none()) {
        if !probes.awaits(pod)
            && let Err(error) = pods.delete(pod.as_ref(), "deleting a node probe").await
        {
            tracing::warn!(name, error = error.message(), "cannot delete a node probe");
        }
    }
    for (number, node) in probes.wanted(now) {
        let pod = IMAGE_PULL.add_to(&probe_pod(cluster, number, &node));
        let created = pods.create(&pod, "creating a node probe").await;
        if let Err(error) = &created {
            let error = error.message();
            tracing::info!(name, node, error, "no node probe, so waiting for a heartbeat");
        }
        probes.note_created(number, created.ok().and_then(|pod| pod.uid()), now);
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use jiff::SignedDuration;
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::spec::validate;

    const PODS: &str = "/api/v1/namespaces/shop/pods";
    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn cluster() -> crate::spec::Effective {
        let metadata = json!({"name": "orders", "namespace": "shop", "uid": "u-1"});
        validate(
            &serde_json::from_value(json!({"metadata": metadata, "spec": {"size": 3}})).unwrap(),
        )
    }

    /// The pods on this server, as the cache would have them.
    fn cached(server: &FakeApiServer, status: &Value) -> Vec<Arc<Pod>> {
        let read = |mut pod: Value| {
            pod["metadata"]["name"] = json!("generated-1");
            pod["status"] = status.clone();
            Arc::new(serde_json::from_value(pod).unwrap())
        };
        server.list(PODS).into_iter().map(read).collect()
    }

    #[tokio::test]
    async fn a_probe_is_created_once_and_deleted_when_its_kubelet_has_reported() {
        let server = FakeApiServer::default();
        let (client, _serving) = server.serve();
        let mut probes = NodeProbes::default();
        for _ in 0..2 {
            probes.want(2, "rack-7".into());
            follow(&client, &cluster(), &mut probes, &cached(&server, &json!({})), NOW).await;
        }
        assert_eq!(server.changes(), [format!("POST {PODS}")]);
        assert_eq!(server.list(PODS)[0]["spec"]["nodeName"], "rack-7");

        let reported = cached(&server, &json!({"startTime": "2026-11-24T03:00:09Z"}));
        probes.note_answers(&reported);
        probes.want(2, "rack-7".into());
        follow(&client, &cluster(), &mut probes, &reported, NOW).await;
        assert!(server.list(PODS).is_empty());
    }

    #[tokio::test]
    async fn two_more_probes_follow_an_unanswered_one_and_a_report_on_any_of_them_counts() {
        let server = FakeApiServer::default();
        let (client, _serving) = server.serve();
        let mut probes = NodeProbes::default();
        probes.want(2, "rack-7".into());
        for (second, expected) in [(0, 1), (0, 1), (1, 2), (2, 3), (60, 3)] {
            let (there, now) =
                (cached(&server, &json!({})), NOW + SignedDuration::from_secs(second));
            follow(&client, &cluster(), &mut probes, &there, now).await;
            assert_eq!(server.list(PODS).len(), expected);
            assert_eq!(probes.has_more(), expected < 3);
        }
        assert!(!probes.is_answered(2));
        let reported = cached(&server, &json!({"startTime": "2026-11-24T03:00:09Z"}));
        probes.note_answers(&reported[..1]);
        assert!(probes.is_answered(2));
        assert!(!reported.iter().any(|pod| probes.awaits(pod)));
    }

    #[tokio::test]
    async fn a_restarted_operator_deletes_the_probes_of_the_one_before() {
        let server = FakeApiServer::default();
        let (client, _serving) = server.serve();
        let mut probes = NodeProbes::default();
        probes.want(2, "rack-7".into());
        follow(&client, &cluster(), &mut probes, &[], NOW).await;
        follow(&client, &cluster(), &mut NodeProbes::default(), &cached(&server, &json!({})), NOW)
            .await;
        assert!(server.list(PODS).is_empty());
    }

    #[tokio::test]
    async fn a_refused_probe_is_not_tried_again_and_proves_nothing() {
        let server = FakeApiServer::default();
        server.refuse(&format!("POST {PODS}"), StatusCode::FORBIDDEN, "exceeded quota");
        let (client, _serving) = server.serve();
        let mut probes = NodeProbes::default();
        for now in [NOW, Timestamp::MAX] {
            probes.want(2, "rack-7".into());
            follow(&client, &cluster(), &mut probes, &[], now).await;
        }
        assert_eq!(server.changes().len(), 1);
        assert!(!probes.is_answered(2));
    }
}
