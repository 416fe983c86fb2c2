//! What a member reports in its metrics.

use etcd::{Endpoint, Traffic, User, auth_revision, leader_traffic};
use testbed::{
    cluster::{Cluster, TIMEOUTS},
    programs::Version,
    until,
};

testbed::on_each_version!(
    the_leader_hears_from_a_healthy_follower_and_not_from_a_frozen_one,
    the_revision_of_the_users_needs_no_login_and_no_quorum,
);

/// The answers to about ten heartbeats.
const SOME_HEARTBEATS: u64 = 400;

async fn the_leader_hears_from_a_healthy_follower_and_not_from_a_frozen_one(version: Version) {
    let cluster = Cluster::start(version, 3).await;
    let mut ids = Vec::new();
    for index in 0..3 {
        ids.push(cluster.client(index).await.status().await.unwrap().member_id);
    }
    let frozen = (cluster.leader().await + 1) % 3;
    cluster.members[frozen].signal("STOP");

    let read = async |index: usize| {
        let url = cluster.members[index].place.client_url.clone();
        leader_traffic(&Endpoint { url, server_name: None }, None, ids[index], TIMEOUTS.read).await
    };
    // A busy machine may change the leader at any time.
    let mut pair = [(frozen + 1) % 3, (frozen + 2) % 3];
    let mut earlier: Option<[Traffic; 2]> = None;
    until("the leader hears only from the healthy follower", async || {
        let [leader, healthy] = pair;
        let Some(peers) = read(leader).await else {
            (pair, earlier) = ([healthy, leader], None);
            return None;
        };
        let now = [healthy, frozen].map(|it| peers.get(&ids[it]).copied().unwrap_or_default());
        let before = earlier.filter(|it| it[1].received == now[1].received);
        let before = *earlier.insert(before.unwrap_or(now));
        let is_heard = now[0].received > before[0].received + SOME_HEARTBEATS;
        (is_heard && now[0].sent > before[0].sent).then_some(())
    })
    .await;
}

async fn the_revision_of_the_users_needs_no_login_and_no_quorum(version: Version) {
    let mut cluster = Cluster::start(version, 3).await;
    let endpoint = Endpoint { url: cluster.members[0].place.client_url.clone(), server_name: None };
    let read = async || auth_revision(&endpoint, None, TIMEOUTS.read).await;
    assert_eq!(read().await, Some(1));
    let member = cluster.client(0).await;
    member.set_user(&User::new("root", "plum")).await.unwrap();
    member.grant_role("root", "root").await.unwrap();
    let revision = member.auth_state().await.unwrap().revision;
    member.enable_authentication().await.unwrap();
    cluster.members[1].kill();
    cluster.members[2].kill();
    assert!(revision > 1);
    assert_eq!(read().await, Some(revision));
}
