//! `prune` is killed after it deletes a manifest and before it deletes the backup's data.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use testbed::{cluster::Cluster, programs::Version, s3::Server, until};

use crate::{
    harness::Archive,
    proxy::{Deed, Proxy},
};

/// Whether the request deletes many objects at once. The first such request of a prune deletes the manifests, the
/// second deletes the other objects.
fn is_batch(head: &str) -> bool {
    head.starts_with("post") && head.lines().next().is_some_and(|line| line.contains("?delete"))
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_prune_that_is_killed_leaves_no_half_backup_in_the_list_and_the_next_goes_on() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let client = cluster.client(0).await;
    for value in ["a", "b", "c", "d"] {
        client.put(b"plum", value.as_bytes()).await.unwrap();
        archive.take(&cluster, &[]).await;
    }
    let all = archive.ids().await;
    let batches = Arc::new(AtomicUsize::new(0));
    let counted = batches.clone();
    let proxy = Proxy::start(&server, move |head| {
        let is_second = is_batch(head) && counted.fetch_add(1, SeqCst) == 1;
        if is_second { Deed::Slow(1) } else { Deed::Pass }
    });
    let words = ["prune", "--keep-last", "1"];
    let mut command = archive.command(&words);
    let mut child = command.env("ETCD_BACKUP_STORE", proxy.url("plums")).spawn().unwrap();
    until("the manifests are gone", async || (batches.load(SeqCst) == 2).then_some(())).await;
    child.kill().await.unwrap();

    let left = archive.ids().await;
    assert!(left.len() < all.len() && left[0] == all[0], "{left:?}");
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0), "what is listed is whole");
    assert_eq!(archive.run(&words).await.code, Some(0));
    assert_eq!(archive.ids().await, all[..1]);
}
