//! Another sidecar takes over after a node has failed. Nothing fences the old one, which may only be cut off.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use api::init_protocol::restore_report::REVISION_JUMP;
use axum::http::Method;
use serde_json::{Value, json};
use snapshot::{Database, Record};
use testbed::{eventually, programs::Version, s3::Server, until};

use crate::{
    harness::Archive,
    proxy::{self, Deed, Proxy},
    reading,
    restores::{OTHER_ID, restore_saved},
    scene::Scene,
    sidecar::{Running, Site},
};

/// Starts a sidecar for the present etcd, and waits until its log is restorable. It has no schedule, so that the test
/// decides which revisions only the log has.
async fn start_sidecar(scene: &Scene, store: &str, flags: &[&str]) -> (Site, Running) {
    let (site, running) = start_run(scene, store, flags).await;
    until("the log is restorable", async || site.status().await.log?.since).await;
    (site, running)
}

/// Like [`start_sidecar`], but waits only until the sidecar writes its own run.
async fn start_run(scene: &Scene, store: &str, flags: &[&str]) -> (Site, Running) {
    let site = Site::of(&scene.cluster, &scene.archive, 3600, 1);
    let policy = json!({"suspend": true, "maxBackups": 1, "changeLog": {"maxLoss": "200ms"}});
    site.change("policy", policy);
    site.change("store", json!(store));
    let cluster_id = scene.client.status().await.unwrap().cluster_id;
    site.change("etcdClusterId", json!(cluster_id.to_string()));
    let running = site.start(&scene.archive, flags).await;
    // Before that, the status describes the log of the previous sidecar.
    until("it writes a run of its own", async || {
        let status: Value = site.get("/v1/status").await.json();
        status["log"]["run"].is_string().then_some(())
    })
    .await;
    (site, running)
}

/// Writes three new keys, so that no later write hides a missing one. Returns the last revision.
async fn write(scene: &Scene, prefix: &str) -> i64 {
    let mut revision = 0;
    for number in 0..3 {
        let key = format!("/{prefix}/{number}");
        revision = scene.client.put(key.as_bytes(), prefix.as_bytes()).await.unwrap();
    }
    revision
}

async fn flush_up_to(site: &Site, revision: i64) {
    eventually("the log has the revision", async || {
        let flushed: Value = site.ask(Method::POST, "/v1/log/flush", "").await.json();
        (flushed["revision"] == revision).then_some(())
    })
    .await;
}

/// Checks that `fetch` with these flags gives what etcd had at this revision, without a warning.
async fn assert_restores(scene: &Scene, store: &Archive, flags: &[&str], revision: i64) {
    let file = store.scratch("fetched.db");
    let fetch = ["fetch", "--force", "-o", file.to_str().unwrap()];
    let result = store.json(&[&fetch, flags].concat()).await;
    assert_eq!(result["warningCodes"], json!([]), "{result}");

    let pair =
        |key: &[u8], value: &[u8]| format!("{}={}", key.escape_ascii(), value.escape_ascii());
    let bytes = std::fs::read(file).unwrap();
    let mut restored = BTreeSet::new();
    let note = |row: Record| {
        // The row that holds a raised revision has no key.
        if !row.key.is_empty() {
            restored.insert((pair(&row.key, &row.value), row.create_revision, row.version));
        }
    };
    Database::open(&bytes, bytes.len().try_into().unwrap()).unwrap().live(note).unwrap();
    let live = scene.client.get_prefix_at(b"/", revision).await.unwrap().into_iter().map(|it| {
        (pair(&it.key, &it.value), it.create_revision.unsigned_abs(), it.version.unsigned_abs())
    });
    assert_eq!(restored, live.collect(), "{flags:?}: {result}");
}

