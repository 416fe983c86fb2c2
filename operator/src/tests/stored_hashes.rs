//! The hashes that release 0.1.2 has stored in pods and statuses. Never edit a value.
//!
//! Each is a hash of JSON, so it changes if a field is moved, renamed or serialized with its default. Another hash of the
//! pod settings restarts the members of existing clusters. Another hash of a restore counts as another request.

use api::resources::Cluster;
use serde_json::{Value, from_value, json};

use crate::spec::backup_defaults::{BackupDefaults, VolumeProvisioner};
use crate::spec::{in_place, restore, validate};

fn cluster(spec: &Value, annotations: &Value, status: &Value) -> Cluster {
    let metadata =
        json!({"name": "kv", "namespace": "shop", "uid": "u-1", "annotations": annotations});
    from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

fn of_spec(spec: &Value) -> Cluster {
    cluster(spec, &json!({}), &json!({"served": true}))
}

fn every_pod_setting() -> Value {
    let selector = json!({"matchLabels": {"team": "shop"}});
    json!({
        "nodeSelector": {"disk": "ssd", "arch": "arm64"},
        "antiAffinity": true,
        "resources": {"requests": {"cpu": "200m", "memory": "1Gi"}, "limits": {"memory": "2Gi"}},
        "labels": {"team": "shop"},
        "annotations": {"note": "a", "kubectl.kubernetes.io/restartedAt": "2026-11-24T03:00:00Z"},
        "tolerations": [{"key": "own", "operator": "Equal", "value": "etcd", "effect": "NoExecute",
                         "tolerationSeconds": 60}],
        "affinity": {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a", "b"]}]}]}},
            "podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": 5, "podAffinityTerm": {"topologyKey": "zone", "labelSelector": selector}}]},
        },
        "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone",
                                       "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector}],
        "priorityClassName": "high",
        "imagePullSecrets": [{"name": "pull"}],
        "etcdEnv": [{"name": "ETCD_HEARTBEAT_INTERVAL", "value": "250"},
                    {"name": "ETCD_LOG_LEVEL", "valueFrom": {"configMapKeyRef": {"name": "c", "key": "k"}}}],
        "securityContext": {"runAsUser": 1001, "fsGroup": 1002, "seccompProfile": {"type": "RuntimeDefault"}},
        "assignedUser": true,
        "serviceAccountName": "etcd",
    })
}

/// A location with every field of each store. Admission allows only one store, but the hash does not depend on that.
fn every_location() -> Value {
    json!({
        "clusterName": "old", "namespace": "far", "uid": "u-0", "pv": {"claimName": "old-pvc"},
        "s3": {"bucket": "b", "prefix": "p", "endpoint": "https://s3.example", "region": "r",
               "credentialsSecret": "keys", "caSecret": "ca", "caConfigMap": "cas", "s3Bucket": "b",
               "awsSecret": "aws", "forcePathStyle": true, "checksums": false, "conditionalWrites": false,
               "sse": {"kmsKeyId": "k"}, "objectLock": {"mode": "Governance", "days": 7}},
        "gcs": {"bucket": "b", "prefix": "p", "credentialsSecret": "keys"},
        "azure": {"container": "c", "account": "a", "prefix": "p", "credentialsSecret": "keys"},
    })
}

/// Specs with `restore`: an empty one, a rebuild, and one with every field.
fn restores() -> Vec<Cluster> {
    let backup = json!({"storageType": "S3", "s3": {"bucket": "b", "prefix": "p"}});
    let rebuild = json!({"backupClusterName": "kv", "storageType": "S3", "ifNoBackup": "Wait"});
    let full = json!({
        "backupClusterName": "old", "storageType": "S3", "backup": "monday", "location": every_location(),
        "target": {"revision": 812_345, "time": "2026-11-24T03:00:00Z"}, "keySecret": "key",
        "keepRevisions": true, "ifNoBackup": "StartEmpty",
    });
    vec![
        of_spec(&json!({"size": 1, "restore": {}})),
        cluster(
            &json!({"size": 1, "version": "3.6.16", "backup": backup, "restore": rebuild}),
            &json!({"etcd.coreos.com/restore-from": "u-1/u-0"}),
            &json!({}),
        ),
        of_spec(&json!({"size": 1, "backup": backup, "restore": full})),
    ]
}

#[test]
fn the_hash_of_pod_settings_stays() {
    let etcd = json!({
        "quotaBackendBytes": "8Gi", "autoCompactionMode": "Revision", "autoCompactionRetention": 1000,
        "snapshotCount": 5000, "jwt": {"keySecret": "tokens", "key": "k.pem", "signMethod": "ES256", "ttl": "10m"},
    });
    let specs = [
        json!({"size": 3}),
        json!({"size": 3, "pod": {}, "etcd": {}}),
        json!({"size": 3, "pod": {"etcdEnv": [{"name": "ETCD_A"}]}, "etcd": {"jwt": {"keySecret": "tokens"}}}),
        json!({"size": 3, "pod": every_pod_setting(), "etcd": etcd}),
    ];
    assert_eq!(
        specs.map(|spec| validate(&of_spec(&spec)).followed.desired.template),
        ["9fbf5e7c32401396", "9fbf5e7c32401396", "59d603f2571a60e1", "122c211e678a33ae"]
    );
}

#[test]
fn the_hash_of_the_data_that_a_new_cluster_asks_for_stays() {
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: None,
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let asked = |cluster: Cluster| restore::asked(&cluster, &defaults).unwrap();
    assert_eq!(
        restores().into_iter().map(asked).collect::<Vec<_>>(),
        ["d3be1af9370fa1f0", "51bc6e71ca27fe0c", "d0d3b07b4af5c032"]
    );

    let endpoints = ["https://old.shop.svc:2379"];
    let bare = json!({"size": 1, "adopt": {"endpoints": endpoints, "mode": "Copy"}});
    let full = json!({"size": 1, "adopt": {
        "endpoints": endpoints, "mode": "Copy", "removeOldMembers": true, "freeze": true, "freezeTimeout": "5m",
        "tls": {"operatorSecret": "tls"}, "auth": {"rootSecret": "root"},
    }});
    let frozen = json!({"adoption": {"oldMembers": [], "endpoints": [], "raftIndex": 0, "frozen": {"since": "2026-11-24T03:00:00Z", "policy": full["adopt"]}}});
    assert_eq!(
        [of_spec(&bare), cluster(&full, &json!({}), &frozen)].map(asked),
        ["ce546124b441c721", "801576e31c82d25b"]
    );
}

#[test]
fn the_hash_of_the_field_restore_stays() {
    assert_eq!(restore::requested(&of_spec(&json!({"size": 1}))), "74234e98afe7498f");
    assert_eq!(
        restores().iter().map(restore::requested).collect::<Vec<_>>(),
        ["cae0df54f6d9740b", "31d4d0dd6086d40c", "d646652bf6fa73ab"]
    );
}

#[test]
fn the_hash_of_a_restore_in_place_stays() {
    let full = json!({
        "clusterName": "kv", "clusterUid": "u-1", "backup": "monday", "location": every_location(),
        "target": {"revision": 812_345, "time": "2026-11-24T03:00:00Z"}, "keySecret": "key",
        "allowInexact": true, "withoutPasswords": true,
    });
    let asked = |spec| in_place::asked(&from_value(json!({"metadata": {}, "spec": spec})).unwrap());
    assert_eq!(
        [json!({"clusterName": "kv"}), full].map(asked),
        ["fbc9a88429388947", "7983ac25f4e5816f"]
    );
}
