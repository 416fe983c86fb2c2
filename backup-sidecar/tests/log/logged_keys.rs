//! A backup looks etcd's keys up in the log, which shows an emptied etcd even if the log's last changes do not.

use testbed::TIMEOUT;

use crate::{
    harness::Run,
    restores::{restore_saved, save},
    scene::Scene,
};

/// As many of the log's last revisions as are compared with etcd.
const COMPARED_REVISIONS: usize = 1000;
/// More pieces than are read for that.
pub const MANY_PIECES: usize = 12;

/// An empty backup, and a log with `/orders` and this many `later` writes. The first [`MANY_PIECES`] of these have a key
/// and a piece of their own. If `is_emptied`, a new etcd has `/other` in place of `/orders`, and repeats the later writes.
pub async fn with_data_only_in_the_log(later: usize, is_emptied: bool) -> Scene {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    let keys: Vec<_> =
        (0..later).map(|number| format!("/default/{}", number.min(MANY_PIECES))).collect();
    scene.client.put(b"/orders", b"real").await.unwrap();
    for (number, key) in keys.iter().enumerate() {
        let revision = scene.client.put(key.as_bytes(), b"same").await.unwrap();
        if number < MANY_PIECES || number + 1 == later {
            scene.has_logged(revision.unsigned_abs()).await;
        }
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
    let fetch = ["fetch", "latest", "-o", file.to_str().unwrap()];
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
        let scene = with_data_only_in_the_log(COMPARED_REVISIONS + 1, is_emptied).await;
        scene.put("later").await;
        check_report(&scene, is_emptied).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_damaged_piece_in_which_keys_are_looked_up_is_named() {
    let scene = with_data_only_in_the_log(3, false).await;
    let piece = format!("{0:016x}-{0:016x}", 4);
    std::fs::write(scene.archive.file(&piece), "no gzip").unwrap();
    let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    let warning = once.stderr.lines().find(|line| line.contains("cannot look etcd's keys up"));
    assert!(once.code == Some(0) && warning.is_some_and(|it| it.contains(&piece)), "{once:?}");
}
