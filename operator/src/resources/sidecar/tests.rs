//! The objects as they are sent, whole: a change of one line must be seen and meant.

use api::resources::Cluster;
use api::sidecar_protocol::ClusterIdentity;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Affinity, ConfigMap, Service};
use serde_json::{Value, json};

use super::*;
use crate::resources::compute::SIDECAR;
use crate::resources::placement::on_supported_nodes;
use crate::spec::backup::{Credentials, ValidatedBackup};
use crate::spec::backup_defaults::{BackupDefaults, DefaultBucket, VolumeProvisioner};
use crate::spec::store_access::{CaSource, CredentialKeys, StoreAccess};
use crate::spec::store_proxy::StoreProxy;
use crate::spec::{Effective, backup, validate};

fn object(backup: &Value) -> Cluster {
    serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1",
        "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {
            "size": 5,
            "version": "3.7.3",
            "pod": {
                "nodeSelector": {"disk": "ssd"},
                "tolerations": [{"key": "dedicated", "operator": "Exists"}],
                "labels": {"team": "till"},
                "annotations": {"example.com/cost": "7"},
                "imagePullSecrets": [{"name": "mirror"}],
                "securityContext": {"runAsUser": 9000},
                "serviceAccountName": "etcd"
            },
            "backup": backup
        }
    }))
    .unwrap()
}

fn on_volume() -> Value {
    json!({"backupIntervalInSecond": 300, "maxBackups": 7,
           "pv": {"volumeSizeInMB": 512, "storageClassName": "slow"}})
}

fn in_s3() -> Value {
    json!({"storageType": "S3", "schedule": "0 3 * * *", "s3": {
        "bucket": "backups", "endpoint": "http://weed.storage.svc:8333",
        "credentialsSecret": "weed-keys"
    }})
}

fn read(backup: &Value) -> (Cluster, Effective, ValidatedBackup) {
    let defaults = BackupDefaults {
        namespace: "ops".into(),
        sidecar_image: "sidecar:1".into(),
        bucket: Some(DefaultBucket {
            name: "all".into(),
            secret: "aws".into(),
            config: "conf".into(),
        }),
        volumes: VolumeProvisioner::DefaultClass,
        spread: None,
        proxy: None,
    };
    let cluster = object(backup);
    let mut policy = backup::validate(&cluster, &defaults).unwrap().unwrap();
    if let Credentials::Own { secret, .. } = &policy.credentials {
        let files = vec![("credentials", "cloud".to_owned())];
        let keys = CredentialKeys { secret: secret.clone(), files, region: None };
        policy.access.credentials = Some(keys);
    }
    (cluster.clone(), validate(&cluster), policy)
}

fn versions(credentials: Option<&str>) -> RestartTriggers {
    RestartTriggers {
        config: "0123456789abcdef".into(),
        credentials: credentials.map(str::to_owned),
        release: "1.2.3",
    }
}

/// With the operator's amounts.
fn sidecar(
    cluster: &Effective,
    backup: &ValidatedBackup,
    versions: &RestartTriggers,
) -> Deployment {
    let mode = SidecarMode::backup(cluster);
    deployment(cluster, &mode, backup, versions, "sidecar:1", Some(SIDECAR))
}

/// The cluster whose backups the restore server reads.
fn source() -> ClusterIdentity {
    ClusterIdentity { namespace: "shop".into(), name: "carts".into(), uid: "u-1".into() }
}

/// The restore server for backups on a volume, or elsewhere.
fn restore_server(
    cluster: &Effective,
    backup: &ValidatedBackup,
    volume: Option<&SourceVolume<'_>>,
) -> (ConfigMap, Service, Deployment) {
    let mode = SidecarMode::restore(cluster, volume);
    let (map, config) = restore_config_map(cluster, &mode, source(), backup);
    let triggers = RestartTriggers { config, credentials: None, release: "1.2.3" };
    let deployment = deployment(cluster, &mode, backup, &triggers, "sidecar:1", Some(SIDECAR));
    (map, service(cluster, &mode), deployment)
}

#[test]
fn deployment_on_a_volume() {
    let (_, cluster, backup) = read(&on_volume());
    insta::assert_yaml_snapshot!(sidecar(&cluster, &backup, &versions(None)));
}

