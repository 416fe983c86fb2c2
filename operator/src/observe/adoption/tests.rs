use std::sync::Arc;

use api::resources::Cluster;
use etcd::{ClusterId, Member, MemberId, MemberList, MemberStatus};
use serde_json::json;

use super::*;
use crate::observe::etcd::EtcdState;
use crate::observe::etcd::member_answer::{MemberAnswer, OldMemberAnswer, leader_status};
use crate::spec::validate;

fn member(id: u64) -> Member {
    Member {
        id: MemberId(id),
        name: format!("etcd-{id}"),
        peer_urls: vec![format!("http://etcd-{id}.etcd.shop.svc:2380")],
        client_urls: vec![format!("http://etcd-{id}.etcd.shop.svc:2379")],
        is_learner: false,
    }
}

fn list(members: u64) -> MemberList {
    MemberList {
        cluster_id: ClusterId(7),
        answered_by: MemberId(0),
        members: (0..members).map(member).collect(),
    }
}

fn status(id: u64) -> MemberStatus {
    MemberStatus {
        version: "3.5.21".into(),
        db_size: 3 << 20,
        leader: Some(MemberId(0)),
        ..leader_status(id, ClusterId(7))
    }
}

fn answer(status: Result<MemberStatus, etcd::Error>) -> OldMemberAnswer {
    let url = match &status {
        Ok(status) => format!("http://etcd-{}.etcd.shop.svc:2379", status.member_id),
        Err(_) => "http://10.1.2.3:2379".into(),
    };
    OldMemberAnswer { url, answer: MemberAnswer { client: None, status } }
}

fn cluster(spec: &serde_json::Value) -> Effective {
    let mut all = json!({"size": 3, "adopt": {"endpoints": ["http://etcd-0:2379"]}});
    all.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    let cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": all,
    }));
    validate(&cluster.unwrap())
}

#[test]
fn a_whole_cluster_is_found_with_its_lowest_version() {
    let (list, mut newer) = (list(3), status(1));
    newer.version = "3.5.35".into();
    let answers = vec![answer(Ok(status(0))), answer(Ok(newer)), answer(Ok(status(2)))];
    let running = found(&answers, Some(&list)).ok().unwrap().running();
    assert_eq!((running.cluster_id, running.version.to_string().as_str()), (7, "3.5.21"));
    assert_eq!(running.members[&2], "etcd-2");
}

#[test]
fn each_flaw_of_the_running_cluster_is_named_with_what_to_do() {
    let (whole, mut learns) = (list(2), list(2));
    learns.members[1].is_learner = true;
    let check = |second: Result<MemberStatus, etcd::Error>, list, words: &str| {
        let answers = vec![answer(Ok(status(0))), answer(second)];
        let why = found(&answers, list).err().unwrap();
        assert!(why.contains(words), "{why}");
    };
    let of_version = |version: &str| MemberStatus { version: version.into(), ..status(1) };
    let elsewhere = MemberStatus { cluster_id: ClusterId(8), ..status(1) };
    let locked = etcd::Error::AuthRequired("user name is empty".into());
    check(Err(locked), Some(&whole), "name it in spec.auth.rootSecret");
    check(Ok(elsewhere), Some(&whole), "two etcd clusters, 7 at");
    check(Err(etcd::Error::NoLeader), Some(&whole), "etcd-1 does not answer at http://etcd-1");
    check(Ok(of_version("3.4.27")), Some(&whole), "runs etcd 3.4.27");
    check(Ok(of_version("3.6.16")), Some(&whole), "finish the upgrade first");
    check(Ok(status(1)), Some(&learns), "etcdctl member remove 1");
    check(Ok(status(1)), None, "it has no quorum");
    check(Err(etcd::Error::Timeout("late".into())), None, "do not answer: the call timed out");
}

