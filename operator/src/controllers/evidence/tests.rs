use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use etcd::{ClusterId, MemberStatus};
use serde_json::{Value, json};

use super::*;
use crate::controllers::deletion::tests::context;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::watches::Caches;
use crate::observe::etcd::member_answer::{MemberAnswer, leader_status};
use crate::observe::state::fixture::state;

const PODS: &str = "/api/v1/namespaces/shop/pods";

/// Three voters, each on its own node.
fn status() -> Value {
    let row = |number: u32| {
        let role = if number == 0 { "Leader" } else { "Follower" };
        json!({"name": format!("kv-000{number}"), "role": role, "health": "Healthy",
               "node": format!("rack-{number}")})
    };
    json!({"served": true, "nextMember": 3, "memberStatuses": [row(0), row(1), row(2)]})
}

/// The cluster and its nodes. Only the first member has a pod.
fn after_the_loss(survivor: Ipv4Addr) -> FakeApiServer {
    let cluster = serde_json::to_value(&*state(&json!({"size": 3}), &status()).cluster).unwrap();
    let owner = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "name": "kv", "uid": "u-1"});
    let pod = json!({"metadata": {"name": "kv-0000", "namespace": "shop", "ownerReferences": [owner]},
                     "status": {"podIP": survivor.to_string()}});
    let server = FakeApiServer::with(&[
        ("/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/kv", cluster),
        (&format!("{PODS}/kv-0000"), pod),
    ]);
    for name in ["rack-0", "rack-1", "rack-2"] {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        let node = json!({"metadata": {"name": name}, "status": ready});
        server.put(&format!("/api/v1/nodes/{name}"), node);
    }
    server
}

#[tokio::test(start_paused = true)]
async fn nodes_are_probed_while_the_answer_of_the_survivor_is_outstanding() {
    let [.., high, low] = std::process::id().to_be_bytes();
    // The operator calls a fixed port, so the test has an address of its own.
    let ip = Ipv4Addr::new(127, high, low, 249);
    let _silent = TcpListener::bind((ip, api::names::ports::CLIENT)).unwrap();
    let server = after_the_loss(ip);
    let (client, _serving) = server.serve();
    let (caches, _triggers) = Caches::watch(&client, Some("shop"), true);
    let ctx = context(client, caches);
    let (key, mut history) = (ObjectRef::new("kv").within("shop"), Box::<History>::default());

    let current = Box::pin(read(&key, &ctx, ReadFrom::Fresh, &mut history)).await.unwrap().unwrap();

    let pods = server.list(PODS);
    let probed = |node: &str| pods.iter().any(|pod| pod["spec"]["nodeName"] == node);
    assert_eq!(["rack-0", "rack-1", "rack-2"].map(probed), [false, true, true]);
    assert!(current.etcd.answers.contains_key(&0), "the last read has had its full time");
}

#[test]
fn a_quorum_without_pods_is_watched_closely_until_the_survivor_has_no_leader() {
    let is_watched = |numbers: &[u32], status_of_survivor: MemberStatus| {
        let mut current = state(&json!({"size": 3}), &status());
        current.pods = numbers.iter().map(|number| (*number, Arc::default())).collect();
        current
            .etcd
            .answers
            .insert(0, MemberAnswer { client: None, status: Ok(status_of_survivor) });
        is_about_to_change(&current, &History::default())
    };
    let leads = || leader_status(7, ClusterId(0xc));
    assert!(is_watched(&[0], leads()));
    assert!(!is_watched(&[0, 1], leads()));
    assert!(!is_watched(&[0], MemberStatus { leader: None, ..leads() }));
}

#[test]
fn a_cluster_is_reconciled_in_time_for_its_next_probe_unless_it_is_paused() {
    let mut history = History::default();
    history.missing_pods.probes.want(1, "rack-1".into());
    let current = |paused: bool| state(&json!({"size": 3, "paused": paused}), &status());
    assert!(is_about_to_change(&current(false), &history));
    assert!(!is_about_to_change(&current(true), &history));
}
