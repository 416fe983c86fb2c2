//! A backup looks etcd's keys up in the log, which shows an emptied etcd even if the log's last changes do not.

use testbed::TIMEOUT;

use crate::{
    harness::Run,
    restores::{restore_saved, save},
    scene::Scene,
};

/// As many as are read to compare the log's last changes.
const COMPARED_PIECES: usize = 8;

/// An empty backup, and a log with `/orders` and this many `later` keys, each in a piece of its own. If `is_emptied`, a
/// new etcd has `/other` in place of `/orders`, and repeats the later writes.
async fn with_data_only_in_the_log(later: usize, is_emptied: bool) -> Scene {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    let keys: Vec<_> = (0..later).map(|number| format!("/default/{number}")).collect();
    scene.client.put(b"/orders", b"real").await.unwrap();
    for key in &keys {
        let revision = scene.client.put(key.as_bytes(), b"same").await.unwrap();
        scene.has_logged(revision.unsigned_abs()).await;
    }
    follow.stop().await;
    if is_emptied {
        restore_saved(&mut scene, &[]).await;
        scene.client.put(b"/other", b"new").await.unwrap();
        for key in &keys {
            scene.client.put(key.as_bytes(), b"same").await.unwrap();
        }
    }
    scene
}

/// Takes a backup, and checks that both it and a restore report the loss if and only if `is_emptied`.
async fn check_report(scene: &Scene, is_emptied: bool) {
    let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    let is_reported = once.stderr.contains("does not have the data of the earlier etcd");
    assert_eq!(is_reported, is_emptied, "{once:?}");
    let file = scene.archive.scratch("latest.db");
    let fetch = ["fetch", "latest", "--strict", "-o", file.to_str().unwrap()];
    let fetched = scene.archive.run(&fetch).await;
    assert_eq!(fetched.code, Some(is_emptied.into()), "{fetched:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_compaction_the_keys_show_whether_etcd_has_written_the_log() {
    for is_emptied in [false, true] {
        let scene = with_data_only_in_the_log(1, is_emptied).await;
        // Most keys are newer than the log.
        let mut last = 0;
        for number in 0..500 {
            last = scene.client.put(format!("/more/{number}").as_bytes(), b"new").await.unwrap();
        }
        scene.client.compact(last, TIMEOUT).await.unwrap();
        check_report(&scene, is_emptied).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_keys_show_it_if_the_last_piece_is_damaged() {
    for is_emptied in [false, true] {
        let scene = with_data_only_in_the_log(2, is_emptied).await;
        std::fs::write(scene.archive.file(&format!("{0:016x}-{0:016x}", 4)), "no gzip").unwrap();
        scene.put("later").await;
        check_report(&scene, is_emptied).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_keys_show_it_if_etcd_has_repeated_all_compared_changes() {
    for is_emptied in [false, true] {
        let scene = with_data_only_in_the_log(COMPARED_PIECES + 1, is_emptied).await;
        scene.put("later").await;
        check_report(&scene, is_emptied).await;
    }
}
