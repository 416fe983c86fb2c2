//! The store is unreachable for a while.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

use testbed::{cluster::Cluster, eventually, programs::Version, s3::Server, until};

use crate::{
    following::spawn,
    harness::{Archive, inside},
    proxy::{Deed, Proxy},
    reading,
    writer::Writer,
};

/// The variable with the revision that the log must have.
const LAST: &str = "LOG_TEST_LAST";

/// Waits in a child, which has the store's credentials, until the log has a revision.
async fn reaches(archive: &Archive, revision: u64) {
    archive.inside("store::the_log_reaches_a_revision", &[(LAST, &revision.to_string())]).await;
}

#[tokio::test]
async fn the_log_reaches_a_revision() {
    let (Some(url), Ok(last)) = (inside(), std::env::var(LAST)) else { return };
    let last: u64 = last.parse().unwrap();
    eventually("the log has the revision", async || {
        reading::try_to_read(&url).await.filter(|log| log.last() >= last)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn while_the_store_is_away_etcd_does_not_wait_and_then_nothing_is_missing() {
    let (cluster, mut server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let child = spawn(&archive, &cluster, &[]);
    let client = cluster.client(0).await;
    let writer = Writer::start(vec![client]);
    writer.wait(50).await;
    reaches(&archive, writer.last()).await;

    server.kill();
    let away = Instant::now();
    writer.wait(300).await;
    until("three seconds", async || (away.elapsed() > Duration::from_secs(3)).then_some(())).await;
    server.restart().await;
    writer.wait(50).await;

    let acknowledged = writer.stop();
    let last = acknowledged.iter().map(|(revision, _)| *revision).max().unwrap();
    reaches(&archive, last).await;
    drop(child);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_is_slow_and_breaks_off_gets_every_change_once() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let number = AtomicUsize::new(0);
    let proxy = Proxy::start(&server, move |head| {
        if !(head.starts_with("put") && head.contains("/log/")) {
            return Deed::Pass;
        }
        let deeds = [
            Deed::Pass,
            Deed::DropAnswer,
            Deed::Pass,
            Deed::Refuse(500, "InternalError"),
            Deed::Pass,
            Deed::CutRequest,
            Deed::Slow(16 << 10),
        ];
        deeds[number.fetch_add(1, Ordering::Relaxed) % deeds.len()]
    });
    let child = spawn(&archive, &cluster, &["--store", &proxy.url("plums")]);
    let writer = Writer::start(vec![cluster.client(0).await]);
    for _ in 0..5 {
        writer.wait(200).await;
        reaches(&archive, writer.last()).await;
    }
    drop(child);
}
