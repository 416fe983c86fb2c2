//! A watch that catches up on more than fits into one answer.

use etcd::WatchEnd;
use etcd_client::{Client, DeleteOptions};
use testbed::{cluster::Cluster, programs::Version, within};

testbed::on_each_version!(only_a_single_revision_can_be_too_large);

async fn only_a_single_revision_can_be_too_large(version: Version) {
    let cluster = Cluster::start_with(version, 1, &["--unsafe-no-fsync"]).await;
    let client = cluster.client(0).await;
    let mut raw = Client::connect([&cluster.members[0].place.client_url], None).await.unwrap();
    let mut delete = async |prefix| {
        raw.delete([prefix], Some(DeleteOptions::new().with_prefix())).await.unwrap();
    };
    // A deletion carries only keys, so the keys are large.
    for (prefix, keys) in [(b'a', 3), (b'b', 33)] {
        for number in 0..keys {
            client.put(&[vec![prefix], vec![number; 1 << 20]].concat(), b"").await.unwrap();
        }
    }
    delete(b'a').await;

    let (mut watch, mut all) = (client.watch(2).await.unwrap(), Vec::new());
    let mut next = async || within("the watch brings something", watch.next()).await;
    while all.len() < 37 {
        all.extend(next().await.unwrap().iter().map(|one| (one.revision, one.changes.len())));
    }
    let expected: Vec<_> = (2..38).map(|revision| (revision, 1)).chain([(38, 3)]).collect();
    assert_eq!(all, expected, "the deletion spans fragments and comes whole");

    client.put(b"fig", b"leaf").await.unwrap();
    assert_eq!(next().await.unwrap()[0].revision, 39);
    delete(b'b').await;
    assert_eq!(next().await.err(), Some(WatchEnd::TooLarge));
}

/// The deletion is far below the limit of an answer, but each of its fragments takes etcd seconds.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_revision_with_many_small_changes_is_not_read_in_fragments() {
    let cluster = Cluster::start_with(Version::V3_6, 1, &["--unsafe-no-fsync"]).await;
    let client = cluster.client(0).await;
    let mut raw = Client::connect([&cluster.members[0].place.client_url], None).await.unwrap();
    for part in 0..160 {
        let puts =
            (0..125).map(|key| etcd_client::TxnOp::put(format!("a{part}/{key:0400}"), "", None));
        raw.txn(etcd_client::Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
    }
    for number in 0..33 {
        client.put(&[b'b', number], &vec![0; 1 << 20]).await.unwrap();
    }
    raw.delete("a", Some(DeleteOptions::new().with_prefix())).await.unwrap();

    let (mut watch, mut last) = (client.watch(162).await.unwrap(), 0);
    let end = loop {
        match within("the watch brings something", watch.next()).await {
            Ok(revisions) => last = revisions.last().unwrap().revision,
            Err(end) => break end,
        }
    };
    assert_eq!((last, end), (194, WatchEnd::TooLarge));
}
