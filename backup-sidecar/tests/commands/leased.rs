//! `fetch` makes the user choose if locks and leader keys changed hands later.

use serde_json::json;
use testbed::programs::Version;

use crate::{
    followed::{Followed, fetch},
    harness::Archive,
    logged::stop,
    moments::keys_at,
    restored::Restored,
};

testbed::on_each_version!(without_leases_etcd_has_all_other_keys_and_the_same_revision);

async fn warnings(archive: &Archive, words: &[&str]) -> String {
    let file = archive.scratch("then.db");
    let fetch = ["fetch", "--force", "-o", file.to_str().unwrap()];
    let run = archive.run(&[&fetch, words].concat()).await;
    assert_eq!(run.code, Some(0), "{run:?}");
    run.stderr.lines().filter(|line| line.contains("keys with leases")).collect()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_keys_that_changed_hands_are_named() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    let [dead, living, next] = [(); 3].map(|()| log.cluster.grant_lease(900));
    let put = async |key: &str, value: &str, lease: i64| {
        let key = key.replace('*', &format!("{lease:x}"));
        log.client.put_leased(key.as_bytes(), value.as_bytes(), lease).await.unwrap()
    };
    put("/held/*", "", living).await;
    for key in ["/expired", "/released/*", "/held/*", "/heartbeat", "/registry/events/shop/pulled"]
    {
        put(key, "a", dead).await;
    }
    let harmless = format!("--at={}", put("/updated", "a", living).await);
    for key in ["/leader", "/lock/*", "/queue/*", "/seized"] {
        put(key, "a", dead).await;
    }
    let moment = format!("--at={}", put("/queue/*", "b", living).await);
    let [later_backup, two_backups] = [(); 2].map(|()| Archive::in_a_folder());
    two_backups.take(&log.cluster, &[]).await;
    put("/heartbeat", "a", next).await;
    put("/seized", "b", next).await;
    log.cluster.etcdctl(&format!("lease revoke {dead:x}"));
    put("/updated", "b", living).await;
    for key in ["/leader", "/lock/*", "/registry/events/shop/pulled"] {
        put(key, "b", next).await;
    }
    log.put("/fig", "last").await;
    stop(child).await;
    later_backup.take(&log.cluster, &[]).await;
    two_backups.take(&log.cluster, &[]).await;

    let named = format!("holder: /leader, /lock/{dead:x}, /queue/{dead:x}, /seized; to leave out");
    for archive in [&log.archive, &later_backup] {
        let file = archive.scratch("refused.db");
        let refused = archive.run(&["fetch", &moment, "-o", file.to_str().unwrap()]).await;
        let why = refused.fails(1);
        assert!(
            why.contains(&named) && why.ends_with("--skip-leased=false") && !file.exists(),
            "{why}"
        );
        for flag in ["--skip-leased=false", "--strict=false"] {
            assert!(warnings(archive, &[&moment, flag]).await.ends_with("/seized"), "{flag}");
            assert_eq!(
                fetch(archive, &[&moment, flag]).await.0["warningCodes"],
                json!(["LeasedKeys"])
            );
        }
        for words in [&[&*harmless][..], &["latest"], &[&moment, "--skip-leased"]] {
            assert_eq!(warnings(archive, words).await, "", "{words:?}");
        }
    }
    // Without a log, the newest backup shows the later holders, but rules nothing out.
    let file = two_backups.scratch("refused.db");
    let refused = two_backups.run(&["fetch", &moment, "-o", file.to_str().unwrap()]).await;
    assert!(refused.fails(1).contains("holder: /leader"), "{refused:?}");
    let warning = warnings(&two_backups, &[&harmless]).await;
    assert!(warning.contains("may have changed hands"), "{warning}");
}

async fn without_leases_etcd_has_all_other_keys_and_the_same_revision(version: Version) {
    let log = Followed::new(version, Archive::in_a_folder()).await;
    let (client, lease) = (&log.client, log.cluster.grant_lease(900));
    client.put_leased(b"/freed", b"leased", lease).await.unwrap();
    let revision = client.put(b"/freed", b"for good").await.unwrap();
    let expected = keys_at(client, revision).await.unwrap();
    // This earlier value must not show through.
    client.put(b"/leader", b"nobody").await.unwrap();
    let last = client.put_leased(b"/leader", b"a", lease).await.unwrap();
    log.archive.take(&log.cluster, &[]).await;

    for bump in [0, 1000] {
        let flag = format!("--bump-revision={bump}");
        let (result, file) = fetch(&log.archive, &["latest", "--skip-leased", &flag]).await;
        assert_eq!(result["skippedLeased"], 1);
        let restored = Restored::start(version, &std::fs::read(file).unwrap(), &[]).await;
        assert_eq!(keys_at(&restored.client, last + bump).await.unwrap(), expected);
        assert_eq!(restored.client.granted_ttl(lease).await.unwrap(), None);
        assert_eq!(restored.client.put(b"/leader", b"b").await.unwrap(), last + bump + 1);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn missing_leased_keys_are_excused_only_after_a_restore_of_a_stopped_etcd() {
    for (bump, has_stopped, verdict) in
        [(1000, true, "empty"), (1000, false, "concurrent"), (0, true, "unrelated")]
    {
        let mut log = Followed::in_a_folder().await;
        log.client.put_leased(b"/fig", b"here", log.cluster.grant_lease(900)).await.unwrap();
        log.archive.take(&log.cluster, &[]).await;
        let flag = format!("--bump-revision={bump}");
        let (_, file) = fetch(&log.archive, &["latest", "--skip-leased", &flag]).await;
        if has_stopped {
            log.cluster.members[0].kill();
        }
        let restored = Restored::start(Version::V3_6, &std::fs::read(file).unwrap(), &[]).await;
        restored.client.put(b"/fig", b"here").await.unwrap();
        // A revision above the raft index would show the restore even without a bump.
        for _ in 0..3 {
            restored.client.delete(b"/missing").await.unwrap();
        }
        log.archive
            .json(&["once", "--cluster=kv", "--endpoints", &restored.place.client_url])
            .await;
        let marker = log.archive.file("succession-").display().to_string();
        assert!(marker.contains(&format!("-0-{verdict}")), "{marker}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lock_may_have_moved_under_a_later_uid() {
    let log = Followed::in_a_folder().await;
    let [first, next] = [(); 2].map(|()| log.cluster.grant_lease(900));
    let before = log.client.put_leased(b"/leader", b"a", first).await.unwrap();
    log.archive.take(&log.cluster, &["--uid=earlier"]).await;
    let moments = ["latest".to_owned(), format!("--at={before}")];
    for moment in &moments {
        assert_eq!(warnings(&log.archive, &["--uid=earlier", moment]).await, "");
    }

    log.client.put_leased(b"/leader", b"b", next).await.unwrap();
    log.archive.take(&log.cluster, &["--uid=later"]).await;
    let file = log.archive.scratch("then.db");
    let fetch = ["fetch", "--uid=earlier", "--force", "-o", file.to_str().unwrap()];
    for moment in &moments {
        let said = log.archive.run(&[&fetch[..], &[moment]].concat()).await.stderr;
        assert!(said.contains("may have changed hands") && said.contains("/leader"), "{said}");
    }
}
