//! Whenever changes are not protected, the output, the status or the exit code says so.

use serde_json::json;
use testbed::{programs::Version, until};

use crate::{harness::Archive, scene::Scene, sidecar::Site};

testbed::on_default_version!(a_wrong_password_ends_follow);

async fn a_wrong_password_ends_follow(version: Version) {
    let scene = Scene::with(version, &[], Archive::in_a_folder()).await;
    scene.enable_auth();
    for flags in [&["--user=root:wrong", "--uid=u1"][..], &["--user=root:wrong"]] {
        let message = scene.spawn(flags).fails().await;
        assert!(message.contains("check the user name and password"), "{message}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_expired_token_is_no_failure() {
    let archive = Archive::in_a_folder();
    let key = archive.scratch("signing-key");
    std::fs::write(&key, "a shared secret").unwrap();
    let tokens = format!("--auth-token=jwt,sign-method=HS256,ttl=3s,priv-key={}", key.display());
    let scene = Scene::with(Version::V3_7, &[&tokens], archive).await;
    scene.enable_auth();
    let follow = scene.follow(&["--user=root:secret", "--log=etcd_backup_sidecar=debug"]).await;
    follow.says("logging in again").await;
    assert!(!follow.said().contains("the change log is not being written"), "{}", follow.said());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_fails_if_its_last_changes_are_not_stored() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_protected("stored").await;
    let run = scene.archive.file("run.json").parent().unwrap().to_owned();
    std::fs::rename(&run, scene.archive.scratch("away")).unwrap();
    std::fs::write(&run, "a file in place of the folder").unwrap();
    scene.put("lost").await;
    follow.says("the change log is waiting").await;
    follow.signal("TERM");
    let message = follow.fails().await;
    assert!(message.starts_with("the last changes were not stored"), "{message}");
}

/// Makes backups fail, but not the log.
fn block_backups(scene: &Scene, archive: &str) -> std::path::PathBuf {
    let folder = scene.archive.scratch("v1").join(archive);
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("snapshots"), "a file in place of the folder").unwrap();
    folder.join("snapshots")
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_fails_if_its_log_has_no_backup() {
    let scene = Scene::new().await;
    block_backups(&scene, "_/kv/u1");
    let follow = scene.spawn(&["--uid=u1"]);
    follow.says("the backup that the change log needs is failing").await;
    follow.signal("TERM");
    let message = follow.fails().await;
    assert!(message.starts_with("the backup that the change log needs is failing"), "{message}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_status_and_the_metric_show_a_failing_first_backup_and_an_unreachable_etcd() {
    let mut scene = Scene::new().await;
    let blocker = block_backups(&scene, "shop/kv/0e1f-77");
    let site = Site::of(&scene.cluster, &scene.archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {}}));
    let _running = site.start(&scene.archive, &[]).await;
    let shows = async |words: Option<&str>| {
        let metric = format!("etcd_backup_log_failing {}\n", u8::from(words.is_some()));
        until(words.unwrap_or("no problem"), async || {
            let is_shown = match (site.status().await.log?.problem, words) {
                (Some(problem), Some(words)) => problem.contains(words),
                (problem, words) => problem.is_none() && words.is_none(),
            };
            (is_shown && site.metrics().await.contains(&metric)).then_some(())
        })
        .await;
    };
    shows(Some("the backup that the change log needs is failing")).await;
    std::fs::remove_file(blocker).unwrap();
    shows(None).await;
    scene.cluster.members[0].kill();
    shows(Some("no etcd member can be reached")).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_damaged_last_piece_the_log_restarts() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_protected("before").await;
    follow.stop().await;
    std::fs::write(scene.archive.file(&format!("{0:016x}-{0:016x}", 2)), "no gzip").unwrap();
    let follow = scene.follow(&[]).await;
    scene.is_protected("after").await;
    follow.says("is damaged").await;
    follow.stop().await;
}
