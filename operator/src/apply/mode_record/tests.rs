//! The record, the wanted modes and the pods of a cluster whose storage or TLS is changing.

use std::sync::Arc;

use api::names::annotations::{ALLOW_PLAIN_CLIENTS, HOLDS, REQUESTED_VOLUME, TLS_MODE};
use api::names::reason::Reason;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::TlsMode::{self, Both, Plain, Secure};
use planner::{Database, Member, Members, Membership, Phase, Plan, Requeue};
use serde_json::{Value, from_value, json};

use crate::apply::mode_record as record;
use crate::certificates::issued;
use crate::certificates::problem::CertificateProblem;
use crate::effective::{modes::with_modes, obstacles};
use crate::k8s::fake_api_server::FakeApiServer;
use crate::observe::members::refused_sizes::RefusedSizes;
use crate::observe::pods::volumes::is_on_a_claim;
use crate::observe::state::{ClusterState, fixture};
use crate::resources::member_start::MemberStart;
use crate::resources::pod::member_pod;
use crate::spec::modes::{self, tls_annotation};
use crate::spec::{Effective, size, validate};
use crate::status::tests::reconciled::Reconciled;

const CLUSTER: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/kv";
const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-0";
const MIB: u64 = 1024 * 1024;

/// The least secure mode, the most secure one, and that of new members.
type Recorded = [TlsMode; 3];

fn tls_spec(mode: TlsMode) -> Value {
    match mode {
        Plain => json!({"size": 3, "TLS": {"enabled": false}}),
        Both => json!({"size": 3, "TLS": {"auto": {}, "plainClients": "Allow"}}),
        Secure => json!({"size": 3, "TLS": {"auto": {}}}),
    }
}

fn storage_spec(class: &str, size: &str) -> Value {
    let claim = json!({"storageClassName": class, "resources": {"requests": {"storage": size}}});
    json!({"size": 3, "storage": {"volumeClaimTemplate": {"spec": claim}}})
}

fn requested(class: &str) -> String {
    format!(r#"{{"storageClassName":"{class}","accessModes":["ReadWriteOnce"]}}"#)
}

/// A cluster with a quorum, whose members have these modes and keep their data in their pods.
fn serving(spec: &Value, recorded: Option<Recorded>, members: &[TlsMode]) -> ClusterState {
    let modes = recorded.map(|modes| modes.map(tls_annotation)).map(|[least, most, new]| {
        json!({"leastSecure": least, "mostSecure": most, "newMembers": new,
               "hasVolumes": false, "hasStorageClass": false})
    });
    let mut current = fixture::state(spec, &json!({"served": true, "records": {"modes": modes}}));
    let mut list =
        Members { cluster_id: 7, leader: Some(0), learner_limit: 1, members: Vec::new() };
    for (number, mode) in (0_u32..).zip(members) {
        let pod = json!({"metadata": {"annotations": {TLS_MODE: tls_annotation(*mode)}}});
        current.pods.insert(number, Arc::new(from_value(pod).unwrap()));
        let (id, number) = (u64::from(number), Some(number));
        list.members.push(Member { id, number, started: true, learner: false, healthy: true });
    }
    current.observed.record.cluster_id = Some(list.cluster_id);
    current.observed.membership = Membership::Known(list);
    current
}

/// Leaves this member only a PVC with these annotations.
fn stop_on_volume(current: &mut ClusterState, number: u32, annotations: &Value) {
    let metadata =
        json!({"name": format!("data-{number}"), "uid": "c-1", "annotations": annotations});
    let claim = json!({"metadata": metadata, "spec": {"storageClassName": "set-by-a-webhook"}});
    current.pods.remove(&number);
    current.claims.insert(number, Arc::new(from_value(claim).unwrap()));
}

fn approve(current: &mut ClusterState, uid: &str) {
    let annotations = Arc::make_mut(&mut current.cluster).annotations_mut();
    annotations.insert(ALLOW_PLAIN_CLIENTS.into(), uid.into());
}

fn validated(current: &ClusterState) -> Effective {
    let mut cluster = validate(&current.cluster);
    if current.cluster.tls().is_some() && cluster.tls_progress.modes.new != Plain {
        cluster.tls = issued::settings(&cluster);
    }
    with_modes(cluster, current)
}

fn due(current: &ClusterState) -> Option<Recorded> {
    let modes = modes::read(record::due(&validated(current), current)?);
    Some([modes.least_secure, modes.most_secure, modes.new])
}

fn joiner(cluster: &Effective, number: u32) -> Pod {
    let (ask, old, off) =
        (Vec::new(), Vec::new(), crate::resources::placement::NodeLimits::default());
    let start = MemberStart::Joiner { initial: vec![0, 1], ask, old, leaving: None, off };
    member_pod(cluster, number, &start, "init")
}

fn values<'a>(pod: &'a Pod, flag: &str) -> Vec<&'a str> {
    let spec = pod.spec.as_ref().unwrap();
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let args = containers.flat_map(|container| container.args.iter().flatten());
    args.filter_map(|arg| arg.strip_prefix(flag)?.strip_prefix('=')).collect()
}