/// Also replays the whole log onto the oldest backup, because a later one would hide a gap.
async fn assert_whole(scene: &Scene, store: &Archive, last: i64) {
    store.json(&["verify", "--all"]).await;
    assert_restores(scene, store, &["latest"], last).await;
    let oldest = store.ids().await.pop().unwrap();
    assert!(oldest.starts_with("0000000000000001-"), "the log's first backup was pruned");
    assert_restores(scene, store, &["--at", &last.to_string(), "--backup", &oldest], last).await;
}

async fn await_copy(site: &Site, copy: &Archive) -> String {
    let newest = site.backups().await.remove(0).id;
    until("the backup is copied", async || {
        copy.run(&["list"]).await.stdout.contains(&newest).then_some(())
    })
    .await;
    newest
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn two_sidecars_log_back_up_prune_and_copy_at_once_and_both_stores_restore_exactly() {
    let server = Server::start().await;
    let scene = Scene::with(Version::V3_6, &[], Archive::on(&server, "plums").await).await;
    let (first, copy) = (&scene.archive, &Archive::on(&server, "pears").await);
    let flags = ["--copy-to", copy.url()];
    let (old, old_process) = start_sidecar(&scene, first.url(), &flags).await;
    let (new, new_process) = start_sidecar(&scene, first.url(), &flags).await;

    let mut copied = Vec::new();
    for round in 0..4 {
        write(&scene, &format!("before-{round}")).await;
        let prefix = format!("during-{round}");
        let (of_old, of_new, revision) = tokio::join!(
            old.get("/v1/backupnow"),
            new.get("/v1/backupnow"),
            write(&scene, &prefix)
        );
        for answer in [of_old, of_new] {
            assert_eq!(answer.status, 200, "{}", answer.text());
        }
        tokio::join!(flush_up_to(&old, revision), flush_up_to(&new, revision));
        copied.push(await_copy(&new, copy).await);
    }
    for store in [first, copy] {
        until("a backup is pruned", async || {
            let left = store.ids().await;
            copied.iter().any(|id| !left.contains(id)).then_some(())
        })
        .await;
    }
    let last = write(&scene, "only-logged").await;
    for site in [&old, &new] {
        flush_up_to(site, last).await;
        let status = site.status().await;
        assert_eq!((status.failing, status.log.unwrap().conflict), (None, None));
    }
    // Each copies once more before it exits.
    old_process.stop().await;
    new_process.stop().await;

    for store in [first, copy] {
        assert_whole(&scene, store, last).await;
        assert_restores(&scene, store, &["--at", &(last / 2).to_string()], last / 2).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_new_history_stays_the_latest_when_the_old_sidecar_stores_its_queue_after_a_recovery() {
    let server = Server::start().await;
    let mut scene = Scene::with(Version::V3_6, &[], Archive::on(&server, "plums").await).await;
    let is_cut_off = Arc::new(AtomicBool::new(false));
    let refuses = is_cut_off.clone();
    let proxy = Proxy::start(&server, move |_| {
        if refuses.load(Ordering::SeqCst) { Deed::Refuse(503, "SlowDown") } else { Deed::Pass }
    });
    let (old, old_process) = start_sidecar(&scene, &proxy.url("plums"), &[]).await;
    let stored = write(&scene, "stored").await;
    flush_up_to(&old, stored).await;

    is_cut_off.store(true, Ordering::SeqCst);
    let queued = scene.client.put(b"/queued", b"lost").await.unwrap();
    let piece = format!("/{queued:016x}-{queued:016x}-");
    until("the change is queued", async || proxy.has_seen(|it| it.contains(&piece)).then_some(()))
        .await;

    let saved = scene.archive.scratch("saved.db");
    scene.archive.json(&["fetch", "latest", "-o", saved.to_str().unwrap()]).await;
    let jump = format!("--bump-revision={REVISION_JUMP}");
    restore_saved(&mut scene, &[OTHER_ID, &jump, "--mark-compacted"]).await;
    assert!(scene.client.get(b"/queued").await.unwrap().is_none());
    let (new, new_process) = start_sidecar(&scene, scene.archive.url(), &[]).await;
    let has_backup = async || new.backups().await.into_iter().find(|it| it.revision > queued);
    let base = until("the new history has a backup", has_backup).await.id;
    let recovered = write(&scene, "recovered").await;
    flush_up_to(&new, recovered).await;

    is_cut_off.store(false, Ordering::SeqCst);
    flush_up_to(&old, queued).await;
    old_process.stop().await;
    let late = scene.archive.run(&["get", "/queued", "--at", &queued.to_string()]).await;
    assert_eq!(late.stdout.trim_end(), "lost", "{late:?}");

    assert_restores(&scene, &scene.archive, &["latest"], recovered).await;
    let latest: Value = new.get("/v1/moments/latest/check").await.json();
    assert_eq!(latest["revision"], recovered, "{latest}");

    // A sidecar that starts now knows only the store, whose newest piece is of the old history.
    new_process.kill().await;
    let last = write(&scene, "later").await;
    let (next, _process) = start_sidecar(&scene, scene.archive.url(), &[]).await;
    flush_up_to(&next, last).await;
    assert_restores(&scene, &scene.archive, &["latest"], last).await;
    let from_log = ["--at", &last.to_string(), "--backup", &base];
    assert_restores(&scene, &scene.archive, &from_log, last).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_log_continues_without_a_gap_when_the_copy_becomes_the_first_store() {
    let scene = Scene::with(Version::V3_6, &[], Archive::in_a_folder()).await;
    let (first, copy) = (&scene.archive, &Archive::in_a_folder());
    let (site, process) = start_sidecar(&scene, first.url(), &["--copy-to", copy.url()]).await;
    await_copy(&site, copy).await;
    let copied = write(&scene, "copied").await;
    flush_up_to(&site, copied).await;
    process.stop().await;

    // Without the flag, the copy falls behind as it does between two rounds, however long the test takes.
    let (site, process) = start_sidecar(&scene, first.url(), &[]).await;
    flush_up_to(&site, write(&scene, "not-copied").await).await;
    process.kill().await;
    write(&scene, "without-a-sidecar").await;
    assert_eq!(reading::read(copy.url()).await.last(), copied.unsigned_abs());
    let backups = copy.ids().await;

    let (site, process) = start_sidecar(&scene, copy.url(), &[]).await;
    let last = write(&scene, "afterwards").await;
    flush_up_to(&site, last).await;
    let status: Value = site.get("/v1/status").await.json();
    assert_eq!(status["log"]["holes"], json!([]));
    process.stop().await;

    assert_eq!(copy.ids().await, backups, "the log needed a new backup");
    assert_whole(&scene, copy, last).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_log_that_restarts_after_a_gap_is_not_called_restorable_before_its_backup() {
    let server = Server::start().await;
    let scene = Scene::with(Version::V3_6, &[], Archive::on(&server, "plums").await).await;
    // A log without changes has nothing to compare with etcd, so the next sidecar cannot continue it.
    let (_, process) = start_sidecar(&scene, scene.archive.url(), &[]).await;
    process.kill().await;
    write(&scene, "without-a-sidecar").await;

    let refuses_backups = Arc::new(AtomicBool::new(true));
    let refuses = refuses_backups.clone();
    let proxy = Proxy::start(&server, move |head| {
        let is_refused = refuses.load(Ordering::SeqCst) && proxy::is(head, "put", "snapshots/");
        if is_refused { Deed::Refuse(503, "SlowDown") } else { Deed::Pass }
    });
    let (site, process) = start_run(&scene, &proxy.url("plums"), &[]).await;
    assert_eq!(site.status().await.log.unwrap().since, None);
    let last = write(&scene, "after-the-gap").await;
    flush_up_to(&site, last).await;
    assert_eq!(site.status().await.log.unwrap().since, None);

    refuses_backups.store(false, Ordering::SeqCst);
    until("the log is restorable", async || site.status().await.log?.since).await;
    process.stop().await;
    assert_restores(&scene, &scene.archive, &["latest"], last).await;
}
