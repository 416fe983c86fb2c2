//! Setups in which every backup succeeds, and yet a restore would not bring everything back.

use std::fs;

use testbed::programs::Version;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::process::{Standalone, WITH_LOG, WITHOUT_LOG};
use crate::{
    harness::{Archive, add_key},
    scene::Scene,
};

const REASON: &str = "NotRecoverable";

async fn encrypted() -> Scene {
    let mut scene = Scene::new().await;
    let key = scene.archive.scratch("key.txt");
    add_key(&key);
    scene.archive.use_keys(Some(&key));
    scene
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_copy_that_is_no_second_store_is_reported() {
    let (scene, far) = (Scene::new().await, Archive::in_a_folder());
    let (link, inside) = (far.scratch("link"), scene.archive.scratch("inside"));
    std::os::unix::fs::symlink(scene.archive.scratch(""), &link).unwrap();
    fs::create_dir(&inside).unwrap();
    for flags in
        [&[][..], &["--copy-to", link.to_str().unwrap()], &["--copy-to", inside.to_str().unwrap()]]
    {
        let running = Standalone::start(&scene, r#"{"copy": {}}"#, flags).await;
        assert!(running.reports(REASON).await.contains("no second copy"));
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn keys_in_the_v2_store_are_reported_by_every_writer() {
    let scene = Scene::with(Version::V3_5, &["--enable-v2"], Archive::in_a_folder()).await;
    let url = &scene.cluster.members[0].place.client_url;
    let warns = async || {
        let run = scene.archive.run(&["once", "--cluster=kv", "--endpoints", url]).await;
        assert_eq!(run.code, Some(run.stderr.contains("v2 store").into()), "{run:?}");
        assert!(scene.archive.ids().await.contains(&run.stdout.trim().to_owned()), "{run:?}");
        run.code == Some(1)
    };
    assert!(!warns().await);
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
    stream.write_all(b"PUT /v2/keys/service/leader?value=one HTTP/1.0\r\n\r\n").await.unwrap();
    stream.read_to_end(&mut Vec::new()).await.unwrap();

    assert!(warns().await);
    let follow = scene.follow(&[]).await;
    follow.says("v2 store").await;
    follow.stop().await;
    let running = Standalone::start(&scene, WITHOUT_LOG, &[]).await;
    assert!(running.reports(REASON).await.contains("v2 store"));
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn an_overwritten_key_file_is_reported_and_keys_that_are_kept_elsewhere_are_not() {
    let scene = encrypted().await;
    scene.client.put(b"/registry/secrets/shop/a", b"k8s:enc:aescbc:v1:one:plum").await.unwrap();
    let running = Standalone::start(&scene, WITHOUT_LOG, &["--keys-kept-elsewhere"]).await;
    let key = scene.archive.scratch("key.txt");
    let old = fs::read(&key).unwrap();
    fs::remove_file(&key).unwrap();
    add_key(&key);
    assert!(running.reports(REASON).await.contains("no longer in the key file"));

    fs::write(&key, [old, fs::read(&key).unwrap()].concat()).unwrap();
    running.wait("the file has both keys", |it| it.problems.is_empty()).await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_file_that_changes_twice_is_pending_and_the_stop_stores_it() {
    let scene = encrypted().await;
    let file = scene.archive.scratch("token");
    let attach = format!("--attach=token={}", file.display());
    let assert_stored = async |content: &str| {
        let folder = scene.archive.scratch(content);
        let run = scene
            .archive
            .run(&["fetch", "--at=latest", "--files-to", folder.to_str().unwrap()])
            .await;
        assert_eq!(run.code, Some(0), "{run:?}");
        assert_eq!(fs::read_to_string(folder.join("token")).unwrap(), content);
    };
    fs::write(&file, "first").unwrap();
    let follow = scene.follow(&[&attach]).await;
    fs::write(&file, "second").unwrap();
    follow.stop().await;
    assert_stored("second").await;

    let running = Standalone::start(&scene, WITH_LOG, &[&attach]).await;
    let before = running.status().await.sidecar.recent_backup;
    fs::write(&file, "third").unwrap();
    running
        .wait("a backup follows", |it| it.sidecar.recent_backup != before && it.pending.is_empty())
        .await;
    fs::write(&file, "fourth").unwrap();
    scene.put("fourth").await;
    assert_eq!(
        running
            .wait("the file is pending", |it| it.pending.concat().contains("has changed"))
            .await
            .problems,
        []
    );
    running.stop().await;
    assert_stored("fourth").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn users_that_change_again_within_five_minutes_are_pending() {
    let scene = Scene::new().await;
    let running = Standalone::start(&scene, WITH_LOG, &[]).await;
    // The first change that the log notices gets a backup at once.
    let status = testbed::until("a later change is pending", async || {
        scene.cluster.etcdctl(&format!("role add app-{}", fastrand::u64(..)));
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        Some(running.status().await).filter(|it| it.pending.concat().contains("users or roles"))
    })
    .await;
    assert!(status.problems.iter().all(|it| it.reason != REASON), "{status:?}");
    running.stop().await;
}
