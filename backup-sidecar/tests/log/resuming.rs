//! The log resumes on an etcd that may have been emptied, and that has passed the log's end again.

use std::path::Path;
use std::time::Duration;

use testbed::TIMEOUT;

use crate::{
    harness::Run,
    logged_keys::{MANY_PIECES, with_data_only_in_the_log},
    restores::{other_histories, restore_saved, save, start},
    scene::{Follow, Scene},
};

/// Checks that the log is joined to the present etcd unless `is_emptied`.
async fn check_join(scene: &Scene, follow: Follow, is_emptied: bool) {
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(other_histories(scene).await.contains(&true), is_emptied);
    let latest = scene.archive.run(&["keys", "--at=latest"]).await;
    assert_eq!(latest.stdout.contains("/orders"), !is_emptied, "{latest:?}");

    let first = scene.backups().await.pop().unwrap().id.to_string();
    let earlier = scene.archive.run(&["keys", "--at=latest", "--backup", &first]).await;
    assert!(earlier.stdout.contains("/orders"), "{earlier:?}");
    assert_eq!(earlier.stdout.contains("/fig"), !is_emptied, "{earlier:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_new_writer_compares_more_pieces_than_it_reads() {
    for is_emptied in [false, true] {
        let scene = with_data_only_in_the_log(MANY_PIECES, is_emptied).await;
        check_join(&scene, scene.spawn(&[]), is_emptied).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_compaction_among_the_unread_pieces_the_later_changes_are_compared() {
    for is_emptied in [false, true] {
        let mut scene = Scene::new().await;
        save(&scene);
        let follow = scene.follow(&[]).await;
        let keys =
            |middle| [vec!["/default"; 8], vec![middle], vec!["/default"; MANY_PIECES]].concat();
        for key in keys("/orders") {
            scene.has_logged(fill(&scene, key, 0).await).await;
        }
        follow.stop().await;
        if is_emptied {
            restore_saved(&mut scene, &[]).await;
            for key in keys("/other") {
                fill(&scene, key, 0).await;
            }
        }
        scene.client.compact(3, TIMEOUT).await.unwrap();
        check_join(&scene, scene.spawn(&[]), is_emptied).await;
        assert_eq!(scene.backups().await.len(), if is_emptied { 2 } else { 1 });
    }
}

/// Writes `key`, and then what an application writes into each new etcd. Returns the last revision.
async fn fill(scene: &Scene, key: &str, defaults: usize) -> u64 {
    let mut last = scene.client.put(key.as_bytes(), b"first").await.unwrap();
    for _ in 0..defaults {
        last = scene.client.put(b"/default", b"same").await.unwrap();
    }
    last.unsigned_abs()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_running_writer_compares_hundreds_of_changes() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    scene.has_logged(fill(&scene, "/orders", 300).await).await;
    follow.signal("STOP");
    restore_saved(&mut scene, &[]).await;
    fill(&scene, "/other", 320).await;
    follow.signal("CONT");
    check_join(&scene, follow, true).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_running_writer_compares_the_keys_of_compacted_changes() {
    for is_emptied in [false, true] {
        let mut scene = Scene::new().await;
        save(&scene);
        let follow = scene.follow(&[]).await;
        let end = fill(&scene, "/orders", 20).await;
        scene.has_logged(end).await;
        follow.signal("STOP");
        if is_emptied {
            restore_saved(&mut scene, &[]).await;
            fill(&scene, "/other", 30).await;
        } else {
            scene.cluster.members[0].kill();
            start(&mut scene).await;
            fill(&scene, "/later", 30).await;
        }
        scene.client.compact(end.cast_signed() - 10, TIMEOUT).await.unwrap();
        follow.signal("CONT");
        check_join(&scene, follow, is_emptied).await;
    }
}

/// A log that has `/orders`, and an etcd that has compacted all but its last change. If `is_emptied`, a new etcd has
/// repeated only that change, and has none of the keys that would contradict the log.
async fn compacted_up_to_a_repeated_change(is_emptied: bool) -> Scene {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    for key in ["/orders", "/orders"] {
        scene.has_logged(fill(&scene, key, 0).await).await;
    }
    let end = fill(&scene, "/schema", 0).await;
    scene.has_logged(end).await;
    follow.stop().await;
    if is_emptied {
        restore_saved(&mut scene, &[]).await;
        fill(&scene, "/lock", 0).await;
        scene.client.delete(b"/lock").await.unwrap();
        fill(&scene, "/schema", 0).await;
    }
    fill(&scene, "/later", 10).await;
    scene.client.compact(end.cast_signed(), TIMEOUT).await.unwrap();
    scene
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_new_writer_compares_the_keys_of_compacted_changes() {
    for is_emptied in [false, true] {
        let scene = compacted_up_to_a_repeated_change(is_emptied).await;
        check_join(&scene, scene.spawn(&[]), is_emptied).await;
        assert_eq!(scene.backups().await.len(), if is_emptied { 2 } else { 1 });
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_compares_the_keys_of_compacted_changes() {
    for is_emptied in [false, true] {
        let scene = compacted_up_to_a_repeated_change(is_emptied).await;
        let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
        assert_eq!(once.stderr.is_empty(), !is_emptied, "{once:?}");
        if is_emptied {
            // It has one of the two keys, so it counts as restored.
            assert!(once.stderr.contains("seems to have lost writes"), "{once:?}");
            let (_, advice) = once.stderr.split_once("be read with ").unwrap();
            let get: Vec<_> =
                ["get", "/orders"].into_iter().chain(advice.split_whitespace()).collect();
            assert_eq!(scene.archive.run(&get).await.stdout, "first");
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compacted_key_must_have_the_value_that_the_log_has() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    let end = fill(&scene, "/token", 1).await;
    scene.has_logged(end).await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    scene.client.put(b"/token", b"other").await.unwrap();
    for _ in 0..10 {
        scene.client.put(b"/default", b"same").await.unwrap();
    }
    scene.client.compact(end.cast_signed(), TIMEOUT).await.unwrap();

    let follow = scene.spawn(&[]);
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(
        scene.archive.run(&["get", "/token", "--at=latest", "--strict=false"]).await.stdout,
        "other"
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compacted_deletion_must_be_of_the_key_that_the_log_has_deleted() {
    let mut scene = Scene::new().await;
    fill(&scene, "/orders", 0).await;
    fill(&scene, "/other", 0).await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    scene.client.delete(b"/other").await.unwrap();
    let end = fill(&scene, "/schema", 0).await;
    scene.has_logged(end).await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    scene.client.delete(b"/orders").await.unwrap();
    fill(&scene, "/schema", 20).await;
    scene.client.compact(end.cast_signed(), TIMEOUT).await.unwrap();
    check_join(&scene, scene.spawn(&[]), true).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_must_not_have_a_key_from_a_compacted_revision_that_the_log_has_spent_on_another() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    fill(&scene, "/job", 0).await;
    scene.client.delete(b"/job").await.unwrap();
    let end = fill(&scene, "/schema", 0).await;
    scene.has_logged(end).await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    fill(&scene, "/a", 0).await;
    fill(&scene, "/b", 0).await;
    fill(&scene, "/schema", 10).await;
    scene.client.compact(end.cast_signed(), TIMEOUT).await.unwrap();

    let follow = scene.spawn(&[]);
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(
        scene.archive.run(&["get", "/a", "--at=latest", "--strict=false"]).await.stdout,
        "first"
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn compactions_during_the_comparison_do_not_restart_the_log() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    let end = fill(&scene, "/orders", 200).await;
    scene.has_logged(end).await;
    follow.stop().await;

    let follow = scene.spawn(&[]);
    for revision in (3..end).step_by(2) {
        scene.client.compact(revision.cast_signed(), TIMEOUT).await.unwrap();
        // Spreads the compactions over the writer's start.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    check_join(&scene, follow, false).await;
    assert_eq!(scene.backups().await.len(), 1);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_large_write_before_the_last_one_is_compared_too() {
    for is_running in [false, true] {
        let mut scene = Scene::new().await;
        save(&scene);
        let follow = scene.follow(&[]).await;
        let mut random = fastrand::Rng::with_seed(1);
        let large: Vec<u8> = (0..1_200_000).map(|_| random.u8(..)).collect();
        scene.has_logged(scene.client.put(b"/orders", &large).await.unwrap().unsigned_abs()).await;
        scene.has_logged(fill(&scene, "/schema", 0).await).await;
        follow.signal("STOP");
        restore_saved(&mut scene, &[]).await;
        fill(&scene, "/other", 0).await;
        fill(&scene, "/schema", 10).await;
        if is_running {
            follow.signal("CONT");
            check_join(&scene, follow, true).await;
        } else {
            follow.signal("KILL");
            check_join(&scene, scene.spawn(&[]), true).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_writer_compares_the_keys_of_compacted_changes_at_each_reconnect() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    let end = fill(&scene, "/orders", 120).await;
    scene.has_logged(end).await;
    follow.stop().await;
    scene.client.compact(end.cast_signed() - 110, TIMEOUT).await.unwrap();
    let follow = scene.spawn(&[]);
    scene.has_logged(scene.client.put(b"/default", b"same").await.unwrap().unsigned_abs()).await;

    follow.signal("STOP");
    restore_saved(&mut scene, &[]).await;
    fill(&scene, "/other", 140).await;
    follow.signal("CONT");
    check_join(&scene, follow, true).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_writer_warns_and_takes_a_backup_if_the_keys_of_compacted_changes_cannot_be_read() {
    let scene = compacted_up_to_a_repeated_change(true).await;
    std::fs::write(scene.archive.file(&format!("{0:016x}-{0:016x}", 2)), "no gzip").unwrap();
    let follow = scene.spawn(&[]);
    follow.says("their keys could not be compared").await;
    assert!(follow.said().contains("--at 4"), "{}", follow.said());
    scene.has_backups(2).await;
    scene.is_protected("after").await;
    follow.stop().await;
    let latest = scene.archive.run(&["keys", "--at=latest"]).await;
    assert!(latest.stdout.contains("/later") && !latest.stdout.contains("/orders"), "{latest:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_writes_during_an_outage_of_the_store_are_logged_although_no_keys_can_be_compared() {
    let mut scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    let end = fill(&scene, "/orders", 20).await;
    scene.has_logged(end).await;
    scene.client.compact(end.cast_signed(), TIMEOUT).await.unwrap();

    // A file in place of the store's folder makes every request fail.
    let store = scene.archive.url().strip_prefix("file://").unwrap();
    let (folder, away) = (Path::new(store).join("v1"), scene.archive.scratch("away"));
    std::fs::rename(&folder, &away).unwrap();
    std::fs::write(&folder, "").unwrap();
    scene.cluster.members[0].kill();
    start(&mut scene).await;
    follow.says("their keys could not be compared").await;
    let during = scene.put("during").await.to_string();
    scene.put("later").await;
    std::fs::remove_file(&folder).unwrap();
    std::fs::rename(&away, &folder).unwrap();

    check_join(&scene, follow, false).await;
    assert_eq!(scene.archive.run(&["get", "/fig", "--at", &during]).await.stdout, "during");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_backup_shows_an_etcd_that_has_repeated_the_whole_log() {
    for (is_emptied, is_compacted) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut scene = Scene::new().await;
        save(&scene);
        scene.client.put(b"/orders", b"real").await.unwrap();
        let follow = scene.follow(&[]).await;
        let end = fill(&scene, "/schema", 2).await;
        scene.has_logged(end).await;
        follow.stop().await;
        if is_emptied {
            restore_saved(&mut scene, &[]).await;
            scene.client.put(b"/other", b"new").await.unwrap();
            // The additional writes raise the Raft index, which would otherwise show the loss.
            fill(&scene, "/schema", 10).await;
        }
        if is_compacted {
            scene.client.compact(end.cast_signed(), TIMEOUT).await.unwrap();
        }
        check_join(&scene, scene.spawn(&[]), is_emptied).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_writer_names_the_end_of_a_log_that_it_cannot_compare_unless_a_backup_has_it() {
    for is_backed_up in [false, true] {
        let scene = Scene::new().await;
        let follow = scene.follow(&[]).await;
        scene.is_protected("last logged").await;
        follow.stop().await;
        if is_backed_up {
            scene.archive.take(&scene.cluster, &[]).await;
        }
        let last = fill(&scene, "/unlogged", 2).await;
        scene.client.compact(last.cast_signed(), TIMEOUT).await.unwrap();

        let follow = scene.follow(&[]).await;
        follow.says("the change log has a gap from ").await;
        let said = follow.said();
        follow.stop().await;
        assert_eq!(said.contains("cannot check whether etcd still"), !is_backed_up, "{said}");
        let (before_gap, _) = said.split_once("the change log has a gap from ").expect(&said);
        assert!(!before_gap.contains("cannot check"), "{said}");
        if let Some((_, advice)) = said.split_once("can be read with ") {
            let flags = advice.split_whitespace().take(4);
            let get: Vec<_> = ["get", "/fig"].into_iter().chain(flags).collect();
            assert_eq!(scene.archive.run(&get).await.stdout, "last logged");
        }
    }
}
