//! The chart `etcd` below the charts in `tests/charts`: `gateway` uses etcd as APISIX does, and `vectors` as Milvus
//! does. The values are those of docs/helm.md.

use anyhow::{Result, ensure};
use api::names::image::{DEFAULT_REPOSITORY, DEFAULT_VERSION, reference};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use tests::localkube::node::QUIET;
use tests::scenario::{Poll, Sandbox, TIMEOUT, request, until};

use super::helm::{Helm, refused};
use super::values::{ignored, object};

/// The value with which a parent chart starts a pod that writes a key.
fn client() -> Value {
    let image = reference(DEFAULT_REPOSITORY, DEFAULT_VERSION);
    json!({"image": image, "nodeSelector": {QUIET.0: QUIET.1}})
}

/// Adds the pod to a release, and waits until it has written its key.
pub(crate) async fn write(
    sandbox: &Sandbox,
    helm: &Helm,
    release: &str,
    parent: &str,
) -> Result<()> {
    helm.run(&["upgrade", release, parent, "--reuse-values"], &json!({"client": client()})).await?;
    until("the parent's pod has written", TIMEOUT, async || {
        let pod = request(sandbox.api::<Pod>().get(release)).await?;
        let phase = pod.status.and_then(|status| status.phase).unwrap_or_default();
        Ok(Poll::ready_if(phase == "Succeeded", || phase.clone()))
    })
    .await
}

#[tokio::test]
async fn a_chart_like_apisix_writes_through_the_address_and_password_that_it_computes() -> Result<()>
{
    Sandbox::run("gateway", async |sandbox| {
        let helm = Helm::new(sandbox.namespace()).await?;
        let gateway = helm.parent("gateway").await?;
        let values = json!({"etcd": {
            "clusterName": "gw-kv", "auth": {"rbac": {"create": true, "rootPassword": "plum"}},
            "replicaCount": 1, "persistence": {"enabled": false}, "nodeSelector": {QUIET.0: QUIET.1},
        }});
        let install = ["install", "gw", &gateway, "--wait", "--render-subchart-notes"];
        let notes = helm.run(&install, &values).await?;
        ensure!(notes.contains("prefix: not a value of this chart"), "{notes}");
        let described = sandbox.kubectl(&["describe", "etcd", "gw-kv"], "").await?;
        ensure!(described.contains("prefix: not a value of this chart"), "{described}");
        write(sandbox, &helm, "gw", &gateway).await?;

        // For a second release, the same cluster is an external etcd.
        let values = json!({"etcd": {"enabled": false}, "externalEtcd": {
            "host": [format!("http://gw-kv-client.{}.svc.cluster.local:2379", sandbox.namespace())],
            "user": "gw-kv-client", "existingSecret": "gw-kv-connection", "secretPasswordKey": "password",
        }});
        helm.run(&["install", "other", &gateway], &values).await?;
        write(sandbox, &helm, "other", &gateway).await?;

        let get = ["--user=root:plum", "get", "--prefix", "/", "--keys-only"];
        let keys = sandbox.etcdctl("service/gw-kv-client", &get).await?;
        ensure!(keys.split_whitespace().eq(["/gateway/gw", "/gateway/other"]), "{keys}");
        refused(sandbox.etcdctl("service/gw-kv-client", &["put", "a", "1"]).await, "user name is empty")
    })
    .await
}

