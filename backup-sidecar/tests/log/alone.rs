//! `follow` needs no other command beside it.

use archive::formats::log::Run;
use testbed::{TIMEOUT, until};

use crate::scene::Scene;

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_shortens_its_log_and_deletes_only_its_own_backups() {
    let scene = Scene::new().await;
    let foreign = scene.archive.take(&scene.cluster, &[]).await.id;
    let follow = scene.follow(&["--keep=1s"]).await;
    let own = scene.backups().await[0].id;
    // Nothing here reads a backup, which would keep it for a day.
    let old = scene.put("old").await;
    until("the first backup of the log is deleted", async || {
        scene.put("new").await;
        let backups = scene.backups().await;
        backups.iter().all(|one| one.id != own).then_some(())
    })
    .await;
    follow.stop().await;
    assert!(scene.backups().await.iter().any(|one| one.id == foreign));

    // Pieces expire at the start, and then every ten minutes.
    let follow = scene.spawn(&["--keep=1s"]);
    let has_old = |run: &Run| run.pieces.iter().any(|piece| piece.name.first <= old);
    until("old pieces expire", async || {
        scene.put("new").await;
        (!scene.runs().await.iter().any(has_old)).then_some(())
    })
    .await;
    scene.is_protected("last").await;
    follow.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_deleted_run_json_is_written_again() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_protected("before").await;
    let file = scene.archive.file("run.json");
    let bytes = std::fs::read(&file).unwrap();
    std::fs::remove_file(&file).unwrap();
    follow.stop().await;
    assert_eq!(std::fs::read(&file).unwrap(), bytes);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compaction_up_to_the_end_of_the_log_needs_no_backup() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_protected("first").await;
    follow.stop().await;
    // The next process stores these revisions in one piece.
    let mut last = 0;
    for value in ["a", "b", "c"] {
        last = scene.put(value).await;
    }
    let follow = scene.spawn(&[]);
    crate::following::reaches(&scene.archive, last).await;
    follow.stop().await;

    scene.client.compact(last.cast_signed(), TIMEOUT).await.unwrap();
    let follow = scene.spawn(&[]);
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(scene.backups().await.len(), 1);
}
