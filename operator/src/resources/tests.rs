//! Golden files of whole objects, so that every change of an object is visible.

use api::resources::Cluster;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::json;

use crate::certificates::issued;
use crate::resources::disruption_budget::disruption_budget;
use crate::resources::image_pull::pull_pod;
use crate::resources::member_start::{MemberStart, RestoreOrigin};
use crate::resources::pod::member_pod;
use crate::resources::services::{client_service, headless_service};
use crate::spec::{Effective, validate};

fn cluster() -> Effective {
    let cluster: Cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1",
        "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {
            "size": 5,
            "version": "3.7.3",
            "storage": {"enabled": false},
            "pod": {
                "antiAffinity": true,
                "nodeSelector": {"disk": "ssd"},
                "labels": {"team": "till"},
                "annotations": {"example.com/cost": "7"},
                "resources": {"requests": {"memory": "512Mi"}}
            }
        }
    }))
    .unwrap();
    validate(&cluster)
}

#[test]
fn seed_pod() {
    insta::assert_yaml_snapshot!(member_pod(&cluster(), 0, &MemberStart::Seed, "guard:1"));
}

#[test]
fn joiner_pod() {
    let start = MemberStart::Joiner {
        initial: vec![0, 3, 7],
        ask: vec!["http://10.1.2.3:2380".into()],
        old: Vec::new(),
        leaving: None,
        off: crate::resources::placement::NodeLimits::default(),
    };
    insta::assert_yaml_snapshot!(member_pod(&cluster(), 7, &start, "guard:1"));
}

#[test]
fn the_successor_of_a_member_that_is_down_tries_etcd_before_its_guard_runs() {
    let off =
        crate::resources::placement::NodeLimits { is_leaving_down: true, ..Default::default() };
    let start = MemberStart::Joiner {
        initial: vec![0, 7],
        ask: Vec::new(),
        old: Vec::new(),
        leaving: Some(3),
        off,
    };
    let spec = member_pod(&cluster(), 7, &start, "guard:1").spec.unwrap();
    let (init, etcd) = (spec.init_containers.unwrap(), &spec.containers[0]);
    assert_eq!([&init[0].name, &init[1].name], ["trial", "guard"]);
    assert_eq!((&init[0].image, &init[0].env), (&etcd.image, &etcd.env));
    assert_eq!(init[0].args, Some(vec!["--version".into()]));
}

/// etcd starts only if `--initial-cluster` has exactly the peer URLs of the member list.
#[test]
fn a_joiner_knows_the_old_members_of_an_adopted_etcd() {
    let old = etcd::Member {
        id: etcd::MemberId(7),
        name: "etcd-0".into(),
        peer_urls: vec!["http://etcd-0.etcd.shop.svc:2380".into(), "http://10.1.2.9:2380".into()],
        client_urls: Vec::new(),
        is_learner: false,
    };
    let start = MemberStart::Joiner {
        initial: vec![0],
        ask: Vec::new(),
        old: vec![old],
        leaving: None,
        off: crate::resources::placement::NodeLimits::default(),
    };
    let pod = member_pod(&cluster(), 0, &start, "guard:1");
    let spec = pod.spec.unwrap();
    let args = |container: &k8s_openapi::api::core::v1::Container| {
        container.args.clone().unwrap_or_default().join(" ")
    };
    let etcd = args(&spec.containers[0]);
    let others = "etcd-0=http://etcd-0.etcd.shop.svc:2380,etcd-0=http://10.1.2.9:2380 ";
    assert!(etcd.contains(others), "{etcd}");
    let guard = args(&spec.init_containers.unwrap()[0]);
    assert!(guard.contains("--ask-member=http://etcd-0.etcd.shop.svc:2380 "), "{guard}");
}

fn origin() -> RestoreOrigin {
    RestoreOrigin {
        backup: "000000000000002a-20261124T030000Z".into(),
        manifest_digest: "ab".into(),
        from: "https://orders-backup-sidecar.shop.svc:19999".into(),
        uid: Some("u-0".into()),
        tls_secret: "orders-backup-client-tls".into(),
        key_secret: None,
        raised_by: Some(1_000_000_058),
        up_to: None,
        without_passwords: false,
        skips_leased: false,
    }
}

