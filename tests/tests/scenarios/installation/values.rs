//! What the chart `etcd` renders for which values. These tests need no Kubernetes.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};

use super::helm::{Helm, chart, refused};

/// The object of this kind.
pub(super) fn object<'a>(objects: &'a [Value], kind: &str) -> Result<&'a Value> {
    objects.iter().find(|one| one["kind"] == kind).with_context(|| format!("no {kind}"))
}

/// The paths in the annotation of a Cluster that lists the ignored values.
pub(super) fn ignored(cluster: &Value) -> Vec<&str> {
    let list = cluster
        .pointer("/metadata/annotations/etcd.coreos.com~1ignored-values")
        .and_then(Value::as_str);
    list.unwrap_or_default().lines().filter_map(|line| Some(line.split_once(": ")?.0)).collect()
}

/// Each case is a list of the values, what the spec has at `pointer`, and the ignored values.
async fn renders(pointer: &str, cases: Value) -> Result<()> {
    let (helm, etcd) = (Helm::new("shop").await?, chart("etcd")?);
    let cases: Vec<(Value, Value, Vec<String>)> = serde_json::from_value(cases)?;
    for (values, expected, listed) in cases {
        let objects = helm.render(&etcd, &values).await.with_context(|| values.to_string())?;
        let cluster = object(&objects, "Cluster")?;
        let found = cluster["spec"].pointer(pointer).unwrap_or(&Value::Null);
        ensure!(*found == expected, "{values} gives {found}, not {expected}");
        ensure!(ignored(cluster) == listed, "{values} ignores {:?}", ignored(cluster));
    }
    Ok(())
}

/// Each case is a list of the values and a part of the error.
async fn refuses(cases: Value) -> Result<()> {
    let (helm, etcd) = (Helm::new("shop").await?, chart("etcd")?);
    for (values, sentence) in serde_json::from_value::<Vec<(Value, String)>>(cases)? {
        refused(helm.render(&etcd, &values).await, &sentence)
            .with_context(|| values.to_string())?;
    }
    Ok(())
}

#[tokio::test]
async fn values_of_a_released_chart_render_the_same_objects() -> Result<()> {
    #[derive(Deserialize)]
    struct Case {
        values: Value,
        objects: Vec<Value>,
    }
    let (helm, etcd) = (Helm::new("shop").await?, chart("etcd")?);
    let cases: Vec<Case> = serde_saphyr::from_str(include_str!("../../../charts/released.yaml"))?;
    ensure!(!cases.is_empty(), "no cases");
    for Case { values, mut objects } in cases {
        // Release 0.1.2 omitted the field for the same meaning.
        if values["persistence"]["enabled"] == false {
            objects[0]["spec"]["storage"] = json!({"enabled": false});
        }
        assert_eq!(helm.render(&etcd, &values).await?, objects, "{values}");
    }
    Ok(())
}

/// `helm upgrade --reuse-values` passes the false that was the default of release 0.1.2, also beside `spec.TLS`.
#[tokio::test]
async fn only_false_turns_tls_or_volumes_off() -> Result<()> {
    let (off, plain) = (json!({"enabled": false}), json!({"client": {"secureTransport": false}}));
    let own = json!({"static": {"member": {"peerSecret": "peers"}}});
    let tls = json!([
        [{}, null, []],
        [{"auth": plain, "ifStatefulSetExists": ""}, off, []],
        [{"auth": plain, "spec": {"TLS": own}}, own, []],
        [{"ifStatefulSetExists": "Wait"}, null, ["ifStatefulSetExists"]],
    ]);
    renders("/TLS", tls).await?;
    let storage = json!([
        [{"persistence": off}, off, []],
        [{"persistence": off, "spec": {"storage": {"keep": true}}}, {"keep": true}, []],
    ]);
    renders("/storage", storage).await
}

#[tokio::test]
async fn deletion_protection_sets_the_annotation() -> Result<()> {
    let values = json!({"deletionProtection": true});
    let objects = Helm::new("shop").await?.render(&chart("etcd")?, &values).await?;
    let cluster = object(&objects, "Cluster")?;
    let value = cluster.pointer("/metadata/annotations/etcd.coreos.com~1deletion-protection");
    ensure!(value == Some(&json!("true")) && ignored(cluster).is_empty(), "{cluster}");
    Ok(())
}