#[test]
fn members_of_another_cluster_and_names_of_new_members_are_refused() {
    let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
    let check = |url: &str, member_name: &str, is_there: bool| {
        let mut list = list(1);
        list.members[0].peer_urls = vec![url.to_owned()];
        list.members[0].name = member_name.to_owned();
        let answers = [answer(Ok(status(0)))];
        let found = found(&answers, Some(&list)).ok().unwrap();
        is_free(&found, &name, |_| is_there)
    };
    let managed = "http://kv-0003.kv.prod.svc.cluster.local:2380";
    assert!(check(managed, "kv-0003", true).unwrap_err().contains("Cluster kv in namespace prod"));
    check(managed, "kv-0003", false).unwrap();
    let named = check("http://10.1.2.3:2380", "orders-0001", true).unwrap_err();
    assert!(named.contains("under another name"), "{named}");
    check("http://etcd-0.etcd.shop.svc:2380", "etcd-0", true).unwrap();
}

#[test]
fn of_two_clusters_that_name_the_same_etcd_only_the_first_joins_it() {
    let cluster = |uid: &str, adopt: serde_json::Value| -> Cluster {
        let metadata =
            json!({"name": uid, "uid": uid, "creationTimestamp": "2026-11-24T10:00:00Z"});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"size": 1, "adopt": adopt}}))
            .unwrap()
    };
    let (list, answers) = (list(1), [answer(Ok(status(0)))]);
    let found = found(&answers, Some(&list)).ok().unwrap();
    let check = |own: &Cluster, other: Cluster| {
        let all = [own.clone(), other].map(|it| Arc::new(kube::core::DeserializeGuard(Ok(it))));
        is_first(&found, own, &all)
    };
    let (announced, other) = (&list.members[0].client_urls, ["http://etcd.shop:2379"]);
    let own = cluster("b", json!({"endpoints": other}));
    for endpoints in [json!(announced), json!(other)] {
        let why = check(&own, cluster("a", json!({"endpoints": endpoints}))).unwrap_err();
        assert!(why.contains("Cluster a"), "{why}");
    }
    check(&own, cluster("c", json!({"endpoints": announced}))).unwrap();
    check(&own, cluster("a", json!({"endpoints": announced, "mode": "Copy"}))).unwrap();
    check(&own, cluster("a", json!({"endpoints": ["http://elsewhere:2379"]}))).unwrap();
}

#[test]
fn members_that_new_ones_cannot_talk_to_are_refused() {
    let check = |url: &str, spec: &serde_json::Value| {
        let mut list = list(1);
        list.members[0].peer_urls = vec![url.to_owned()];
        let answers = [answer(Ok(status(0)))];
        let found = found(&answers, Some(&list)).ok().unwrap();
        let tls = serde_json::from_value(spec["TLS"].clone()).ok();
        let mut cluster = cluster(spec);
        cluster.tls.peers.encrypted = tls.is_some();
        fits(&found, &cluster, tls.as_ref())
    };
    let (plain, auto) = (json!({}), json!({"TLS": {"auto": {}}}));
    check("http://10.1.2.3:2380", &plain).unwrap();
    for (url, spec, words) in [
        ("https://10.1.2.3:2380", &plain, "TLS.static"),
        ("https://10.1.2.3:2380", &auto, "TLS.static"),
        ("http://10.1.2.3:2380", &auto, "remove spec.TLS"),
        ("http://localhost:2380", &plain, "etcdctl member update 0"),
        (
            "http://10.1.2.3:2380",
            &json!({"etcd": {"quotaBackendBytes": "2Mi"}}),
            "has 3 MiB, and spec.etcd.quotaBackendBytes allows 2",
        ),
    ] {
        let why = check(url, spec).unwrap_err();
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn a_silent_member_is_told_from_an_endpoint_that_is_no_member() {
    let old = vec![answer(Ok(status(0))), answer(Err(etcd::Error::NoLeader))];
    let etcd = EtcdState { old, ..EtcdState::default() };
    assert!(etcd.misses_one_of(&list(2)) && !etcd.misses_one_of(&list(1)));
}

#[tokio::test]
async fn an_unreachable_peer_url_may_still_answer() {
    // Holds the port without listening on it.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    let reached = is_reached(&member(0), &url, "shop", None).await;
    assert!(matches!(reached, Err(Obstacle::Unavailable(_))), "{reached:?}");
}
