//! Creates the pod of a drill, with smaller requests if Kubernetes refuses it.

use k8s_openapi::api::core::v1::Pod;

use crate::apply::create_pod::create;
use crate::error::Error;
use crate::k8s::is_unacceptable;
use crate::k8s::objects::Objects;
use crate::resources::compute::MEMBER;
use crate::resources::drill::with_memory_request;

/// Creates the first pod that Kubernetes accepts: `sized`, which requests disk space; `plain`, because a `LimitRange`
/// may refuse that; then each of them with a request of only `memory` bytes, because a quota may have no room for
/// another member.
///
/// If all are refused, the error is about `plain`. A `LimitRange` may refuse the smaller request itself, which would
/// hide the cause.
pub async fn first_accepted(
    pods: &Objects<Pod>,
    sized: &Pod,
    plain: &Pod,
    memory: u64,
) -> Result<(), Error> {
    let mut refusal = Ok(());
    for pod in [sized, plain] {
        match create(pods, pod, MEMBER, false).await {
            Err(error) if is_unacceptable(&error) => refusal = Err(error),
            created => return created,
        }
    }
    for pod in [sized, plain] {
        let smaller = Box::new(with_memory_request(pod.clone(), memory));
        if *smaller != *pod {
            match create(pods, &smaller, MEMBER, false).await {
                Err(error) if is_unacceptable(&error) => {}
                created => return created,
            }
        }
    }
    refusal
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::resources::drill::memory_needed;

    const PODS: &str = "/api/v1/namespaces/shop/pods";
    const GIB: u128 = 1 << 30;

    /// What a namespace says about the resources of a container.
    type Rule = fn(&Value) -> Option<&'static str>;

    fn memory(resources: &Value, kind: &str) -> Option<u128> {
        api::resources::quantity::bytes(resources[kind]["memory"].as_str()?)
    }

    /// Has 1Gi of `requests.memory` left. As in Kubernetes, a missing request defaults to the limit.
    fn quota(resources: &Value) -> Option<&'static str> {
        let request = memory(resources, "requests").or_else(|| memory(resources, "limits"));
        (request > Some(GIB)).then_some("exceeded quota: requests.memory")
    }

    /// The resources of the drill's container, or the refusal.
    async fn created(resources: &Value, database: u64, rule: Rule) -> Result<Value, String> {
        let server = FakeApiServer::default();
        server.judge(PODS, move |pod: &Value| {
            let containers = [&pod["spec"]["initContainers"][0], &pod["spec"]["containers"][0]];
            let why = containers.into_iter().find_map(|it| rule(&it["resources"]));
            why.map(|why| (StatusCode::FORBIDDEN, why))
        });
        let (client, _serving) = server.serve();
        let mut pod = json!({"metadata": {"name": "kv-drill"}, "spec": {
            "initContainers": [{"name": "install", "resources": resources}],
            "containers": [{"name": "drill", "resources": resources}],
        }});
        let plain: Pod = serde_json::from_value(pod.clone()).unwrap();
        pod["spec"]["containers"][0]["resources"]["requests"]["ephemeral-storage"] = json!("1Gi");
        let sized: Pod = serde_json::from_value(pod).unwrap();
        let pods = Objects::new(&client, "shop");
        let creating = first_accepted(&pods, &sized, &plain, memory_needed(database, 0));
        Box::pin(creating).await.map_err(|error| error.message())?;
        let there = server.get(&format!("{PODS}/kv-drill")).unwrap();
        Ok(there["spec"]["containers"][0]["resources"].clone())
    }

    fn member() -> Value {
        json!({"requests": {"cpu": "500m", "memory": "2560Mi"}, "limits": {"cpu": "2", "memory": "4Gi"}})
    }

    #[tokio::test]
    async fn a_refused_drill_requests_the_memory_of_its_database_and_keeps_cpu_and_limits() {
        let accepted = created(&member(), 0, |_| None).await.unwrap();
        assert_eq!(accepted["requests"]["memory"], "2560Mi");

        let only_limits = json!({"limits": {"memory": "4Gi"}});
        for resources in [member(), only_limits] {
            for (database, request) in [(0, "512Mi"), (300 << 20, "812Mi")] {
                let mut expected = resources.clone();
                expected["requests"]["memory"] = json!(request);
                expected["requests"]["ephemeral-storage"] = json!("1Gi");
                assert_eq!(created(&resources, database, quota).await, Ok(expected));
            }
        }
    }

    #[tokio::test]
    async fn a_limit_range_may_refuse_the_disk_space_while_a_quota_refuses_the_memory() {
        let rule: Rule = |it| {
            let has_disk = it["requests"]["ephemeral-storage"].is_string();
            has_disk.then_some("maximum ephemeral-storage usage").or_else(|| quota(it))
        };
        let resources = created(&member(), 0, rule).await.unwrap();
        assert_eq!(resources["requests"], json!({"cpu": "500m", "memory": "512Mi"}));
    }

    #[tokio::test]
    async fn a_drill_that_is_still_refused_reports_what_refuses_the_resources_of_a_member() {
        let limits: Rule =
            |it| (memory(it, "limits") > Some(GIB)).then_some("exceeded quota: limits.memory");
        let minimum: Rule = |it| {
            let is_small = memory(it, "requests") < Some(GIB);
            is_small.then_some("minimum memory usage").or_else(|| quota(it))
        };
        let cases: [(u64, Rule, &str); 3] = [
            (1 << 30, quota, "requests.memory"),
            (0, limits, "limits.memory"),
            (0, minimum, "requests.memory"),
        ];
        for (database, rule, cause) in cases {
            let refusal = created(&member(), database, rule).await.unwrap_err();
            assert!(refusal.contains(cause), "{refusal}");
        }
    }

    #[tokio::test]
    async fn a_retry_never_requests_more_than_a_member() {
        let rule: Rule = |it| (memory(it, "requests") < Some(512 << 20)).then_some("too small");
        let small = json!({"requests": {"memory": "256Mi"}});
        assert!(created(&small, 0, rule).await.is_err());
    }
}