#[test]
fn a_mode_is_recorded_before_its_first_member_and_until_its_last() {
    for (wanted, before, members, expected) in [
        (Plain, None, [Plain, Plain], Some([Plain; 3])),
        (Both, Some([Plain; 3]), [Plain, Plain], Some([Plain, Both, Both])),
        (Secure, Some([Plain, Both, Both]), [Plain, Both], None),
        (Both, Some([Plain, Both, Both]), [Both, Both], Some([Both; 3])),
        (Secure, Some([Both; 3]), [Both, Both], Some([Both, Secure, Secure])),
        (Secure, Some([Both, Secure, Secure]), [Both, Secure], None),
        (Secure, Some([Both, Secure, Secure]), [Secure, Secure], Some([Secure; 3])),
        (Plain, Some([Both; 3]), [Both, Both], Some([Plain, Both, Plain])),
    ] {
        let current = serving(&tls_spec(wanted), before, &members);
        assert_eq!(due(&current), expected, "{wanted:?} after {before:?} with {members:?}");
    }
}

#[test]
fn a_member_without_a_pod_may_still_be_plain() {
    let mut current = serving(&tls_spec(Both), Some([Plain, Both, Both]), &[Plain, Both]);
    current.pods.remove(&0);
    assert_eq!(due(&current), None);
}

#[test]
fn a_new_or_paused_cluster_gets_no_record() {
    assert_eq!(due(&fixture::state(&tls_spec(Plain), &json!({}))), None);
    assert_eq!(due(&serving(&json!({"size": 1, "paused": true}), None, &[Plain])), None);
}

#[test]
fn a_lost_status_does_not_open_secure_members() {
    assert_eq!(due(&serving(&tls_spec(Both), None, &[Secure])), Some([Secure; 3]));
}

#[test]
fn a_pod_of_an_earlier_release_is_secure_if_it_has_certificates() {
    for mode in [Plain, Secure] {
        let mut current = serving(&tls_spec(mode), None, &[mode]);
        let mut pod = joiner(&validated(&current), 0);
        pod.annotations_mut().remove(TLS_MODE).unwrap();
        current.pods.insert(0, Arc::new(pod));
        assert_eq!(due(&current), Some([mode; 3]));
    }
}

#[test]
fn only_the_own_uid_opens_a_secure_cluster() {
    let mut current = serving(&tls_spec(Both), Some([Secure; 3]), &[Secure]);
    approve(&mut current, "u-0");
    let problem = obstacles::of_tls(&validated(&current), &current, None).unwrap();
    assert_eq!((problem.reason, problem.blocks), (Reason::ApprovalRequired, false));
    assert!(problem.message.contains("kubectl etcd resolve kv -n shop"), "{}", problem.message);
    assert_eq!(due(&current), None);

    approve(&mut current, "u-1");
    assert!(obstacles::of_tls(&validated(&current), &current, None).is_none());
    assert_eq!(due(&current), Some([Both, Secure, Both]));
}

