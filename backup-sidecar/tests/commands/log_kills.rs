//! After a kill at any point, the next process goes on with the change log.

use std::os::unix::process::ExitStatusExt;

use testbed::{until, within};

use crate::{followed::Followed, logged::stop};

async fn die_at(log: &Followed, point: &str) {
    let ended = within(point, log.command().env(fault::VARIABLE, point).output()).await;
    assert_eq!(ended.unwrap().status.signal(), Some(6));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn killed_after_each_piece_the_log_has_no_gap() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    let first = log.put("/fig", "first").await;
    stop(child).await;
    for value in 0..3 {
        log.client.put(b"/fig", &[value]).await.unwrap();
        die_at(&log, "after-piece").await;
    }
    let _child = log.command().spawn().unwrap();
    for revision in first..=log.put("/fig", "last").await {
        log.check(revision).await;
    }
    assert_eq!(log.archive.ids().await.len(), 1, "no gap needed a backup");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn killed_within_a_merge_nothing_is_lost_and_the_small_pieces_go_later() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    let (first, second) = (log.put("/fig", "a").await, log.put("/plum", "b").await);
    stop(child).await;
    // The pieces of another process are merged only after that process has written no piece for a while.
    log.archive.age(1);
    die_at(&log, "mid-merge").await;
    assert_eq!(log.pieces(first).len(), 2);
    log.check(second).await;

    log.archive.age(1);
    let _child = log.command().spawn().unwrap();
    until("one piece has both", async || (log.pieces(first) == log.pieces(second)).then_some(()))
        .await;
    for revision in first..=log.put("/fig", "last").await {
        log.check(revision).await;
    }
}
