//! Installs the operator and clusters with the Helm charts.
//!
//! The scenarios in this file install an operator for their own namespace. The definitions belong to all scenarios: a
//! chart takes ownership of them and must leave them. The modules test the manual's upgrade, and the charts `etcd` and
//! `etcd-backup`.

mod argo_cd;
mod argo_health;
mod backup_chart;
mod cluster_chart;
pub(crate) mod helm;
mod manual_upgrade;
pub(crate) mod parents;
mod values;

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::localkube::workspace;
use tests::previous_release;
use tests::scenario::operator::{apply_all, render};
use tests::scenario::{Poll, Sandbox, TIMEOUT, fingerprints, namespaced_operator, request, until};

use self::helm::{Helm, chart, text};

/// Values for one replica of the image with this tag, for the namespace of the release.
fn operator(tag: &str) -> Value {
    json!({
        "namespaced": true, "replicaCount": 1,
        "image": {"repository": "localhost/etcd-operator", "tag": tag},
    })
}

/// Runs alone, because it installs the definitions of the release before, and all scenarios share the definitions.
#[tokio::test]
#[ignore = "runs with --all"]
async fn charts_are_installed_upgraded_and_uninstalled_and_the_cluster_outlives_its_operator()
-> Result<()> {
    Sandbox::run("helm", async |sandbox| {
        let outcome = Box::pin(install_upgrade_and_uninstall(sandbox)).await;
        // A failure may leave the earlier CRDs, which would fail all later scenarios.
        let present = render(&sandbox.kube, &workspace().join("deploy/crds")).await?;
        outcome.and(apply_all(&sandbox.kube, &present).await)
    })
    .await
}

async fn install_upgrade_and_uninstall(sandbox: &Sandbox) -> Result<()> {
    let helm = Helm::new(sandbox.namespace()).await?;
    let charts = previous_release::folder()?.join("deploy/charts");
    let (before, etcd_before) = (text(&charts.join("etcd-operator"))?, text(&charts.join("etcd"))?);
    let (now, etcd) = (chart("etcd-operator")?, chart("etcd")?);
    let present = definition(sandbox).await?.spec;
    // The definitions exist already.
    let install =
        ["install", "operator", &before, "--wait", "--take-ownership", "--force-conflicts"];
    helm.run(&install, &operator(previous_release::COMMIT)).await?;
    namespaced_operator::wait_ready(sandbox).await?;
    ensure!(definition(sandbox).await?.spec != present, "the chart has today's definition");

    let three = json!({"replicaCount": 3, "persistence": {"size": "256Mi"}});
    let cluster = cluster_by_helm(sandbox, &helm, "kv", &etcd_before, three).await?;
    let pods = members(sandbox, &cluster).await?;
    helm.run(&["upgrade", "operator", &now, "--wait"], &operator("dev")).await?;
    namespaced_operator::wait_ready(sandbox).await?;
    let definition = definition(sandbox).await?;
    ensure!(definition.spec == present, "the definition was not upgraded");
    helm.run(&["upgrade", "kv", &etcd, "--reuse-values", "--wait"], &Value::Null).await?;
    // Without `--reuse-values`, `secureTransport` is unset, as it is for Argo CD.
    let same = json!({"persistence": {"size": "256Mi"}, "auth": {"rbac": {"create": true, "rootPassword": "plum"}}});
    let notes = helm.run(&["upgrade", "kv", &etcd, "--wait"], &same).await?;
    ensure!(notes.contains("http://kv-etcd-client."), "{notes}");

    // Otherwise uninstalling would delete the clusters of all scenarios.
    let policy = definition.annotations().get("helm.sh/resource-policy").map(String::as_str);
    ensure!(policy == Some("keep"), "uninstalling would delete the definition: {policy:?}");
    helm.run(&["uninstall", "operator", "--wait"], &Value::Null).await?;
    self::definition(sandbox).await?;
    let left = members(sandbox, &cluster).await?;
    ensure!(fingerprints(&left) == fingerprints(&pods), "the members are not what they were");
    let service = format!("service/{cluster}-client");
    sandbox.etcdctl(&service, &["--user=root:plum", "get", "hello"]).await?;

    // A new installation takes over what the uninstallation left, without further flags.
    helm.run(&["install", "operator", &now, "--wait"], &operator("dev")).await?;
    namespaced_operator::wait_ready(sandbox).await?;
    let one = json!({"replicaCount": 1, "persistence": {"enabled": false}, "spec": {"TLS": {"enabled": false}}});
    cluster_by_helm(sandbox, &helm, "new", &etcd, one).await?;
    helm.run(&["uninstall", "kv", "--wait"], &Value::Null).await?;
    sandbox.kubectl(&["get", "secret", "kv-etcd-root"], "").await?;
    let stays = ["get", "etcd", &cluster, "-o=jsonpath={.metadata.deletionTimestamp}"];
    ensure!(sandbox.kubectl(&stays, "").await?.is_empty(), "the cluster is being deleted");
    sandbox.kubectl(&["delete", "etcd", &cluster], "").await?;
    volumes_stay(sandbox, &cluster).await
}

