//! A restart takes a backup only if the store lacks something.

use super::process::Standalone;
use crate::scene::Scene;

const POLICY: &str = r#"{"maxBackups": 99, "changeLog": {"maxLoss": "200ms"}}"#;

async fn start(scene: &Scene) -> Standalone {
    let running = Standalone::start(scene, POLICY, &[]).await;
    running.wait("all is checked", |it| it.pending.is_empty() && it.problems.is_empty()).await;
    running
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_idle_etcd_gets_no_second_backup_of_a_revision() {
    let scene = Scene::new().await;
    scene.put("before the log").await;
    // In the first round, the log has no changes yet.
    for (backups, value) in [(1, "first"), (2, "second")] {
        for _ in 0..2 {
            start(&scene).await.stop().await;
        }
        let running = start(&scene).await;
        scene.is_protected(value).await;
        running.stop().await;
        assert_eq!(scene.backups().await.len(), backups);
    }
    // A chain of runs without changes could never expire.
    let runs = scene.runs().await;
    let continued = runs.iter().filter_map(|run| Some(run.info.as_ref()?.continues.as_ref()?.run));
    assert_eq!(continued.collect::<Vec<_>>(), [0, 0, 2, 2, 2].map(|index| runs[index].id));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn vanished_keys_are_logged_once() {
    let scene = Scene::new().await;
    let mut transaction = scene.client.transaction();
    (0..120).for_each(|it| transaction.put(format!("/shop/{it}").as_bytes(), b"plum", 0));
    transaction.commit().await.unwrap();
    let full = scene.archive.take(&scene.cluster, &[]).await.id;
    scene.cluster.etcdctl("del --prefix /shop/");

    for expected in [1, 0] {
        let running = start(&scene).await;
        let said = running.process.said();
        running.stop().await;
        for words in ["most keys have vanished", &format!("backup {full} before it")] {
            assert_eq!(said.matches(words).count(), expected, "{words}: {said}");
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn other_data_at_the_same_revision_gets_a_backup() {
    let mut scene = Scene::new().await;
    for (value, entries) in [("first", 0), ("second", 9)] {
        // Only the last key differs, and the Raft index does not go back.
        for number in 0..40 {
            scene.client.put(format!("/a/{number}").as_bytes(), b"seed").await.unwrap();
        }
        scene.put(value).await;
        for _ in 0..entries {
            scene.client.auth_state().await.unwrap();
        }
        scene.follow(&[]).await.stop().await;
        assert_eq!(
            scene.archive.run(&["get", "/fig", "--at=latest"]).await.stdout.trim_end(),
            value
        );
        scene.cluster.members[0].kill();
        std::fs::remove_dir_all(scene.cluster.members[0].data_dir()).unwrap();
        crate::restores::start(&mut scene).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_user_that_was_added_meanwhile_gets_a_backup_even_without_authentication() {
    let scene = Scene::new().await;
    start(&scene).await.stop().await;
    scene.cluster.etcdctl("user add app:leaf");
    start(&scene).await.stop().await;
    assert_eq!(scene.backups().await.len(), 2);
}