#[tokio::test]
async fn a_chart_like_milvus_writes_to_its_subchart_as_to_an_external_etcd() -> Result<()> {
    Sandbox::run("vectors", async |sandbox| {
        let helm = Helm::new(sandbox.namespace()).await?;
        let vectors = helm.parent("vectors").await?;
        let values = json!({
            "externalEtcd": {"enabled": true, "endpoints": ["mv-etcd-client:2379"]},
            // The local Kubernetes has no image of the version in the parent's values.
            "etcd": {"replicaCount": 1, "nodeSelector": {QUIET.0: QUIET.1}, "persistence": {"keep": false},
                     "image": {"tag": format!("{DEFAULT_VERSION}-r1")}},
        });
        let install = ["install", "mv", &vectors, "--wait", "--render-subchart-notes"];
        let notes = helm.run(&install, &values).await?;
        ensure!(notes.contains("The Service mv-etcd is headless"), "{notes}");
        write(sandbox, &helm, "mv", &vectors).await?;
        let value = sandbox.etcdctl("service/mv-etcd-client", &["get", "/vectors/mv", "--print-value-only"]).await?;
        ensure!(value.trim() == "written", "{value}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn an_upgrade_does_not_replace_the_statefulset_of_a_former_subchart() -> Result<()> {
    Sandbox::run("swap", async |sandbox| {
        let helm = Helm::new(sandbox.namespace()).await?;
        let gateway = helm.parent("gateway").await?;
        helm.run(&["install", "gw", &gateway], &json!({"etcd": {"enabled": false}})).await?;
        let old = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {"name": "gw-etcd", "annotations": {"meta.helm.sh/release-name": "gw"}},
            "spec": {"replicas": 0, "selector": {"matchLabels": {"old": "etcd"}}, "template": {
                "metadata": {"labels": {"old": "etcd"}},
                "spec": {"containers": [{"name": "etcd", "image": "etcd"}]}}},
        });
        sandbox.kubectl(&["create", "--filename=-"], &old.to_string()).await?;
        let upgrade = ["upgrade", "gw", &gateway, "--dry-run=server"];
        let values = json!({"etcd": {"enabled": true}});
        refused(helm.run(&upgrade, &values).await, "replace the StatefulSet gw-etcd")?;
        let without_port = json!({"etcd": {"enabled": true, "service": {"port": ""}}});
        refused(helm.run(&upgrade, &without_port).await, "docs/move.md")?;
        sandbox.kubectl(&["delete", "statefulset", "gw-etcd"], "").await?;
        helm.run(&upgrade, &values).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn the_default_values_of_both_parents_are_used_or_listed() -> Result<()> {
    let helm = Helm::new("shop").await?;
    let objects = helm.render(&helm.parent("gateway").await?, &Value::Null).await?;
    let cluster = object(&objects, "Cluster")?;
    assert_eq!(cluster["spec"]["repository"], DEFAULT_REPOSITORY);
    assert_eq!(
        ignored(cluster).join(" "),
        "auth.tls.enabled containerSecurityContext.enabled image.repository image.tag prefix timeout"
    );

    let objects = helm.render(&helm.parent("vectors").await?, &Value::Null).await?;
    let cluster = object(&objects, "Cluster")?;
    let expected = json!({
        "size": 3, "repository": DEFAULT_REPOSITORY, "version": "3.5.25", "service": {"type": "ClusterIP"},
        "TLS": {"enabled": false},
        "etcd": {"autoCompactionMode": "Revision", "autoCompactionRetention": "1000", "quotaBackendBytes": "4294967296"},
        "pod": {"etcdEnv": [{"name": "ETCD_HEARTBEAT_INTERVAL", "value": "500"},
                            {"name": "ETCD_ELECTION_TIMEOUT", "value": "2500"}]},
        "storage": {"keep": true, "volumeClaimTemplate": {"spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}}},
    });
    assert_eq!(cluster["spec"], expected);
    assert!(ignored(cluster).contains(&"name"), "{cluster}");
    Ok(())
}

#[tokio::test]
async fn a_parent_finds_the_service_and_the_password_under_the_names_that_it_computes() -> Result<()>
{
    let helm = Helm::new("shop").await?;
    let gateway = helm.parent("gateway").await?;
    let root = json!({"rbac": {"create": true, "rootPassword": "plum"}});
    // Too long for a cluster.
    let long = "a".repeat(50);
    for (etcd, name, cluster) in [
        (json!({"auth": root, "clusterName": "store"}), "kv-etcd", "store"),
        (json!({"auth": root, "fullnameOverride": long}), &long, &long[..48]),
    ] {
        let objects = helm.render(&gateway, &json!({"client": client(), "etcd": etcd})).await?;
        let env = &object(&objects, "Pod")?["spec"]["containers"][0]["env"];
        assert!(env[0]["value"].to_string().contains(&format!("//{name}")), "{env}");
        assert_eq!(env[2]["valueFrom"]["secretKeyRef"]["name"], name);
        let named = objects.iter().filter(|one| one["metadata"]["name"] == name);
        let named: Vec<Value> = named.cloned().collect();
        assert_eq!(object(&named, "Secret")?["data"], json!({"etcd-root-password": "cGx1bQ=="}));
        let target = format!("{cluster}-client.shop.svc.cluster.local");
        assert_eq!(object(&named, "Service")?["spec"]["externalName"], target);
        assert_eq!(object(&objects, "Cluster")?["metadata"]["name"], cluster);
    }

    let rbac = |rbac: Value| json!({"etcd": {"auth": {"rbac": rbac}}});
    let own = rbac(json!({"create": true, "existingSecret": "own"}));
    refused(helm.render(&gateway, &own).await, "give your Secret that name and key")?;
    for values in [
        rbac(json!({"create": true, "existingSecret": "kv-etcd"})),
        rbac(json!({"create": true, "existingSecret": "own", "parentSecret": false})),
    ] {
        assert!(object(&helm.render(&gateway, &values).await?, "Secret").is_err(), "{values}");
    }
    Ok(())
}

#[tokio::test]
async fn the_library_of_another_subchart_keeps_its_template_for_names() -> Result<()> {
    let helm = Helm::new("shop").await?;
    let gateway = helm.parent("gateway").await?;
    let described = |name: &str| json!({"apiVersion": "v2", "name": name, "version": "1.0.0"});
    let library = format!("{gateway}/charts/cache/charts/common");
    std::fs::create_dir_all(format!("{library}/templates"))?;
    std::fs::write(format!("{gateway}/charts/cache/Chart.yaml"), described("cache").to_string())?;
    std::fs::write(format!("{library}/Chart.yaml"), described("common").to_string())?;
    let theirs = r#"{{ define "common.names.fullname" }}theirs{{ end }}"#;
    std::fs::write(format!("{library}/templates/_names.tpl"), theirs)?;
    let root = json!({"rbac": {"create": true, "rootPassword": "plum"}});
    let objects =
        helm.render(&gateway, &json!({"client": client(), "etcd": {"auth": root}})).await?;
    let env = &object(&objects, "Pod")?["spec"]["containers"][0]["env"];
    assert_eq!(env[2]["valueFrom"]["secretKeyRef"]["name"], "theirs");
    Ok(())
}
