//! Creating pods.

use k8s_openapi::api::core::v1::Pod;

use crate::apply::quota::is_exceeded;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::{is_unacceptable, message};
use crate::resources::{compute::ComputeResources, no_proxy};

/// Creates a pod, or only asks whether it could be created. Containers for which the spec names no CPU and memory get
/// these amounts, or none if Kubernetes refuses the pod with them and takes it without.
pub async fn create(
    pods: &Objects<Pod>,
    pod: &Pod,
    amounts: ComputeResources,
    dry_run: bool,
) -> Result<(), Error> {
    let complete = amounts.add_to(pod);
    match post(pods, &complete, dry_run).await {
        Err(refusal) if complete != *pod && is_unacceptable(&refusal) => {
            match post(pods, pod, dry_run).await {
                // Only room is missing, which a pod that leaves may make.
                Err(error) if is_exceeded(&error) && !is_exceeded(&refusal) => Err(error),
                // The namespace wants amounts, so what keeps the pod out is said of the pod that has them.
                Err(error) if is_unacceptable(&error) && is_about_amounts(&error) => Err(refusal),
                created => created,
            }
        }
        created => created,
    }
}

fn is_about_amounts(error: &Error) -> bool {
    let message = message(error).to_lowercase();
    ["cpu", "memory", "resources"].iter().any(|word| message.contains(word))
}

/// Whether a webhook has refused a dry run as such.
pub fn lacks_dry_runs(error: &Error) -> bool {
    message(error).contains("does not support dry run")
}

/// Whether Kubernetes would take just this pod.
pub async fn is_taken(pods: &Objects<Pod>, pod: &Pod) -> bool {
    post(pods, pod, true).await.is_ok()
}

async fn post(pods: &Objects<Pod>, pod: &Pod, dry_run: bool) -> Result<(), Error> {
    let what = "creating a pod";
    // Only a dry run shows what webhooks add.
    let has_proxy = match pods.dry_run(pod, what).await {
        Err(error) if !dry_run && lacks_dry_runs(&error) => false,
        admitted => no_proxy::is_needed(&admitted?),
    };
    let pod = if has_proxy { &no_proxy::add_to(pod.clone()) } else { pod };
    if dry_run { Ok(()) } else { pods.create(pod, what).await.map(drop) }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::resources::compute::MEMBER;

    const PODS: &str = "/api/v1/namespaces/shop/pods";

    /// What becomes of a pod where Kubernetes refuses those with too little CPU, and others with `refusal`.
    async fn created(
        resources: Option<Value>,
        refusal: Option<&'static str>,
    ) -> Result<Value, String> {
        let table = FakeApiServer::default();
        let answer = move |pod: &Value| {
            let asks = !pod["spec"]["containers"][0]["resources"]["requests"].is_null();
            let why = if asks { Some("minimum cpu usage is 100m") } else { refusal };
            why.map(|why| (StatusCode::FORBIDDEN, why))
        };
        table.judge(PODS, answer);
        let (client, _server) = table.serve();
        let container = json!({"name": "etcd", "resources": resources});
        let pod = json!({"metadata": {"name": "kv-0000"}, "spec": {"containers": [container]}});
        let pod = serde_json::from_value(pod).unwrap();
        let created = create(&Objects::new(&client, "shop"), &pod, MEMBER, false).await;
        let there = table.get(&format!("{PODS}/kv-0000"));
        created.map(|()| there.unwrap()).map_err(|error| error.message())
    }

    #[tokio::test]
    async fn amounts_that_nobody_asked_for_give_way_and_others_do_not() {
        let pod = created(None, None).await.unwrap();
        assert_eq!(pod["spec"]["containers"][0]["resources"], Value::Null);
        let named = json!({"requests": {"cpu": "10m"}});
        let refusal = created(Some(named), None).await.unwrap_err();
        assert!(refusal.contains("minimum cpu usage"), "{refusal}");
    }

    #[tokio::test]
    async fn where_both_are_refused_the_refusal_that_needs_a_change_is_reported() {
        let refusal = created(None, Some("must specify cpu")).await.unwrap_err();
        assert!(refusal.contains("minimum cpu usage"), "{refusal}");
        let refusal = created(None, Some("the label team is missing")).await.unwrap_err();
        assert!(refusal.contains("the label team"), "{refusal}");
    }
}