#[tokio::test]
async fn an_approval_is_removed_once_it_is_used() {
    for (recorded, is_used) in [([Secure; 3], false), ([Both, Secure, Both], true)] {
        let mut current = serving(&tls_spec(Both), Some(recorded), &[Secure]);
        approve(&mut current, "u-1");
        Arc::make_mut(&mut current.cluster).metadata.resource_version = Some("1".into());
        let server = FakeApiServer::with(&[(CLUSTER, json!(*current.cluster))]);
        let (client, _serving) = server.serve();
        let removed = record::remove_approval(&client, &validated(&current), &current).await;
        assert_eq!(removed.unwrap(), is_used);
        let stored = server.get(CLUSTER).unwrap();
        assert_eq!(stored["metadata"]["annotations"][ALLOW_PLAIN_CLIENTS].is_null(), is_used);
    }
}

#[test]
fn unusable_certificates_change_no_member() {
    let mut current = serving(&tls_spec(Both), Some([Plain, Both, Both]), &[Plain]);
    assert_eq!(validated(&current).modes.wanted_tls, Some(Both));
    let problem = CertificateProblem::unusable("it has expired".into());
    Arc::make_mut(&mut current.certificates).problems.push(problem);
    assert_eq!(validated(&current).modes.wanted_tls, None);
}

#[tokio::test]
async fn claims_of_an_earlier_release_are_annotated_before_the_first_record() {
    let mut current = serving(&storage_spec("slow", "1Gi"), None, &[Plain]);
    stop_on_volume(&mut current, 0, &json!({HOLDS: "7"}));
    let cluster = validated(&current);
    let first = record::due(&cluster, &current).unwrap();
    assert!(first.has_volumes && first.has_storage_class);
    let server = FakeApiServer::with(&[(CLUSTER, json!(*current.cluster))]);
    let (client, _serving) = server.serve();

    // The server lacks the claim, so that its patch fails.
    assert!(Box::pin(record::write(&client, &cluster, &current, first)).await.is_err());
    assert!(server.get(CLUSTER).unwrap()["status"]["records"]["modes"].is_null());

    server.put(CLAIM, json!(*current.claims[&0]));
    let written = Box::pin(record::write(&client, &cluster, &current, first)).await.unwrap();
    assert_eq!(modes::recorded(&written), Some(first));
    let expected = json!({HOLDS: "7", TLS_MODE: "Plain", REQUESTED_VOLUME: requested("slow")});
    assert_eq!(server.get(CLAIM).unwrap()["metadata"]["annotations"], expected);
}

#[test]
fn volumes_are_recorded_once_one_holds_data_and_also_after_their_loss() {
    let mut current = serving(&storage_spec("slow", "1Gi"), Some([Plain; 3]), &[Plain]);
    stop_on_volume(&mut current, 1, &json!({}));
    assert_eq!(due(&current), None);

    stop_on_volume(&mut current, 1, &json!({HOLDS: "7"}));
    let with_data = record::due(&validated(&current), &current).unwrap();
    assert!(with_data.has_volumes && with_data.has_storage_class);

    let status = Arc::make_mut(&mut current.cluster).status.as_mut().unwrap();
    status.records_mut().modes = Some(with_data);
    current.claims.clear();
    assert_eq!(due(&current), None);
}

#[test]
fn the_requested_class_decides_which_members_move() {
    let mut current = serving(&storage_spec("fast", "1Gi"), Some([Plain; 3]), &[Plain; 3]);
    stop_on_volume(&mut current, 1, &json!({REQUESTED_VOLUME: requested("slow")}));
    stop_on_volume(&mut current, 2, &json!({REQUESTED_VOLUME: requested("fast")}));
    let modes = validated(&current).modes;
    assert_eq!([0, 1, 2].map(|number| modes.has_other_storage(number)), [true, true, false]);
}

#[test]
fn volumes_that_were_taken_over_stay_if_the_spec_lacks_a_field() {
    let mut without_class = storage_spec("", "1Gi");
    without_class["storage"]["volumeClaimTemplate"]["spec"]["storageClassName"] = Value::Null;
    for spec in [tls_spec(Plain), without_class] {
        let mut current = serving(&spec, None, &[Plain; 2]);
        stop_on_volume(&mut current, 0, &json!({HOLDS: "7", REQUESTED_VOLUME: requested("slow")}));
        let first = record::due(&validated(&current), &current).unwrap();
        let status = Arc::make_mut(&mut current.cluster).status.as_mut().unwrap();
        status.records_mut().modes = Some(first);
        assert!(!validated(&current).modes.has_other_storage(0), "{spec}");
    }
}