#[test]
fn data_is_restored_without_its_passwords_only_on_request() {
    for without_passwords in [false, true] {
        let origin = RestoreOrigin { without_passwords, ..origin() };
        let restore = super::restore_container::container(&cluster(), 4, &origin);
        assert_eq!(
            restore.args.unwrap().contains(&"--without-passwords".into()),
            without_passwords
        );
    }
}

#[test]
fn keys_with_leases_are_left_out_only_on_request() {
    for skips_leased in [false, true] {
        let origin = RestoreOrigin { skips_leased, ..origin() };
        let args = super::restore_container::container(&cluster(), 4, &origin).args.unwrap();
        assert_eq!(args.contains(&"--skip-leased".into()), skips_leased);
    }
}

#[test]
fn etcdutl_is_named_only_with_the_operators_flag() {
    for restores_with_etcdutl in [false, true] {
        let cluster = Effective { restores_with_etcdutl, ..cluster() };
        let args = super::restore_container::container(&cluster, 4, &origin()).args.unwrap();
        assert_eq!(args.contains(&"--etcdutl=etcdutl".into()), restores_with_etcdutl);
    }
}

#[test]
fn restored_pod() {
    let start = MemberStart::Restored(origin());
    insta::assert_yaml_snapshot!(member_pod(&cluster(), 4, &start, "guard:1"));
}

#[test]
fn encrypted_joiner_pod() {
    let mut cluster = cluster();
    cluster.tls = issued::settings(&cluster);
    cluster.tls.trusts = Some("ab,cd".into());
    let start = MemberStart::Joiner {
        initial: vec![0, 7],
        ask: vec!["https://10.1.2.3:2380".into()],
        old: Vec::new(),
        leaving: None,
        off: crate::resources::placement::NodeLimits::default(),
    };
    insta::assert_yaml_snapshot!(member_pod(&cluster, 7, &start, "guard:1"));
}

/// etcd 3.6 does not start if both variables are set.
#[test]
fn each_version_of_etcd_gets_the_variable_for_shared_certificates_that_it_knows() {
    for (version, name) in [
        ("3.5.35", "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION"),
        ("3.6.16", "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION"),
        ("3.7.3", "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION"),
    ] {
        let mut cluster = cluster();
        cluster.version = version.into();
        cluster.tls = issued::settings(&cluster);
        cluster.tls.peer.as_mut().unwrap().has_client_pair = false;
        let pod = member_pod(&cluster, 7, &MemberStart::Seed, "guard:1");
        let env = pod.spec.unwrap().containers.remove(0).env.unwrap();
        let names =
            env.iter().map(|it| it.name.as_str()).filter(|it| it.contains("SKIP_CLIENT_SAN"));
        assert_eq!(names.collect::<Vec<_>>(), [name], "{version}");
    }
}

/// `/readyz` came with etcd 3.5.11, and its check that the member is no learner with 3.5.19 and 3.6.0
/// (`etcdserver/api/etcdhttp/health.go`).
#[test]
fn members_of_exactly_the_versions_that_call_learners_ready_start_once_they_vote() {
    let asks_for_a_vote = |version: &String| {
        let mut cluster = cluster();
        cluster.version.clone_from(version);
        let pod = member_pod(&cluster, 7, &MemberStart::Seed, "guard:1");
        let probe = pod.spec.unwrap().containers.remove(0).startup_probe.unwrap();
        let command = probe.exec.and_then(|exec| exec.command).unwrap_or_default();
        command.iter().any(|word| word == "vote")
    };
    let all = [("3.4", 40), ("3.5", 40), ("3.6", 20), ("3.7", 5), ("4.5", 20)];
    let all = all
        .into_iter()
        .flat_map(|(minor, patches)| (0..patches).map(move |patch| format!("{minor}.{patch}")));
    let found: Vec<String> = all.filter(asks_for_a_vote).collect();
    assert_eq!(found, (11..19).map(|patch| format!("3.5.{patch}")).collect::<Vec<_>>());
}

#[test]
fn services() {
    insta::assert_yaml_snapshot!([headless_service(&cluster()), client_service(&cluster())]);
}

#[test]
fn a_service_for_clients_outside() {
    let mut cluster = cluster();
    cluster.service = serde_json::from_value(json!({
        "type": "LoadBalancer", "annotations": {"example.com/scheme": "internal"},
        "names": ["etcd.example.com"]
    }))
    .unwrap();
    insta::assert_yaml_snapshot!(client_service(&cluster));
}

