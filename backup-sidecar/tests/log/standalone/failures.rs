//! What `serve --standalone` does and reports when something is wrong.

use testbed::{cluster::Cluster, noise, programs::Version, until};

use super::process::{Standalone, WITH_LOG, WITHOUT_LOG};
use crate::{
    harness::{Archive, Run, add_key},
    restores::start,
    scene::Scene,
};

#[tokio::test]
#[ignore = "needs etcd"]
async fn it_is_ready_only_after_a_backup_and_the_status_names_the_cause() {
    let mut scene = Scene::new().await;
    scene.cluster.members[0].kill();
    let store = scene.archive.scratch("later");
    let running = Standalone::spawn(&scene, WITH_LOG, &["--store", store.to_str().unwrap()]).await;
    let message = running.reports("EtcdUnreachable").await;
    assert!(message.contains("no etcd member can be reached"), "{message}");
    let unready = running.get("/readyz").await;
    assert_eq!((unready.status, unready.text()), (503, "EtcdUnreachable\n"));
    assert_eq!(running.get("/healthz").await.status, 200);
    let metrics = running.get("/metrics").await;
    for line in ["problem{reason=\"EtcdUnreachable\"} 1", "last_success_age_seconds inf"] {
        assert!(metrics.text().contains(&format!("etcd_backup_{line}\n")), "{}", metrics.text());
    }

    start(&mut scene).await;
    let status = running
        .wait("the store is named", |it| it.problems.iter().any(|it| it.message.contains("later")))
        .await;
    assert!(!status.ready && status.etcd.unwrap().version.starts_with("3.5"));

    std::fs::create_dir(&store).unwrap();
    let status = running.wait("it is ready", |it| it.ready && it.problems.is_empty()).await;
    assert!(status.sidecar.backups > 0 && status.sidecar.log.is_some());
    assert_eq!(running.get("/readyz").await.status, 200);
    assert!(!running.get("/metrics").await.text().contains("problem{"));
    running.stop().await;

    // Earlier backups prove nothing about the settings of this process.
    let absent = scene.archive.scratch("absent");
    let flags = ["--store", store.to_str().unwrap(), "--copy-to", absent.to_str().unwrap()];
    let running = Standalone::spawn(&scene, WITH_LOG, &flags).await;
    let message = running.reports("CopyBehind").await;
    assert!(message.contains("absent") && message.contains("before and after"), "{message}");
    assert!(running.get("/metrics").await.text().contains("etcd_backup_copy_lag_seconds inf\n"));
    running.process.says("choosing the archive without the copy").await;
    assert_eq!(running.get("/readyz").await.status, 503);
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn it_writes_nothing_to_etcd_and_each_start_checks_for_changes() {
    let scene = Scene::new().await;
    let first = scene.put("first").await;
    Standalone::start(&scene, WITH_LOG, &[]).await.stop().await;
    let revision = scene.put("second").await;
    assert_eq!(revision, first + 1);

    Standalone::start(&scene, WITHOUT_LOG, &[]).await.stop().await;
    let backups = scene.backups().await;
    assert_eq!(backups[0].id.revision(), revision);
    // Even an entry in etcd's raft log would cause another backup.
    Standalone::start(&scene, WITHOUT_LOG, &[]).await.stop().await;
    assert_eq!(scene.backups().await[0].id, backups[0].id);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_other_members_take_over_when_the_only_endpoint_stops() {
    let version = Version::V3_5;
    let cluster = Cluster::start(version, 3).await;
    let client = cluster.client(1).await;
    let mut scene = Scene { version, cluster, client, archive: Archive::in_a_folder() };
    let policy = r#"{"backupIntervalInSecond": 2, "changeLog": {"maxLoss": "200ms"}}"#;
    let running = Standalone::start(&scene, policy, &[]).await;
    running.wait("all have answered", |it| it.etcd.as_ref().unwrap().members == 3).await;

    scene.cluster.members[0].kill();
    let revision = until("etcd writes", async || scene.client.put(b"/fig", b"a").await.ok()).await;
    let status = running
        .wait("a backup has the write", |status| {
            status.sidecar.recent_backup.as_ref().is_some_and(|it| it.revision >= revision)
        })
        .await;
    assert_eq!(status.sidecar.log.unwrap().holes, []);
    let revision = until("etcd writes", async || scene.client.put(b"/fig", b"b").await.ok()).await;
    crate::following::reaches(&scene.archive, revision.unsigned_abs()).await;
    assert_eq!(scene.runs().await.len(), 1, "the log has not restarted");
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_full_etcd_is_backed_up() {
    let flags = ["--quota-backend-bytes=1000000"];
    let scene = Scene::with(Version::V3_5, &flags, Archive::in_a_folder()).await;
    let value = noise(400_000);
    let full = until("etcd is full", async || {
        drop(scene.client.put(b"/plum", &value).await);
        scene.client.status().await.ok().filter(|status| status.alarms().count() > 0)
    })
    .await;
    let running = Standalone::start(&scene, WITH_LOG, &[]).await;
    let status = running.wait("the log works", |it| it.problems.is_empty()).await;
    assert_eq!(status.sidecar.recent_backup.unwrap().revision, full.revision);
    running.stop().await;
    assert_eq!(scene.client.status().await.unwrap().alarms().count(), 1);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_cluster_with_the_same_name_is_reported_and_keeps_its_backups() {
    let (ours, theirs) = (Scene::new().await, Scene::new().await);
    let flags = ["--store", ours.archive.url()];
    let other = Standalone::start(&theirs, WITH_LOG, &flags).await;
    let uid = other.uid().await;
    let of_other = async || {
        let all = ours.backups().await.into_iter();
        all.filter(|one| one.archive.uid() == uid).map(|one| one.id).collect::<Vec<_>>()
    };

    let running = Standalone::start(&ours, WITH_LOG, &[]).await;
    let message = until("the other cluster is reported", async || {
        theirs.put("theirs").await;
        let problems = running.status().await.problems;
        problems.into_iter().find(|it| it.reason == "SharedName").map(|it| it.message)
    })
    .await;
    assert!(message.contains(&uid), "{message}");
    running.stop().await;
    other.stop().await;
    let before = of_other().await;

    // It has written since our archive began, so it never counts as left.
    ours.archive.age(48);
    let running = Standalone::start(&ours, WITH_LOG, &[]).await;
    ours.is_logged("ours").await;
    running.stop().await;
    assert_eq!(of_other().await, before);
    let latest = ours.archive.run(&["get", "/fig", "--at=latest", "--uid", &uid]).await;
    assert_eq!(latest.stdout, "theirs", "{latest:?}");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_missing_encryption_configuration_is_reported_until_a_backup_has_it() {
    let mut scene = Scene::new().await;
    let [key, file] = ["key.txt", "config.yaml"].map(|name| scene.archive.scratch(name));
    add_key(&key);
    scene.archive.use_keys(Some(&key));
    let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds");
    let value = std::fs::read(format!("{seeds}/at-rest/aescbc-32")).unwrap();
    scene.client.put(b"/registry/secrets/shop/a", &value).await.unwrap();
    let attach = format!("--attach=api.yaml={}", file.display());
    let running = Standalone::start(&scene, WITHOUT_LOG, &[&attach]).await;
    assert!(running.reports("AttachmentUnreadable").await.contains("cannot attach api.yaml"));
    assert!(running.reports("EncryptedAtRest").await.contains("server token"));
    let stored = scene.archive.run(&["keys", "--prefix=/registry/", "--at=latest"]).await;
    assert!(stored.stdout.contains("/registry/secrets/shop/a"), "{stored:?}");

    let next = scene.archive.scratch("next");
    std::fs::copy(format!("{seeds}/at-rest-config/every-provider"), &next).unwrap();
    std::fs::rename(next, &file).unwrap();
    running
        .wait("a backup has the file", |it| {
            it.attachments == ["api.yaml"] && it.problems.is_empty()
        })
        .await;

    std::fs::copy(format!("{seeds}/at-rest-config/rotated-json"), &file).unwrap();
    running
        .wait("the other keys are tried", |status| {
            status.problems.iter().any(|it| it.message.contains("does not decrypt"))
        })
        .await;
    running.stop().await;
}

#[tokio::test]
async fn mistakes_in_the_command_line_are_refused() {
    let archive = Archive::in_a_folder();
    let without = archive.run(&["serve", "--cluster=kv"]).await;
    assert_eq!(without.fails(2), "--cluster needs --standalone");
    for (words, code, problem) in [
        (["serve", "--config=/absent"], 2, "cannot read /absent"),
        (["serve", "--standalone"], 2, "both --cert and --key"),
    ] {
        let mut command = archive.command(&words);
        command.envs([("ETCDCTL_CERT", "client.crt"), ("ETCD_BACKUP_CLUSTER", "kv")]);
        let run = Run::of(command.spawn().unwrap()).await;
        assert!(run.fails(code).contains(problem), "{run:?}");
    }
    let policy = archive.scratch("policy.json");
    std::fs::write(&policy, r#"{"retention": {"keepDaily": 0}}"#).unwrap();
    let words = ["serve", "--standalone", "--health-listen=127.0.0.1:0", "--endpoints=127.0.0.1:1"];
    for (more, uid, problem) in [
        (&[][..], "", "needs --cluster"),
        (&["--cluster=kv"], "u1", "unset ETCD_BACKUP_UID"),
        (&["--cluster=kv", "--policy", policy.to_str().unwrap()], "", "keepDaily is 0"),
        (&["--cluster=kv", "--copy-to", archive.url()], "", "this is the first store"),
    ] {
        let mut command = archive.command(&[&words, more].concat());
        let run = Run::of(command.env("ETCD_BACKUP_UID", uid).spawn().unwrap()).await;
        assert!(run.fails(2).contains(problem), "{run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_missing_login_names_the_value_of_the_chart() {
    let scene = Scene::new().await;
    scene.enable_auth();
    let running = Standalone::spawn(&scene, WITH_LOG, &[]).await;
    running
        .wait("the value is named", |it| {
            it.problems.iter().any(|it| it.message.contains("userSecret"))
        })
        .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_policy_and_each_deleted_backup_are_logged() {
    let scene = Scene::new().await;
    let policy =
        "{backupIntervalInSecond: 1, retention: {keepDaily: 1}, changeLog: {enabled: false}}";
    let running = Standalone::start(&scene, policy, &[]).await;
    running.process.says("the policy keeps one backup per day (up to 1)").await;
    scene.put("later").await;
    running.process.says("retention has deleted backup 0000000000000001-").await;
    running.process.says("Z: no rule keeps it").await;
}
