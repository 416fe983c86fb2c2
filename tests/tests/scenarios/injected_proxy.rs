//! Admission gives every container a proxy that leads nowhere, and overrides `NO_PROXY`.

use anyhow::{Context, Result, ensure};
use api::names::annotations::TEMPLATE;
use kube::ResourceExt;
use serde_json::json;
use tests::scenario::data::{backup_now, fill, keys, lose, same_keys};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, until};

use crate::recovery::recovered;

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_ignore_an_injected_proxy_and_a_cluster_that_was_stuck_on_it_grows() -> Result<()> {
    Sandbox::run("injected-proxy", async |sandbox| {
        // The operator does not notice a proxy that dry runs lack, so its pods are like those of an earlier release.
        inject(sandbox, "!request.dryRun || object.metadata.name == 'try'", "try").await?;
        let spec = json!({"size": 3, "backup": BackupStore::Volume.policy(&json!({}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        let stuck = until("a new member crashes", TIMEOUT, async || {
            let pods = cluster.pods().await?;
            let statuses = pods.iter().filter_map(|pod| pod.status.as_ref());
            let mut all = statuses.flat_map(|it| it.container_statuses.iter().flatten());
            let has_crashed = all.any(|it| it.restart_count > 0);
            Ok(if has_crashed { Poll::Ready(pods) } else { Poll::Pending("none has".into()) })
        })
        .await?;
        let first = stuck.first().context("no pod")?;

        inject(sandbox, "true", "again").await?;
        let earlier = format!("{TEMPLATE}=earlier");
        sandbox.kubectl(&["annotate", "pods", "--all", "--overwrite", &earlier], "").await?;
        let ready = cluster.ready(3).await?;
        ensure!(ready.pods.iter().any(|pod| pod.uid() == first.uid()), "a healthy member is gone");

        fill(sandbox, &cluster).await?;
        let before = keys(&cluster).await?;
        backup_now(sandbox, "last").await?;
        lose(sandbox, &cluster, &ready.pods).await?;
        recovered(sandbox, &cluster, 3).await?;
        same_keys(&cluster, &before).await
    })
    .await
}

/// Appends the variables to the containers of pods that meet the `condition`, and waits until a pod `probe` gets them.
async fn inject(sandbox: &Sandbox, condition: &str, probe: &str) -> Result<()> {
    let namespace = sandbox.namespace();
    let nowhere = "http://127.0.0.1:1";
    let proxies = ["HTTP_PROXY", "https_proxy", "ALL_PROXY"].map(|name| (name, nowhere));
    let variables = [&proxies[..], &[("NO_PROXY", "example.com")]].concat();
    let mutations = ["containers", "initContainers"].map(|list| {
        let path = format!("Object.spec.{list}");
        let one = |(name, value): &(&str, &str)| {
            format!("{path}.env{{name: '{name}', value: '{value}'}}")
        };
        let env = variables.iter().map(one).collect::<Vec<_>>().join(", ");
        let all = format!(
            "object.spec.?{list}.orValue([]).map(it, {path}{{name: it.name, env: [{env}]}})"
        );
        let expression = format!("Object{{spec: Object.spec{{{list}: {all}}}}}");
        json!({"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}})
    });
    let policy = json!({
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                               "resources": ["pods"]}],
        },
        "matchConditions": [{"name": "applies", "expression": format!("!has(object.metadata.name) || {condition}")}],
        "failurePolicy": "Fail", "reinvocationPolicy": "Never", "mutations": mutations,
    });
    let served =
        sandbox.kubectl(&["api-resources", "--api-group=admissionregistration.k8s.io"], "").await?;
    let row = served.lines().find(|row| row.ends_with(" MutatingAdmissionPolicy"));
    let version = row.and_then(|row| row.split_whitespace().nth_back(2)).context("not served")?;
    let metadata = json!({"name": namespace, "ownerReferences": [sandbox.owner().await?]});
    for (kind, spec) in [
        ("MutatingAdmissionPolicy", policy),
        ("MutatingAdmissionPolicyBinding", json!({"policyName": namespace})),
    ] {
        let object =
            json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
        sandbox.kubectl(&["apply", "--server-side", "-f", "-"], &object.to_string()).await?;
    }
    until("the policy holds", TIMEOUT, async || {
        let pod = sandbox
            .kubectl(&["run", probe, "--image=it", "--dry-run=server", "-o=json"], "")
            .await?;
        Ok(Poll::ready_if(pod.contains("HTTP_PROXY"), || pod.clone()))
    })
    .await
}