/// Installs a cluster with a root user and writes a key as root. Returns the name of the cluster.
async fn cluster_by_helm(
    sandbox: &Sandbox,
    helm: &Helm,
    release: &str,
    chart: &str,
    mut values: Value,
) -> Result<String> {
    let root = json!({"rbac": {"create": true, "rootPassword": "plum"}});
    values.as_object_mut().context("values are a map")?.insert("auth".into(), root);
    let notes = helm.run(&["install", release, chart, "--wait"], &values).await?;
    let name = format!("{release}-etcd");
    let clusters: Api<api::resources::Cluster> = sandbox.api();
    let status = request(clusters.get(&name)).await?.status.unwrap_or_default();
    ensure!(status.phase == Some(Phase::Running), "Helm did not wait: {status:?}");
    ensure!(notes.contains(&format!("http://{name}-client.")), "{notes}");
    let service = format!("service/{name}-client");
    let refused = sandbox.etcdctl(&service, &["put", "hello", "world"]).await;
    let refusal = refused.err().context("a client without a user may write")?;
    ensure!(format!("{refusal:#}").contains("user name is empty"), "{refusal:#}");
    sandbox.etcdctl(&service, &["--user=root:plum", "put", "hello", "world"]).await?;
    Ok(name)
}

async fn members(sandbox: &Sandbox, cluster: &str) -> Result<Vec<Pod>> {
    let theirs = format!("etcd_cluster={cluster},app.kubernetes.io/component=member");
    let pods = request(sandbox.api().list(&ListParams::default().labels(&theirs))).await?.items;
    ensure!(pods.len() == 3, "{} members", pods.len());
    Ok(pods)
}

async fn definition(sandbox: &Sandbox) -> Result<CustomResourceDefinition> {
    request(Api::all(sandbox.client.clone()).get("clusters.etcd.coreos.com")).await
}

async fn volumes_stay(sandbox: &Sandbox, cluster: &str) -> Result<()> {
    until("no pod of the cluster", TIMEOUT, async || {
        let theirs = ListParams::default().labels(&format!("etcd_cluster={cluster}"));
        let pods = request(sandbox.api::<Pod>().list(&theirs)).await?.items;
        Ok(Poll::ready_if(pods.is_empty(), || format!("{} pods", pods.len())))
    })
    .await?;
    let pvcs = request(sandbox.api::<PersistentVolumeClaim>().list(&ListParams::default())).await?;
    let left = pvcs.iter().filter(|pvc| pvc.metadata.deletion_timestamp.is_none()).count();
    ensure!(left == 3, "{left} volumes are left");
    Ok(())
}