#[test]
fn deployment_in_s3() {
    let (_, cluster, backup) = read(&in_s3());
    insta::assert_yaml_snapshot!(sidecar(&cluster, &backup, &versions(Some("u-9/77"))));
}

#[test]
fn a_restore_server_of_another_cluster_s_volume() {
    let (_, cluster, backup) = read(&on_volume());
    let volume = SourceVolume { claim: "carts-pvc", cluster: "carts", is_in_use: true };
    let (map, service, deployment) = restore_server(&cluster, &backup, Some(&volume));
    insta::assert_yaml_snapshot!(map);
    insta::assert_yaml_snapshot!(service);
    insta::assert_yaml_snapshot!(deployment);
}

#[test]
fn a_proxy_adds_three_variables_to_the_pods_that_use_a_bucket_and_changes_nothing_else() {
    let mut with_copy = on_volume();
    with_copy["copy"] = json!({"s3": {"bucket": "far"}});
    for (policy, uses_bucket) in [(in_s3(), true), (with_copy, true), (on_volume(), false)] {
        let (_, cluster, backup) = read(&policy);
        let pod = |mode: &SidecarMode| {
            let all = deployment(&cluster, mode, &backup, &versions(None), "sidecar:1", None);
            all.spec.unwrap().template.spec.unwrap()
        };
        for mode in [SidecarMode::backup(&cluster), SidecarMode::restore(&cluster, None)] {
            let mut expected = pod(&mode);
            if uses_bucket {
                let direct = ".svc,localhost,127.0.0.0/8,::1,169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";
                expected.containers[0].env.as_mut().unwrap().extend([
                    store::value("HTTPS_PROXY", "http://gate:3128"),
                    store::value("HTTP_PROXY", "http://gate:3128"),
                    store::value("NO_PROXY", direct),
                ]);
            }
            let proxy = StoreProxy::parse("http://gate:3128", ".svc", "").unwrap();
            assert_eq!(pod(&SidecarMode { proxy, ..mode }), expected, "{policy}");
        }
    }
}

#[test]
fn a_proxys_ca_reaches_the_sidecar_and_the_restore_server() {
    let (_, cluster, backup) = read(&in_s3());
    let ca = rcgen::generate_simple_self_signed(["gate".to_owned()]).unwrap().cert.pem();
    for (url, others) in [("http://gate:3128", 3), ("", 0)] {
        for mode in [SidecarMode::backup(&cluster), SidecarMode::restore(&cluster, None)] {
            let mode = SidecarMode { proxy: StoreProxy::parse(url, "", &ca).unwrap(), ..mode };
            let mut env = container::sidecar(&mode, &backup, "sidecar:1").env.unwrap();
            env.retain(|it| it.name.contains("PROXY"));
            assert_eq!(env[others..], [store::value("ETCD_BACKUP_PROXY_CA", &ca)]);
        }
    }
}

#[test]
fn a_proxys_password_is_in_no_deployment() {
    let (_, cluster, backup) = read(&in_s3());
    for mode in [SidecarMode::backup(&cluster), SidecarMode::restore(&cluster, None)] {
        let proxy = StoreProxy::parse("http://me:plum@gate:3128", "", "").unwrap();
        let mode = SidecarMode { proxy, ..mode };
        let text = json!(deployment(&cluster, &mode, &backup, &versions(None), "sidecar:1", None));
        let text = text.to_string();
        assert!(
            !text.contains("plum") && text.matches("orders-backup-proxy").count() == 2,
            "{text}"
        );
    }
}

/// The same configuration would be read from another volume.
#[test]
fn another_volume_restarts_the_restore_server_and_another_node_is_no_reason() {
    let (_, cluster, backup) = read(&on_volume());
    let hash = |claim: &str, is_in_use: bool| {
        let volume = SourceVolume { claim, cluster: "carts", is_in_use };
        let (.., deployment) = restore_server(&cluster, &backup, Some(&volume));
        let pod = deployment.spec.unwrap().template.metadata.unwrap();
        pod.annotations.unwrap()[api::names::annotations::CONFIG_HASH].clone()
    };
    assert_ne!(hash("carts-pvc", true), hash("copied", true));
    assert_eq!(hash("carts-pvc", true), hash("carts-pvc", false));
}