#[test]
fn budget_keeps_the_quorum() {
    insta::assert_yaml_snapshot!(disruption_budget(&cluster(), 0));
}

#[test]
fn a_drain_evicts_one_member_at_a_time_and_never_the_quorum() {
    for size in 1..=7 {
        for voters in 0..=7 {
            let mut cluster = cluster();
            cluster.desired.size = size;
            let spec = disruption_budget(&cluster, voters).spec.unwrap();
            let IntOrString::Int(least) = spec.min_available.unwrap() else {
                panic!("not a count")
            };
            let least = usize::try_from(least).unwrap();
            assert!(
                2 * least > size && 2 * least > voters,
                "size {size}, {voters} voters: {least}"
            );
            let all = size.max(voters);
            assert_eq!(all - least, usize::from(all > 2), "size {size}, {voters} voters: {least}");
        }
    }
}

#[test]
fn the_operators_labels_replace_the_users() {
    let mut cluster = cluster();
    cluster.pod.labels.insert("app".into(), "mine".into());
    cluster.pod.annotations.insert("etcd.version".into(), "mine".into());
    let pod = member_pod(&cluster, 0, &MemberStart::Seed, "guard:1");
    assert_eq!(pod.metadata.labels.unwrap()["app"], "etcd");
    assert_eq!(pod.metadata.annotations.unwrap()["etcd.version"], "3.7.3");
}

/// All of `spec.etcd`, and the fields of the pod policy that the other golden files do not have.
#[test]
fn pod_of_the_users_making() {
    let mut cluster = cluster();
    cluster.pod = serde_json::from_value(json!({
        "etcdEnv": [
            {"name": "ETCD_HEARTBEAT_INTERVAL", "value": "250"},
            {"name": "ETCD_LOG_LEVEL",
             "valueFrom": {"configMapKeyRef": {"name": "etcd", "key": "level"}}}
        ],
        "securityContext": {"runAsUser": 9000, "supplementalGroups": [7]},
        "tolerations": [{"key": "etcd", "operator": "Exists"}],
        "topologySpreadConstraints": [
            {"topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule", "maxSkew": 1},
            {"topologyKey": "rack", "whenUnsatisfiable": "ScheduleAnyway", "maxSkew": 2,
             "labelSelector": {"matchLabels": {"team": "till"}}}
        ],
        "priorityClassName": "important",
        "imagePullSecrets": [{"name": "mirror"}],
        "serviceAccountName": "etcd"
    }))
    .unwrap();
    cluster.etcd = serde_json::from_value(json!({
        "quotaBackendBytes": "8Gi", "autoCompactionMode": "Revision",
        "autoCompactionRetention": 10000, "snapshotCount": 5000
    }))
    .unwrap();
    insta::assert_yaml_snapshot!(member_pod(&cluster, 0, &MemberStart::Seed, "guard:1"));
}

/// A `ResourceQuota` refuses a pod if one container has no resources, and a `LimitRange` refuses it if one container
/// is out of its bounds.
#[test]
fn all_containers_of_a_member_have_the_resources_of_the_spec() {
    let resources = |cluster: &Effective| {
        let pod = member_pod(cluster, 0, &MemberStart::Restored(origin()), "guard:1").spec.unwrap();
        let all = pod.init_containers.unwrap().into_iter().chain(pod.containers);
        all.map(|container| container.resources).collect::<Vec<_>>()
    };
    let mut cluster = cluster();
    let named = cluster.pod.resources.take();
    assert!(named.is_some());
    assert_eq!(resources(&cluster), [None, None, None]);
    cluster.pod.resources.clone_from(&named);
    assert_eq!(resources(&cluster), [named.clone(), named.clone(), named]);
}

/// The pod must be able to run on the member's node, so it has the member's tolerations and priority.
#[test]
fn image_pull_pod() {
    let mut cluster = cluster();
    cluster.pod = serde_json::from_value(json!({
        "labels": {"team": "till"},
        "annotations": {"example.com/cost": "7"},
        "imagePullSecrets": [{"name": "mirror"}],
        "assignedUser": true,
        "serviceAccountName": "etcd"
    }))
    .unwrap();
    let member = member_pod(&cluster, 2, &MemberStart::Seed, "guard:1");
    let image =
        planner::Image { reference: "etcd:v3.7.3".into(), version: "3.7.3".parse().unwrap() };
    insta::assert_yaml_snapshot!(pull_pod(&cluster, 2, &member, &image));
}