#[tokio::test]
async fn unknown_values_are_listed_at_any_depth() -> Result<()> {
    let tls = json!({"secureTransport": true, "enableAuthentication": true});
    let cases = json!([
        [{"replicas": 5, "a": {"b": {"c": 0}}, "metrics": {"podMonitor": {"interval": "5s"}}},
         3, ["a.b.c", "metrics.podMonitor.interval", "replicas"]],
        [{"sidecars": [], "schedulerName": "", "lifecycleHooks": {}, "tls": null}, 3, []],
        [{"disasterRecovery": {"enabled": false, "pvc": {"size": "2Gi"}}}, 3, ["disasterRecovery.enabled"]],
        [{"podSecurityContext": {"fsGroup": 1001}, "auth": {"rbac": {"allowNoneAuthentication": true}}},
         3, ["auth.rbac.allowNoneAuthentication", "podSecurityContext.fsGroup"]],
        [{"auth": {"client": tls, "peer": {"secureTransport": true}, "tls": {"enabled": true}}},
         3, ["auth.client.enableAuthentication", "auth.peer.secureTransport", "auth.tls.enabled"]],
        [{"auth": {"rbac": {"enabled": true, "create": true, "rootPassword": "plum"}}}, 3, ["auth.rbac.enabled"]],
    ]);
    renders("/size", cases).await
}

#[tokio::test]
async fn unknown_values_that_would_protect_access_are_refused() -> Result<()> {
    refuses(json!([
        [{"auth": {"tls": {"enabled": true}}}, "auth.tls.enabled: the cluster might have no TLS"],
        [{"auth": {"peer": {"secureTransport": true}}}, "members might not use TLS"],
        [{"auth": {"client": {"secureTransport": true, "existingSecret": "own"}}}, "spec.TLS.static"],
        [{"auth": {"rbac": {"enabled": true}}}, "set auth.rbac.create=true"],
        [{"auth": {"rbac": {"allowNoneAuthentication": false}}}, "set auth.rbac.create=true"],
        [{"auth": {"rbac": {"rootPasword": "plum"}}}, "auth.rbac.rootPasword: "],
        [{"auth": {"token": {"type": "jwt"}}}, "auth.token.type: "],
        [{"TLS": {"auto": {}}}, "TLS.auto: "],
        [{"tls": {"create": false, "existingSecret": "own"}}, "tls.existingSecret: "],
        [{"networkPolicy": {"enabled": true}}, "creates no NetworkPolicy"],
        [{"networkPolicy": {"allowExternal": false}}, "access would not be restricted"],
        [{"service": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}}, "open to more clients"],
        [{"extraEnvVarsSecret": "own"}, "may hold security settings"],
        [{"extraEnvVars": [{"name": "ETCD_ROOT_PASSWORD", "value": "plum"}]}, "would ask for no password"],
        [{"auth": {"rbac": {"create": true}}}, "write auth.rbac.rootPassword"],
        [{"auth": {"rbac": {"rootPassword": "plum"}}}, "write auth.rbac.create=true"],
    ]))
    .await
}

#[tokio::test]
async fn unknown_values_that_would_protect_data_are_refused() -> Result<()> {
    refuses(json!([
        [{"disasterRecovery": {"enabled": true}}, "set backup"],
        [{"backups": {"pv": {}}}, "backups.pv: no backups"],
        [{"startFromSnapshot": {"enabled": true}}, "would start empty"],
        [{"restore": {"backupClusterName": "old"}}, "would start empty"],
        [{"persistence": {"existingClaim": "data"}}, "persistence.existingClaim: "],
        [{"persistence": {"storageClassName": "fast"}}, "persistence.storageClassName: "],
    ]))
    .await
}

#[tokio::test]
async fn misspelt_fields_of_the_cluster_are_refused() -> Result<()> {
    refuses(json!([
        [{"spec": {"tls": {"auto": {}}}}, "spec.tls: unknown field; use one of TLS, "],
        [{"spec": {"hibernate": false}}, "spec.hibernate: unknown field"],
        [{"spec": {"pod": {"antiafinity": true}}}, "spec.pod.antiafinity: unknown field"],
        [{"backup": {"changelog": {}}}, "backup.changelog: unknown field"],
    ]))
    .await
}

