//! A watch continues only if etcd resends the changes that the log has.

use archive::formats::log::RunId;
use etcd::WatchEnd;
use testbed::{TIMEOUT, cluster::Cluster, programs::Version};

use super::*;

fn begin() -> Position {
    Position::begin(RunId::new("2026-11-22T16:49:06Z".parse().unwrap(), 7), 1)
}

/// The position after revision 4 of this member.
async fn written(client: &MemberClient) -> Written {
    let (mut end, mut watch) = (begin(), client.watch(2).await.unwrap());
    while end.revision < 4 {
        for revision in watch.next().await.unwrap() {
            end = end.after(&change(&revision)).unwrap();
        }
    }
    Written { before: begin(), end, cluster: 7, raft_index: 1 }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_comes_again_must_be_what_the_log_has() {
    let cluster = Box::pin(Cluster::start(Version::V3_6, 1)).await;
    let client = cluster.client(0).await;
    for value in ["a", "b", "c"] {
        client.put(b"fig", value.as_bytes()).await.unwrap();
    }
    let written = written(&client).await;
    let go_on = async |written| {
        Box::pin(Follower::go_on(client.clone(), written, &[], &mut DeliveryLimit::default())).await
    };
    client.put(b"fig", b"d").await.unwrap();
    let follower = go_on(written).await.unwrap().unwrap();
    assert_eq!(follower.written.end, written.end);

    let other = Position { chain: begin().chain, ..written.end };
    let other = go_on(Written { end: other, ..written }).await.unwrap();
    assert_eq!(other.err(), Some(RestartReason::OtherChanges));

    client.compact(4, TIMEOUT).await.unwrap();
    let compacted = go_on(written).await.err().unwrap();
    assert_eq!(compacted, WatchEnd::Compacted { oldest: 4 });
}