#[test]
fn an_outdated_annotation_does_not_open_a_secure_cluster() {
    let mut current = serving(&tls_spec(Secure), Some([Secure; 3]), &[Secure]);
    stop_on_volume(&mut current, 0, &json!({TLS_MODE: "Plain"}));
    assert_eq!(due(&current), None);
    assert_eq!(validated(&current).for_member(0).tls_mode(), Secure);
}

#[test]
fn no_member_gets_a_volume_that_is_too_small() {
    for (volume, fits) in [("200Mi", false), ("300Mi", true)] {
        let mut current = serving(&storage_spec("fast", volume), Some([Plain; 3]), &[Plain]);
        let database =
            Database { size: 95 * MIB, in_use: MIB, quota: 2048 * MIB, defragmented: None };
        current.observed.space.databases.insert(0, database);
        let cluster = validated(&current);
        let problem = cluster.problems.iter().find(|it| it.reason == Reason::VolumeTooSmall);
        assert_eq!(problem.is_none(), fits, "{volume}");
        assert_eq!(cluster.modes.has_other_storage(0), fits, "{volume}");
        assert_eq!(is_on_a_claim(&joiner(&cluster, 1)), fits, "{volume}");
        assert!(cluster.problems.iter().all(|it| !it.blocks));
    }
}

