//! Keeps one pod that pulls the image which the plan names, and deletes all others.

use std::sync::Arc;

#[cfg(test)]
use api::names::annotations;
use api::names::objects;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt};
use planner::ImageToPull;

use crate::apply::create_pod::create;
use crate::error::Error;
use crate::k8s::delete::remove;
use crate::k8s::objects::Objects;
use crate::k8s::owner::is_owned;
use crate::k8s::{is_unacceptable, message};
use crate::metrics::{IMAGE_PULL_BEGUN, IMAGE_PULL_ENDED, Metrics, StepResult};
use crate::observe::members::revisions::pulled_image;
use crate::observe::state::ClusterState;
use crate::resources::compute::IMAGE_PULL;
use crate::resources::image_pull::pull_pod;
use crate::spec::Effective;

/// Deletes pods that no longer serve the plan, then creates the one that it needs. Returns why the API server refuses
/// that pod, if so. `may_ask`: it has not refused such a pod a moment ago.
pub async fn follow_plan(
    client: &Client,
    metrics: &Metrics,
    cluster: &Effective,
    current: &ClusterState,
    wanted: Option<&ImageToPull>,
    may_ask: bool,
) -> Result<Option<String>, Error> {
    let node = |pod: &Pod| pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    let beside = wanted.and_then(|it| Some((it, current.pods.get(&it.number)?)));
    let beside = beside.filter(|(_, pod)| node(pod).is_some());
    let is_needed = |number: u32, pod: &Arc<Pod>| {
        beside.is_some_and(|(wanted, member)| {
            wanted.number == number
                && pulled_image(pod) == Some(&wanted.image.reference)
                && node(pod) == node(member)
        })
    };
    for (&number, pod) in &current.image_pulls {
        if !is_needed(number, pod) && pod.metadata.deletion_timestamp.is_none() {
            fault::point("before-end-trial");
            let name = objects::image_trial(&cluster.name.member(number));
            let removed = remove::<Pod>(client, &cluster.name.namespace, &cluster.uid, &name).await;
            let result = if removed.is_ok() { StepResult::Done } else { StepResult::Failed };
            metrics.step(IMAGE_PULL_ENDED, result);
            removed?;
            fault::point("after-end-trial");
        }
    }
    let Some((wanted, member)) = beside else { return Ok(None) };
    // The next pod gets the name once this one is gone.
    if current.image_pulls.contains_key(&wanted.number) || !may_ask {
        return Ok(None);
    }
    fault::point("before-try-image");
    let pod = pull_pod(cluster, wanted.number, member, &wanted.image);
    let pods = Objects::new(client, &cluster.name.namespace);
    let created = create(&pods, &pod, IMAGE_PULL, false).await;
    fault::point("after-try-image");
    let result = match &created {
        Ok(()) => StepResult::Done,
        Err(error) if matches!(error, Error::Conflict { .. }) || is_unacceptable(error) => {
            StepResult::NotYet
        }
        Err(_) => StepResult::Failed,
    };
    metrics.step(IMAGE_PULL_BEGUN, result);
    match created {
        // The cache may lag behind an earlier attempt.
        Err(Error::Conflict { .. }) => {
            let name = pod.name_any();
            let there = pods.get(&name, "reading a pod").await?;
            if there.is_none_or(|there| is_owned(&there.metadata, &cluster.uid)) {
                return Ok(None);
            }
            Err(Error::Clash { kind: "Pod", name })
        }
        Err(error) if is_unacceptable(&error) => Ok(Some(message(&error))),
        created => created.map(|()| None),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use http::StatusCode;
    use planner::{Image, Observed};
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::observe::etcd::EtcdState;
    use crate::spec::validate;

    const PODS: &str = "/api/v1/namespaces/shop/pods";

    fn pod(name: &str, spec: &Value) -> Value {
        let owner = json!({"apiVersion": "v1", "kind": "Cluster", "name": "orders", "uid": "u-1"});
        json!({"metadata": {"name": name, "namespace": "shop", "uid": name, "ownerReferences": [owner],
            "annotations": {annotations::IMAGE: "etcd:v3.7.3"}}, "spec": spec})
    }

    /// A member on a node, with pods that pull the image for these members.
    fn current(pulls: &[u32]) -> ClusterState {
        let object = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3}});
        let cluster: api::resources::Cluster = serde_json::from_value(object).unwrap();
        let tolerations = json!([{"key": "etcd", "operator": "Exists", "effect": "NoExecute"}]);
        let spec = json!({"nodeName": "n1", "priorityClassName": "high", "tolerations": tolerations,
            "containers": []});
        let read = |name: &str| Arc::new(serde_json::from_value(pod(name, &spec)).unwrap());
        ClusterState {
            name: validate(&cluster).followed.name,
            cluster: Arc::new(cluster),
            pods: BTreeMap::from([(2, read("orders-0002"))]),
            claims: BTreeMap::new(),
            image_pulls: pulls
                .iter()
                .map(|it| (*it, read(&format!("orders-000{it}-trial"))))
                .collect(),
            copied: None,
            etcd: EtcdState { answers: BTreeMap::new(), ..EtcdState::default() },
            observed: Observed::default(),
            restore_request: None,
            certificates: Arc::default(),
        }
    }

    async fn follow(
        table: &FakeApiServer,
        current: &ClusterState,
        image: Option<&str>,
    ) -> Result<Option<String>, Error> {
        counted(table, current, image, &mut telemetry::Metrics::new("etcd_operator", "0")).await
    }

    async fn counted(
        table: &FakeApiServer,
        current: &ClusterState,
        image: Option<&str>,
        all: &mut telemetry::Metrics,
    ) -> Result<Option<String>, Error> {
        let metrics = Metrics::register(all.registry());
        let (client, _server) = table.serve();
        let version = "3.7.3".parse().unwrap();
        let image = image.map(|it| Image { reference: it.into(), version });
        let wanted = image.map(|image| ImageToPull { number: 2, image });
        follow_plan(&client, &metrics, &validate(&current.cluster), current, wanted.as_ref(), true)
            .await
    }

    #[tokio::test]
    async fn the_image_is_pulled_on_the_member_s_node_by_a_pod_that_may_run_there() {
        let table = FakeApiServer::default();
        assert_eq!(follow(&table, &current(&[]), Some("etcd:v3.7.3")).await.unwrap(), None);
        let pod = table.get(&format!("{PODS}/orders-0002-trial")).unwrap();
        assert_eq!(pod["metadata"]["annotations"][annotations::PULLED_IMAGE], "etcd:v3.7.3");
        let spec = &pod["spec"];
        assert_eq!((&spec["nodeName"], &spec["priorityClassName"]), (&json!("n1"), &json!("high")));
        assert_eq!(spec["tolerations"][0]["key"], "etcd");
    }

    #[tokio::test]
    async fn pulls_are_counted_under_the_names_of_the_first_release() {
        let mut all = telemetry::Metrics::new("etcd_operator", "0");
        let table = FakeApiServer::default();
        counted(&table, &current(&[1]), Some("etcd:v3.7.3"), &mut all).await.unwrap();
        let text = all.encode().unwrap();
        for step in ["TryImage", "EndTrial"] {
            let line = format!("etcd_operator_steps_total{{step=\"{step}\",outcome=\"Done\"}} 1");
            assert!(text.contains(&line), "{text}");
        }
    }

    #[tokio::test]
    async fn a_refusal_is_no_failure_and_another_owner_s_pod_is_left_alone() {
        let table = FakeApiServer::default();
        table.judge(PODS, |_| Some((StatusCode::FORBIDDEN, "exceeded quota")));
        let refusal = follow(&table, &current(&[]), Some("etcd:v3.7.3")).await.unwrap();
        assert!(refusal.unwrap().contains("exceeded quota"));
        let path = format!("{PODS}/orders-0002-trial");
        let table = FakeApiServer::with(&[(&path, json!({"metadata": {"name": "theirs"}}))]);
        let clash = follow(&table, &current(&[]), Some("etcd:v3.7.3")).await;
        assert!(matches!(clash, Err(Error::Clash { .. })), "{clash:?}");
    }

    #[tokio::test]
    async fn pods_that_pull_what_is_not_needed_are_deleted() {
        let there = |numbers: &[u32]| {
            let name = |number: &u32| format!("orders-000{number}-trial");
            let all = numbers.iter().map(|it| (format!("{PODS}/{}", name(it)), name(it)));
            let all: Vec<_> = all.map(|(path, name)| (path, pod(&name, &json!({})))).collect();
            let all: Vec<_> = all.iter().map(|(path, pod)| (path.as_str(), pod.clone())).collect();
            FakeApiServer::with(&all)
        };
        for (image, left) in [(Some("etcd:v3.7.3"), 1), (Some("etcd:v3.7.4"), 0), (None, 0)] {
            let table = there(&[1, 2]);
            follow(&table, &current(&[1, 2]), image).await.unwrap();
            assert_eq!(table.list(PODS).len(), left, "{image:?}");
        }
    }
}