/// The members' rules about other pods would keep the sidecar from the only nodes there are.
#[test]
fn both_sidecars_run_on_the_nodes_of_the_members_without_their_rules_about_other_pods() {
    let (_, mut cluster, backup) = read(&on_volume());
    let affinity = json!({
        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
            {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}]}},
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "kubernetes.io/hostname"}]},
    });
    let affinity: Affinity = serde_json::from_value(affinity).unwrap();
    cluster.pod.affinity = Some(affinity.clone());
    let sidecar = sidecar(&cluster, &backup, &versions(None));
    let volume = SourceVolume { claim: "carts-pvc", cluster: "carts", is_in_use: false };
    let (.., restore_server) = restore_server(&cluster, &backup, Some(&volume));
    for deployment in [sidecar, restore_server] {
        let its = deployment.spec.unwrap().template.spec.unwrap().affinity.unwrap();
        assert_eq!(its.node_affinity, Some(on_supported_nodes(affinity.node_affinity.clone())));
        assert_eq!(its.pod_anti_affinity, None);
    }
}

/// Clouds give rights to a service account, and members do not need those for the store.
#[test]
fn both_sidecars_have_the_service_account_and_resources_of_the_policy() {
    let mut policy = in_s3();
    policy["serviceAccountName"] = json!("backups");
    policy["resources"] = json!({"limits": {"cpu": "2"}});
    let (_, cluster, backup) = read(&policy);
    let sidecar = sidecar(&cluster, &backup, &versions(None));
    for deployment in [sidecar, restore_server(&cluster, &backup, None).2] {
        let pod = deployment.spec.unwrap().template.spec.unwrap();
        assert_eq!(pod.service_account_name.as_deref(), Some("backups"));
        assert_eq!(pod.containers[0].resources, backup.policy.resources);
    }
}

/// What is there is compared with what is wanted, and has more as a rule.
#[test]
fn a_deployment_tells_that_something_was_taken_out_of_the_spec() {
    let (_, mut cluster, backup) = read(&on_volume());
    let notes = |cluster: &Effective, amounts| {
        let mode = SidecarMode::backup(cluster);
        let deployed = deployment(cluster, &mode, &backup, &versions(None), "sidecar:1", amounts);
        deployed.metadata.annotations.unwrap()
    };
    let before = notes(&cluster, Some(SIDECAR));
    let without = notes(&cluster, None);
    assert_ne!(
        without[api::names::annotations::TEMPLATE],
        before[api::names::annotations::TEMPLATE]
    );
    assert!(without.contains_key(api::names::annotations::AMOUNTS_REFUSED));
    cluster.pod.tolerations.clear();
    assert_ne!(notes(&cluster, Some(SIDECAR)), before);
}

#[test]
fn a_restore_server_has_no_schedule() {
    let (_, cluster, mut backup) = read(&in_s3());
    backup.policy.time_zone = Some("Europe/Berlni".into());
    let (map, ..) = restore_server(&cluster, &backup, None);
    let text = &map.data.unwrap()["config.json"];
    let config: api::sidecar_protocol::SidecarConfig = serde_json::from_str(text).unwrap();
    assert_eq!((config.policy.schedule, config.policy.time_zone), (None, None));
    assert_eq!(config.policy.s3, backup.policy.s3);
}

#[test]
fn the_service_and_the_claim() {
    let (_, cluster, backup) = read(&on_volume());
    insta::assert_yaml_snapshot!(service(&cluster, &SidecarMode::backup(&cluster)));
    insta::assert_yaml_snapshot!(claim(&cluster, &backup.volume.unwrap()));
}

#[test]
fn the_configuration() {
    let (object, cluster, backup) = read(&in_s3());
    let (map, _) = config_map(&object, &cluster, &backup);
    insta::assert_yaml_snapshot!(map);
}

#[test]
fn the_sidecar_reads_the_configuration_that_is_written() {
    let (object, cluster, backup) = read(&in_s3());
    let (map, _) = config_map(&object, &cluster, &backup);
    let text = &map.data.unwrap()["config.json"];
    let config: api::sidecar_protocol::SidecarConfig = serde_json::from_str(text).unwrap();
    assert_eq!(config.policy, backup.policy);
    assert_eq!(config.endpoints, ["http://orders.shop.svc:2379"]);
    assert_eq!(config.client_name.as_deref(), Some("orders-backup-client.shop.svc"));
    assert_eq!(config.spec["size"], 5);
}

