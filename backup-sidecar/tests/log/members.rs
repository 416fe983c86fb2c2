//! Three members, of which one is killed or stopped with SIGSTOP.

use etcd::{Endpoint, MemberClient, User};
use testbed::{
    cluster::{Cluster, TIMEOUTS},
    programs::Version,
};

use crate::{
    following::{follow, follow_with, reaches, stop},
    harness::Archive,
    writer::Writer,
};

testbed::on_default_version!(
    whichever_member_fails_the_log_goes_on_without_a_gap,
    with_passwords_another_member_is_watched_too,
);

async fn whichever_member_fails_the_log_goes_on_without_a_gap(version: Version) {
    let mut cluster = Cluster::start(version, 3).await;
    let archive = Archive::in_a_folder();
    let child = follow(&archive, &cluster).await;
    for member in 0..3 {
        // Each member fails in turn, so the watched member fails too.
        let others = [(member + 1) % 3, (member + 2) % 3];
        let clients = [cluster.client(others[0]).await, cluster.client(others[1]).await];
        let writer = Writer::start(clients.into());
        writer.wait(50).await;
        if member == 1 {
            cluster.members[member].kill();
        } else {
            cluster.members[member].signal("STOP");
        }
        writer.wait(50).await;
        let last = writer.last();
        let log = reaches(&archive, last).await;
        assert_eq!(log.runs.len(), 1, "one run goes on");
        if member == 1 {
            cluster.members[member].restart();
        } else {
            cluster.members[member].signal("CONT");
        }
        drop(writer.stop());
        drop(cluster.client(member).await);
    }
    assert_eq!(archive.ids().await.len(), 1, "no gap needed a backup");
    stop(child).await;
}

/// A client that signs in as root.
pub async fn root(cluster: &Cluster, member: usize) -> MemberClient {
    let url = cluster.members[member].place.client_url.clone();
    let (endpoint, user) = (Endpoint { url, server_name: None }, User::new("root", "secret"));
    MemberClient::connect_as(&endpoint, None, &user, &TIMEOUTS).await.unwrap()
}

async fn with_passwords_another_member_is_watched_too(version: Version) {
    let cluster = Cluster::start(version, 3).await;
    let archive = Archive::in_a_folder();
    let url = &cluster.members[0].place.client_url;
    version.etcdctl(url, &["user", "add", "root:secret"]);
    version.etcdctl(url, &["auth", "enable"]);
    let child = follow_with(&archive, &cluster, &["--user", "root:secret"]).await;
    for member in 0..3 {
        let writer = Writer::start(vec![root(&cluster, (member + 1) % 3).await]);
        writer.wait(20).await;
        cluster.members[member].signal("STOP");
        writer.wait(20).await;
        reaches(&archive, writer.last()).await;
        drop(writer.stop());
        cluster.members[member].signal("CONT");
    }
    stop(child).await;
}