/// One member with 36 MiB of data. Its PVC asked for 1Gi of the default class, and got 1700Gi of the class `local`.
fn on_a_large_disk(spec: &Value) -> ClusterState {
    let mut current = serving(spec, Some([Plain; 3]), &[Plain]);
    let status = Arc::make_mut(&mut current.cluster).status.as_mut().unwrap();
    status.records_mut().modes.as_mut().unwrap().has_volumes = true;
    let claim = json!({
        "metadata": {"annotations": {REQUESTED_VOLUME: r#"{"accessModes":["ReadWriteOnce"]}"#}},
        "spec": {"storageClassName": "local", "resources": {"requests": {"storage": "1Gi"}}},
        "status": {"phase": "Bound", "capacity": {"storage": "1700Gi"}},
    });
    current.pods.clear();
    current.claims.insert(0, Arc::new(from_value(claim).unwrap()));
    let database = Database { size: 36 * MIB, in_use: MIB, quota: 512 * MIB, defragmented: None };
    current.observed.space.databases.insert(0, database);
    current
}

fn new_size(current: &ClusterState) -> String {
    size(&validated(current).followed.storage.unwrap()).unwrap().to_owned()
}

#[test]
fn a_new_class_gets_the_size_of_the_spec_but_a_replacement_or_a_recovery_does_not_shrink() {
    assert_eq!(new_size(&on_a_large_disk(&storage_spec("local", "1Gi"))), "1700Gi");
    let mut current = on_a_large_disk(&storage_spec("fast", "1Gi"));
    assert_eq!(new_size(&current), "1Gi");
    current.observed.record.restore = Some(planner::Restore {
        cause: planner::RestoreCause::Recovery(1),
        first: 1,
        stage: planner::RestoreStage::Saving { survivor: 0, order: 0 },
        refused: [].into(),
    });
    assert_eq!(new_size(&current), "1700Gi");
}

#[test]
fn a_change_of_class_waits_if_the_database_does_not_fit_the_size_of_the_spec() {
    let mut with_quota = storage_spec("fast", "32Mi");
    with_quota["etcd"] = json!({"quotaBackendBytes": "512Mi"});
    for spec in [storage_spec("fast", "64Mi"), with_quota] {
        let current = on_a_large_disk(&spec);
        let cluster = validated(&current);
        let problem = cluster.problems.iter().find(|it| it.reason == Reason::VolumeTooSmall);
        assert!(problem.unwrap().message.contains("would be 32 MiB"), "{problem:?}");
        assert!(!cluster.modes.has_other_storage(0));
        assert_eq!(new_size(&current), "1700Gi", "a lost member must still be replaced");
    }
}

#[test]
fn naming_the_class_that_the_volumes_have_by_default_changes_nothing() {
    let mut spec = storage_spec("local", "1Gi");
    let moves = |spec: &Value| validated(&on_a_large_disk(spec)).modes.has_other_storage(0);
    assert!(!moves(&spec));
    spec["storage"]["volumeClaimTemplate"]["spec"]["accessModes"] = json!(["ReadWriteOncePod"]);
    assert!(moves(&spec));
}

#[test]
fn a_volume_that_is_larger_than_its_request_is_no_problem() {
    let current = on_a_large_disk(&storage_spec("local", "1Gi"));
    let problem = crate::effective::volumes::problems(
        &validated(&current),
        &current,
        &RefusedSizes::default(),
    );
    assert_eq!(problem, None);
}

#[test]
fn a_returning_pod_keeps_its_volume_and_its_peer_url() {
    for (on_claim, new, expected, scheme) in [
        (Plain, Both, "Both", "http"),
        (Both, Plain, "Plain", "http"),
        (Both, Secure, "Both", "http"),
        (Secure, Both, "Secure", "https"),
    ] {
        let recorded = [on_claim.min(new), on_claim.max(new), new];
        let mut current = serving(&tls_spec(new), Some(recorded), &[on_claim, new]);
        stop_on_volume(&mut current, 0, &json!({TLS_MODE: tls_annotation(on_claim)}));
        let pod = joiner(&validated(&current).for_member(0), 0);
        assert!(is_on_a_claim(&pod), "although the spec has no storage");
        assert_eq!(pod.annotations()[TLS_MODE], expected);
        assert_eq!(values(&pod, "--listen-peer-urls"), [format!("{scheme}://0.0.0.0:2380")]);
        let is_open = values(&pod, "--listen-client-urls")[0].contains("http://");
        assert_eq!(is_open, on_claim != Secure);
    }
}

#[test]
fn a_member_that_serves_both_names_each_peer_with_its_own_scheme() {
    let current = serving(&tls_spec(Both), Some([Both, Secure, Both]), &[Secure]);
    let pod = joiner(&validated(&current), 1);
    let (peer, own) = ("https://kv-0000.kv.shop.svc:2380", "kv-0001.kv.shop.svc");
    for (flag, expected) in [
        ("--listen-client-urls", "http://0.0.0.0:2379,https://0.0.0.0:2379".to_owned()),
        ("--advertise-client-urls", format!("http://{own}:2379,https://{own}:2379")),
        ("--initial-advertise-peer-urls", format!("http://{own}:2380")),
        ("--initial-cluster", format!("kv-0000={peer},kv-0001=http://{own}:2380")),
        ("--ask-member", peer.to_owned()),
    ] {
        assert_eq!(values(&pod, flag), [expected], "{flag}");
    }
    assert_eq!(values(&pod, "--peer-cert-file").len(), 1);
}

#[test]
fn the_status_names_the_next_step_and_says_running_only_after_a_pass() {
    for (wanted, recorded, phase, ending) in [
        (Plain, [Plain; 3], Phase::Running, "healthy"),
        (Both, [Plain, Both, Both], Phase::Upgrading, "do not move the clients"),
        (Both, [Both; 3], Phase::Running, "set spec.TLS.plainClients to Refuse"),
        (Secure, [Both; 3], Phase::Upgrading, "until all members have been replaced"),
        (Secure, [Secure; 3], Phase::Running, "healthy"),
        (Both, [Both, Secure, Both], Phase::Upgrading, "members that have not been replaced"),
        (Plain, [Both; 3], Phase::Upgrading, "healthy"),
    ] {
        let cluster = validated(&serving(&tls_spec(wanted), Some(recorded), &[]));
        let plan = Plan::wait(Phase::Running, Requeue::AtRest, "healthy");
        let (found, message) =
            Reconciled { cluster, plan, ..Reconciled::new(&[]) }.situation().activity();
        assert_eq!(found, phase, "{wanted:?} with {recorded:?}");
        assert!(message.ends_with(ending), "{message}");
    }
}