#[test]
fn a_resize_restarts_nothing_and_a_change_of_policy_does() {
    let hash = |change: fn(&mut Cluster)| {
        let mut object = object(&on_volume());
        change(&mut object);
        let (_, cluster, mut backup) = read(&on_volume());
        backup.policy = object.spec.backup.clone().unwrap();
        config_map(&object, &cluster, &backup).1
    };
    let before = hash(|_| ());
    assert_eq!(hash(|object| object.spec.size = 7), before);
    assert_ne!(hash(|object| object.spec.backup.as_mut().unwrap().max_backups = Some(9)), before);
}

/// What the sidecar reads only at its start is in its pod template, itself or by its hash.
#[test]
fn every_change_of_a_policy_reaches_the_sidecar() {
    let template = |backup: &Value| {
        let (object, cluster, backup) = read(backup);
        let (_, config) = config_map(&object, &cluster, &backup);
        let versions = RestartTriggers { config, credentials: None, release: "1.2.3" };
        sidecar(&cluster, &backup, &versions).spec.unwrap().template
    };
    let before = template(&in_s3());
    assert_eq!(template(&in_s3()), before);
    for change in [
        json!({"schedule": "0 4 * * *"}),
        json!({"timeZone": "Europe/Zurich"}),
        json!({"schedule": null, "backupIntervalInSecond": 60}),
        json!({"maxBackups": 3}),
        json!({"rpo": "1h"}),
        json!({"retention": {"keepLast": 1}}),
        json!({"retention": {"keepHourly": 1}}),
        json!({"retention": {"keepDaily": 1}}),
        json!({"retention": {"keepWeekly": 1}}),
        json!({"retention": {"keepMonthly": 1}}),
        json!({"cleanupBackupsOnClusterDelete": true}),
        json!({"serviceAccountName": "backups"}),
        json!({"resources": {}}),
        json!({"storageType": "PersistentVolume", "pv": {"volumeSizeInMB": 512}}),
        json!({"storageType": "GCS", "gcs": {"bucket": "b"}}),
        json!({"storageType": "Azure", "azure": {"container": "c", "account": "a"}}),
        json!({"s3": {"bucket": "other"}}),
        json!({"s3": {"prefix": "deep"}}),
        json!({"s3": {"endpoint": "http://other.storage.svc:8333"}}),
        json!({"s3": {"region": "eu-central-1"}}),
        json!({"s3": {"credentialsSecret": "other-keys"}}),
        json!({"s3": {"caSecret": "company"}}),
        json!({"s3": {"caConfigMap": "company"}}),
        json!({"s3": {"forcePathStyle": false}}),
        json!({"s3": {"sse": {}}}),
        json!({"s3": {"sse": {"kmsKeyId": "k"}}}),
        json!({"s3": {"objectLock": {"mode": "Governance", "days": 1}}}),
    ] {
        let mut changed = in_s3();
        merge(&mut changed, &change);
        assert_ne!(template(&changed), before, "{change}");
    }
}

/// Puts the fields of one object into another, however deep.
fn merge(into: &mut Value, change: &Value) {
    for (name, value) in change.as_object().unwrap() {
        match into.get_mut(name).filter(|there| there.is_object() && value.is_object()) {
            Some(there) => merge(there, value),
            None => into[name.as_str()] = value.clone(),
        }
    }
}

#[test]
fn single_keys_and_an_authority_become_files() {
    let (_, cluster, mut backup) = read(&in_s3());
    let files = vec![("AWS_ACCESS_KEY_ID", "accessKey".to_owned())];
    backup.access = StoreAccess {
        credentials: Some(CredentialKeys { secret: "keys".into(), files, region: None }),
        ca: Some((CaSource::ConfigMap("company".into()), "root.crt".into())),
        ..StoreAccess::default()
    };
    let pod = sidecar(&cluster, &backup, &versions(None)).spec.unwrap().template;
    let pod = pod.spec.unwrap();
    let env = serde_json::to_value(&pod.containers[0].env).unwrap();
    let of = |name: &str| env.as_array().unwrap().iter().find(|one| one["name"] == name).unwrap();
    let file = of("AWS_CA_BUNDLE")["value"].as_str().unwrap().to_owned();
    let volumes = serde_json::to_value(&pod.volumes).unwrap();
    let sources = volumes[0]["projected"]["sources"].as_array().unwrap();
    let keys = sources.iter().find(|one| one["secret"]["name"] == "keys").unwrap();
    let path = "credentials/AWS_ACCESS_KEY_ID";
    assert_eq!(keys["secret"]["items"], json!([{"key": "accessKey", "path": path}]));
    assert_eq!(of("AWS_ACCESS_KEY_ID_FILE")["value"], format!("/etc/etcd-backup-sidecar/{path}"));
    let map = sources.iter().find(|one| one["configMap"]["name"] == "company").unwrap();
    assert_eq!(map["configMap"]["items"][0]["key"], "root.crt");
    let path = map["configMap"]["items"][0]["path"].as_str().unwrap();
    assert_eq!(file, format!("/etc/etcd-backup-sidecar/{path}"));
}

