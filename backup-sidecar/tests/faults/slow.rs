//! A slow transfer is not a failure. Only a transfer without progress fails.

use std::time::{Duration, Instant};

use testbed::{cluster::Cluster, programs::Version, s3::Server};

use crate::{
    harness::{Archive, Run, fill},
    proxy::{Deed, Proxy, is},
};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_slow_store_gets_its_backup_however_long_it_takes() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    // The first case is a database of some kilobytes at 1 KiB/s. In the second case, the line needs longer for the
    // random bytes than the timeout lasts, however fast the machine is.
    for (pace, megabytes, timeout, at_least) in [(1 << 10, 0, 60, 2), (1536 << 10, 16, 10, 10)] {
        fill(&cluster, megabytes).await;
        let proxy = Proxy::start(&server, move |_| Deed::SlowLine(pace));
        let mut once = archive.once(&cluster, &["--json"]);
        once.env("ETCD_BACKUP_STORE", proxy.url("plums"));
        once.env("ETCD_BACKUP_PATIENCE", format!("{timeout}s"));
        let start = Instant::now();

        let run = Run::of(once.spawn().unwrap()).await;

        assert_eq!(run.code, Some(0), "{pace} bytes/s: {}", run.stderr);
        assert!(start.elapsed() > Duration::from_secs(at_least), "{:?}", start.elapsed());
    }
    assert_eq!(archive.ids().await.len(), 2);
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_hardly_moves_fails_in_a_sentence_and_the_next_attempt_works() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    fill(&cluster, 2).await;
    // Only the data is slow, so that no other call times out first.
    let slow =
        |head: &str| if is(head, "put", "data.db.gz") { Deed::Slow(1 << 10) } else { Deed::Pass };
    let proxy = Proxy::start(&server, slow);
    let mut once = archive.once(&cluster, &["--json"]);
    once.env("ETCD_BACKUP_STORE", proxy.url("plums")).env("ETCD_BACKUP_PATIENCE", "4s");
    let run = Run::of(once.spawn().unwrap()).await;
    assert!(run.fails(1).contains("no progress for 4s"), "{}", run.stderr);
    assert_eq!(archive.ids().await, [""; 0]);
    archive.take(&cluster, &[]).await;
}
