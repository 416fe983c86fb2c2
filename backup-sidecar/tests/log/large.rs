//! More data than fits into one answer of a watch.

use crate::scene::Scene;

#[tokio::test]
#[ignore = "needs etcd"]
async fn catching_up_on_large_values_needs_no_backup() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_logged("before").await;
    follow.stop().await;
    for number in 0..33 {
        scene.client.put(b"/plum", &vec![number; 1 << 20]).await.unwrap();
    }
    let follow = scene.spawn(&[]);
    let last = scene.is_logged("after").await;
    follow.stop().await;
    assert!(archive::formats::log::path(&scene.runs().await, 1, last).is_ok());
    assert_eq!(scene.backups().await.len(), 1);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_log_restarts_after_huge_revisions_and_takes_a_backup_before_it_pauses() {
    let scene = Scene::new().await;
    // A deletion carries only keys, so the keys are large.
    for prefix in *b"abc" {
        for number in 0..33 {
            scene.client.put(&[vec![prefix], vec![number; 1 << 20]].concat(), b"").await.unwrap();
        }
    }
    let follow = scene.follow(&[]).await;
    for (prefix, backups) in [("a", 2), ("b", 3)] {
        scene.cluster.etcdctl(&format!("del --prefix {prefix}"));
        scene.has_backups(backups).await;
    }
    scene.is_logged("after").await;

    scene.cluster.etcdctl("del --prefix c");
    let revision = scene.client.status().await.unwrap().revision.unsigned_abs();
    follow.says("pausing the change log until 2").await;
    assert_eq!(scene.has_backups(4).await[0].id.revision(), revision);
    follow.says("new changes are not protected: a revision has more than 32 MiB").await;
    follow.stop().await;
}