#[test]
fn after_a_recovery_the_sidecar_also_calls_the_service_for_clients() {
    let (mut object, cluster, backup) = read(&on_volume());
    let status = json!({"lastRestore": {
        "cause": "Recovery", "revision": 7, "time": "2026-11-24T03:00:09Z", "backup": {
            "id": "b", "manifestDigest": "ab", "location": "file:///x", "revision": 7,
            "finishTime": "2026-11-24T03:00:09Z"}}});
    object.status = Some(serde_json::from_value(status).unwrap());
    let text = config_map(&object, &cluster, &backup).0.data.unwrap().into_values().next().unwrap();
    let config: api::sidecar_protocol::SidecarConfig = serde_json::from_str(&text).unwrap();
    let both = ["http://orders.shop.svc:2379", "http://orders-client.shop.svc:2379"];
    assert_eq!(config.endpoints, both);
}

#[test]
fn etcd_s_own_id_is_handed_over_and_never_restarts_the_sidecar() {
    let (mut object, cluster, backup) = read(&on_volume());
    let mut with = |status: Value| {
        object.status = Some(serde_json::from_value(status).unwrap());
        let (map, hash) = config_map(&object, &cluster, &backup);
        let text = map.data.unwrap().into_values().next().unwrap();
        let config: api::sidecar_protocol::SidecarConfig = serde_json::from_str(&text).unwrap();
        (config.etcd_cluster_id, hash)
    };
    let (none, unknown) = with(json!({}));
    let (first, known) = with(json!({"clusterId": "a1"}));
    assert_eq!((none, first.as_deref()), (None, Some("a1")));
    assert_eq!(unknown, known, "it becomes known while the first backup is taken");
    let restored = |cause: &str, id: &str| {
        json!({"clusterId": id, "lastRestore": {
            "cause": cause, "revision": 7, "time": "2026-11-24T03:00:09Z", "backup": {
                "id": "b", "manifestDigest": "ab", "location": "file:///x", "revision": 7,
                "finishTime": "2026-11-24T03:00:09Z"}}})
    };
    assert_eq!(with(restored("Manual", "a1")).1, known, "it began with that");
    let (second, recovered) = with(restored("Recovery", "b2"));
    assert_eq!(second.as_deref(), Some("b2"));
    assert_eq!(recovered, known);
}

#[test]
fn only_include_secrets_mounts_them_and_passes_a_flag_that_earlier_images_refuse() {
    for is_included in [false, true] {
        let mut policy = on_volume();
        policy["encryption"] = json!({"keySecret": "key", "includeSecrets": is_included});
        let (mut object, cluster, backup) = read(&policy);
        object.spec.tls = serde_json::from_value(json!({"auto": {}})).unwrap();
        let saved = super::mode::IncludedSecret::all("orders", &object.spec, &backup);
        let mode = SidecarMode { saved, ..SidecarMode::backup(&cluster) };
        let deployment = deployment(&cluster, &mode, &backup, &versions(None), "sidecar:1", None);
        let all = json!([deployment, config_map(&object, &cluster, &backup).0]).to_string();
        for part in [
            "--secrets-dir=/etc/etcd-backup-sidecar/secrets",
            r#"{"key":"next.key","path":"secrets/client-ca/next.key"}"#,
            r#""name":"orders-root","optional":true"#,
            "includeSecrets",
        ] {
            assert_eq!(all.contains(part), is_included, "{part} in {all}");
        }
    }
}