/// The API server checks the spec of a cluster, with all that the chart writes into it.
#[tokio::test]
async fn charts_with_any_values_make_what_kubernetes_accepts() -> Result<()> {
    Sandbox::run("charts", async |sandbox| {
        let helm = Helm::new(sandbox.namespace()).await?;
        let (operator, etcd) = (chart("etcd-operator")?, chart("etcd")?);
        for chart in [&operator, &etcd] {
            helm.run(&["lint", "--strict", chart], &Value::Null).await?;
        }
        let digest = format!("sha256:{}", "a".repeat(64));
        let placed = json!({
            "nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "dedicated", "operator": "Exists"}],
            "podAnnotations": {"note": "a: b"}, "priorityClassName": "system-cluster-critical",
            "resources": {"requests": {"cpu": "200m"}},
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname"}]}},
        });
        let and_placed = |mut more: Value| {
            let both = more.as_object_mut().zip(placed.as_object());
            if let Some((more, placed)) = both {
                more.extend(placed.clone());
            }
            more
        };
        for (chart, values) in [
            (&operator, json!({})),
            (&operator, and_placed(json!({
                "namespaced": true, "image": {"digest": digest}, "imagePullSecrets": [{"name": "pull"}],
                "extraEnvVars": [{"name": "CLUSTER_DOMAIN", "value": "corp.example"}, {"name": "A", "value": "1"}],
                "serviceAccount": {"annotations": {"example.com/role": "a"}},
                "backup": {"s3Bucket": "b", "awsSecret": "s", "awsConfig": "c"},
            }))),
            (&etcd, json!({})),
            (&etcd, and_placed(json!({
                "fullnameOverride": "orders", "replicaCount": 5,
                "image": {"registry": "mirror.example:5000", "repository": "etcd", "tag": "v3.6.16",
                          "digest": digest, "pullSecrets": [{"name": "pull"}, "other"]},
                "auth": {"client": {"secureTransport": true},
                         "rbac": {"create": true, "existingSecret": "root"}},
                "persistence": {"size": "20Gi", "storageClass": "fast"},
                "backup": {"pv": {"volumeSizeInMB": 2048}},
                "podLabels": {"team": "shop"},
                "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone",
                                               "whenUnsatisfiable": "ScheduleAnyway"}],
                "extraEnvVars": [{"name": "ETCD_HEARTBEAT_INTERVAL", "value": "250"}],
                "spec": {"etcd": {"quotaBackendBytes": 8_589_934_592_u64}, "storage": {"keep": false}},
            }))),
            (&etcd, json!({"persistence": {"enabled": false}, "spec": {"paused": true}})),
            (&etcd, json!({
                "clusterName": "orders", "auth": {"client": {"secureTransport": true}},
                "global": {"imageRegistry": "mirror.example", "imagePullSecrets": ["pull"], "storageClass": "-"},
                "image": {"pullSecrets": ["pull"]}, "backup": {"pv": {"volumeSizeInMB": 64}},
                "persistence": {"labels": {"team": "shop"}, "annotations": {"note": "a"}},
                "service": {"type": "NodePort", "annotations": {"note": "a"}},
                "autoCompactionRetention": 2, "extraEnvVars": [{"name": "ETCD_SNAPSHOT_COUNT", "value": "5000"}],
            })),
        ] {
            let made = helm.run(&["template", "kv", chart], &values).await?;
            let check = ["apply", "--dry-run=server", "--server-side", "--force-conflicts",
                         "--validate=strict", "--filename=-"];
            sandbox.kubectl(&check, &made).await.with_context(|| values.to_string())?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn the_operators_chart_keeps_each_toleration_that_the_user_has_not_named() -> Result<()> {
    let (helm, chart) = (Helm::new("default").await?, chart("etcd-operator")?);
    let named = json!({"key": "node.kubernetes.io/unreachable", "tolerationSeconds": 600});
    for (users, expected) in [
        (json!([]), json!([5, 30])),
        (json!([{"operator": "Exists"}]), json!([5, 30, null])),
        (json!([named]), json!([30, 600])),
    ] {
        let values = json!({"tolerations": users, "crds": {"enabled": false}});
        let objects: Vec<Value> =
            serde_saphyr::from_multiple(&helm.run(&["template", "kv", &chart], &values).await?)?;
        let all =
            objects.iter().find_map(|it| it.pointer("/spec/template/spec/tolerations")?.as_array());
        let seconds: Vec<_> =
            all.into_iter().flatten().map(|it| it.get("tolerationSeconds")).collect();
        ensure!(json!(seconds) == expected, "{all:?}");
    }
    Ok(())
}