#[tokio::test]
async fn the_image_is_one_that_the_operator_can_run() -> Result<()> {
    let (official, mirrored) = ("quay.io/coreos/etcd", "mirror.example/coreos/etcd");
    let mirror = json!({"imageRegistry": "mirror.example/"});
    let repositories = json!([
        [{"global": mirror}, mirrored, []],
        [{"image": {"registry": ""}}, official, []],
        [{"image": {"registry": "", "repository": "own.example/etcd"}}, "own.example/etcd", []],
        [{"image": {"registry": "docker.io", "repository": "bitnami/etcd"}}, official, ["image.repository"]],
        [{"global": mirror, "image": {"repository": "milvusdb/etcd"}}, mirrored, ["image.repository"]],
        [{"image": {"repository": "bitnami/etcd", "digest": "sha256:a"}}, "quay.io/bitnami/etcd@sha256:a", []],
    ]);
    renders("/repository", repositories).await?;
    let versions = json!([
        [{"image": {"tag": "latest"}}, null, ["image.tag"]],
        [{"image": {"tag": "3.5.18-r1"}}, "3.5.18", ["image.tag"]],
        [{"image": {"tag": "3.6.4-debian-12-r3"}}, "3.6.4", ["image.tag"]],
        [{"image": {"tag": "v3.7.0-rc.0"}}, "3.7.0-rc.0", []],
    ]);
    renders("/version", versions).await?;
    let secrets = json!([[
        {"global": {"imagePullSecrets": ["a", {"name": "b"}]}, "image": {"pullSecrets": ["b", "c"]}},
        [{"name": "a"}, {"name": "b"}, {"name": "c"}], []
    ]]);
    renders("/pod/imagePullSecrets", secrets).await?;
    refuses(json!([
        [{"image": {"tag": "3.5"}}, "invalid image.tag"],
        [{"image": {"tag": "latest", "digest": "sha256:a"}}, "invalid image.tag"],
    ]))
    .await
}

#[tokio::test]
async fn volumes_get_the_most_specific_storage_class_and_their_other_values() -> Result<()> {
    let both = json!({"storageClass": "global", "defaultStorageClass": "default"});
    let classes = json!([
        [{"global": {"defaultStorageClass": "default"}}, "default", []],
        [{"global": both}, "global", []],
        [{"global": both, "persistence": {"storageClass": "own"}}, "own", []],
        [{"global": both, "persistence": {"storageClass": "-"}}, "", []],
        [{"global": {"storageClass": "-"}}, "", []],
    ]);
    renders("/storage/volumeClaimTemplate/spec/storageClassName", classes).await?;
    let of_backups = json!([
        [{"global": both, "backup": {"pv": {"volumeSizeInMB": 64}}}, "global", []],
        [{"global": both, "backup": {"pv": {"storageClassName": "own"}}}, "own", []],
    ]);
    renders("/backup/pv/storageClassName", of_backups).await?;
    let (modes, size) = (json!(["ReadWriteOncePod"]), json!({"requests": {"storage": "8Gi"}}));
    let claims = json!([[
        {"persistence": {"accessModes": modes, "labels": {"a": "1"}, "annotations": {"b": "2"}}},
        {"metadata": {"labels": {"a": "1"}, "annotations": {"b": "2"}},
         "spec": {"accessModes": modes, "resources": size}}, []
    ]]);
    renders("/storage/volumeClaimTemplate", claims).await?;
    let two = json!({"accessModes": modes, "accessMode": "ReadWriteOnce"});
    refuses(json!([[{"persistence": two}, "remove one of them"]])).await
}

