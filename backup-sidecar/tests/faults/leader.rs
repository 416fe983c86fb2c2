//! The leader dies while a follower sends its snapshot.

use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run, fill};

/// The database is larger than the buffers of the connections and the program, so the follower is still sending when
/// the leader dies.
const MEGABYTES: usize = 64;

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_leader_that_is_killed_in_mid_stream_does_the_backup_no_harm() {
    let mut cluster = Cluster::start(Version::V3_6, 3).await;
    let archive = Archive::in_a_folder();
    fill(&cluster, MEGABYTES).await;
    let leader = cluster.leader().await;
    let follower = cluster.members[(leader + 1) % 3].place.client_url.clone();
    let (child, held) = archive.hold_in_mid_upload(&cluster, (leader + 1) % 3).await;

    cluster.members[leader].kill();
    held.release();

    let run = Run::of(child).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
    // A backup of the two remaining members also works, with a new leader.
    let reachable = follower.as_str();
    let next = archive.json(&["once", "--cluster", "kv", "--endpoints", reachable]).await;
    assert_eq!(archive.ids().await[0], next["id"].as_str().unwrap());
}