#[tokio::test]
async fn compaction_and_quota_keep_the_meaning_that_they_have_for_etcd() -> Result<()> {
    let (mode, kept) = ("autoCompactionMode", "autoCompactionRetention");
    let variable = |name: &str, value: &str| json!({"name": name, "value": value});
    let revision = variable("ETCD_AUTO_COMPACTION_MODE", "revision");
    let cases = json!([
        [{mode: "periodic", kept: "30m"}, {mode: "Periodic", kept: "30m"}, []],
        [{mode: "revision", kept: 1_000_000}, {mode: "Revision", kept: "1000000"}, []],
        [{kept: "2"}, {kept: "2h"}, []],
        [{kept: 0}, {kept: "0"}, []],
        [{kept: 500, "spec": {"etcd": {mode: "revision"}}}, {mode: "Revision", kept: "500"}, []],
        [{"extraEnvVars": [revision, variable("ETCD_AUTO_COMPACTION_RETENTION", "500"),
                           variable("ETCD_QUOTA_BACKEND_BYTES", "4294967296"), variable("ETCD_SNAPSHOT_COUNT", "5000")]},
         {mode: "Revision", kept: "500", "quotaBackendBytes": "4294967296", "snapshotCount": 5000}, []],
    ]);
    renders("/etcd", cases).await?;
    let indirect = json!({"name": "ETCD_QUOTA_BACKEND_BYTES", "valueFrom": {"secretKeyRef": {}}});
    refuses(json!([
        [{mode: "periodic", "extraEnvVars": [revision]}, "remove one of them"],
        [{"extraEnvVars": [indirect]}, "needs a literal value"],
        [{"extraEnvVars": [variable("ETCD_SNAPSHOT_COUNT", "many")]}, "invalid ETCD_SNAPSHOT_COUNT"],
    ]))
    .await
}

#[tokio::test]
async fn service_values_reach_the_service_for_clients() -> Result<()> {
    let service = json!({"type": "LoadBalancer", "annotations": {"a": "1"}});
    let names = [
        "own.example",
        "kv-etcd",
        "kv-etcd.shop",
        "kv-etcd.shop.svc",
        "kv-etcd.shop.svc.corp.example",
    ];
    let cases = json!([
        [{"service": service}, service, []],
        [{"service": {"ports": {"client": "2379"}}, "auth": {"client": {"secureTransport": false}}}, null, []],
        [{"service": {"port": 2379}, "clusterDomain": "corp.example",
          "spec": {"service": {"names": ["own.example"]}}}, {"names": names}, []],
    ]);
    renders("/service", cases).await?;
    refuses(json!([
        [{"service": {"port": 12379}}, "service.port is 12379"],
        [{"service": {"ports": {"client": 12379}}}, "service.ports.client is 12379"],
    ]))
    .await
}

#[tokio::test]
async fn if_no_backup_restores_from_the_name_and_store_of_the_cluster() -> Result<()> {
    let bucket = json!({"storageType": "S3", "s3": {"bucket": "far"}});
    let cases = json!([
        [{"backup": bucket}, null, []],
        [{"backup": bucket, "ifNoBackup": "StartEmpty"},
         {"backupClusterName": "kv-etcd", "storageType": "S3", "ifNoBackup": "StartEmpty"}, []],
        [{"clusterName": "own", "spec": {"backup": {"pv": {"volumeSizeInMB": 64}}, "restore": {"ifNoBackup": "Wait"}}},
         {"backupClusterName": "own", "ifNoBackup": "Wait"}, []],
    ]);
    renders("/restore", cases).await?;
    refuses(json!([[{"ifNoBackup": "Wait"}, "ifNoBackup needs a store"]])).await
}

#[tokio::test]
async fn plain_clients_apply_to_any_tls_and_the_operator_keeps_its_login() -> Result<()> {
    let both = json!({"secureTransport": true, "plainClients": "Allow"});
    let allow = json!({"client": {"plainClients": "Allow"}});
    let own = json!({"operatorSecret": "operator", "member": {"clientSecret": "members"}});
    let cases = json!([
        [{"auth": {"client": both}}, {"auto": {}, "plainClients": "Allow"}, []],
        [{"auth": allow, "spec": {"TLS": {"static": own}}}, {"static": own, "plainClients": "Allow"}, []],
        [{"auth": allow}, null, ["auth.client.plainClients"]],
    ]);
    renders("/TLS", cases).await?;
    let auth = json!({"client": both, "rbac": {"create": true, "rootPassword": "plum"}});
    renders("/auth/rootSecret", json!([[{"auth": auth}, "kv-etcd-root", []]])).await?;
    refuses(json!([[{"auth": {"client": {"plainClients": "Refuse"}}}, "might have no TLS"]])).await
}
