//! Another etcd answers under the cluster's name, and is no restore of the earlier one.

use testbed::cluster::{Cluster, TIMEOUTS, connect};
use testbed::member::{Place, Process};
use testbed::{programs::Version, until};

use super::process::{Standalone, WITH_LOG, WITHOUT_LOG};
use super::restores::files;
use crate::{
    harness::{Archive, Run, add_key, output},
    restores::{OTHER_ID, restore_saved, save, start},
    scene::Scene,
};

/// Restarts etcd without its data directory.
async fn empty(scene: &mut Scene) {
    scene.cluster.members[0].kill();
    std::fs::remove_dir_all(scene.cluster.members[0].data_dir()).unwrap();
    start(scene).await;
}

/// Backs up the value `real`. Then empties etcd, and writes until it has passed the backup's revision.
pub async fn back_up_and_replace_data(scene: &mut Scene) {
    scene.put("real").await;
    scene.archive.take(&scene.cluster, &[]).await;
    empty(scene).await;
    for _ in 0..9 {
        scene.put("stray").await;
    }
}

/// Runs `once`, and then `prune --keep-last=1`. Returns the output of `once`.
async fn back_up_and_prune(scene: &Scene) -> Run {
    let taken = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    scene.archive.json(&["prune", "--cluster=kv", "--keep-last=1"]).await;
    taken
}

fn folder_of(store: &Archive) -> &str {
    store.url().trim_start_matches("file://")
}

async fn fetch(store: &Archive, flags: &[&str]) -> Run {
    let file = store.scratch("fetched.db");
    store
        .run(&[&["fetch", "--json", "--force", "-o", file.to_str().unwrap()], flags].concat())
        .await
}

async fn fetch_latest(store: &Archive) -> Run {
    fetch(store, &["--at=latest"]).await
}

pub async fn has_no_doubt(store: &Archive) {
    until("fetch has no doubt", async || (fetch_latest(store).await.code == Some(0)).then_some(()))
        .await;
}

/// This many words of a message, from `first` on.
fn words<'a>(message: &'a str, first: &str, count: usize) -> Vec<&'a str> {
    message.split_whitespace().skip_while(|word| *word != first).take(count).collect()
}

/// The value that the flags in a message select.
async fn earlier_value(store: &Archive, message: &str) -> String {
    store.run(&[vec!["get", "/fig"], words(message, "--uid", 6)].concat()).await.stdout
}

/// The new etcd's changes are not missing from the earlier data, but the user must learn of them.
async fn assert_printed_fetch_is_exact(store: &Archive, message: &str) {
    let fetched = fetch(store, &words(message, "--uid", 6)).await;
    assert!(fetched.code == Some(0) && fetched.stdout.contains("\"LaterData\""), "{fetched:?}");
}

async fn reports_data_in(running: &Standalone, store: &Archive) -> String {
    let folder = folder_of(store);
    until("the store with the earlier data is named", async || {
        Some(running.reports("UnrelatedEtcd").await).filter(|it| it.contains(folder))
    })
    .await
}

async fn is_unchecked(store: &Archive) -> bool {
    fetch(store, &["--at=latest", "--strict=false"]).await.stdout.contains("\"Unchecked\"")
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_emptied_etcd_is_reported_and_the_earlier_data_stays_until_it_is_accepted() {
    // If only the log has the keys, the emptied etcd stays in the same archive.
    for puts_before_backup in [0, 3] {
        let mut scene = Scene::new().await;
        let copy = Archive::in_a_folder();
        let flags = ["--copy-to", copy.url()];
        for _ in 0..puts_before_backup {
            scene.put("old").await;
        }
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        scene.put("old").await;
        scene.is_logged("real").await;
        empty(&mut scene).await;
        scene.put("stray").await;
        running.reports("UnrelatedEtcd").await;
        running.stop().await;

        // Nothing has read a backup yet, which would keep it for a day.
        scene.archive.age(72);
        copy.age(72);
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        let message = running.reports("UnrelatedEtcd").await;
        scene.is_logged("stray").await;
        running.stop().await;
        for store in [&scene.archive, &copy] {
            assert_eq!(earlier_value(store, &message).await, "real", "{message}");
            let refused = fetch_latest(store).await;
            assert!(refused.fails(1).contains("does not have the data"), "{refused:?}");
            assert!(!store.scratch("fetched.db").exists());
            assert_printed_fetch_is_exact(store, &message).await;
            let warned = fetch(store, &["--at=latest", "--strict=false"]).await;
            assert!(warned.stdout.contains("\"UnrelatedEtcd\""), "{warned:?}");
            let mut settling = words(&refused.stderr, "add", 5).split_off(1);
            let backup: archive::formats::layout::BackupId = settling[3].parse().unwrap();
            let needs_log =
                !refused.stderr.contains(&format!("want revision {},", backup.revision()));
            assert_eq!(
                refused.stderr.trim_end().ends_with("--at latest"),
                needs_log,
                "{refused:?}"
            );
            settling.extend(["--at=latest"]);
            assert_eq!(fetch(store, &settling).await.code, Some(0));
        }

        let accepting = [flags.to_vec(), words(&message, "--accept-uid", 2)].concat();
        let running = Standalone::start(&scene, WITH_LOG, &accepting).await;
        has_no_doubt(&scene.archive).await;
        has_no_doubt(&copy).await;
        assert_eq!(running.status().await.problems, []);
        if puts_before_backup > 0 {
            let refused = fetch(&scene.archive, &["--at=6"]).await;
            assert!(refused.fails(1).contains("from an earlier etcd"), "{refused:?}");
        }
        // The flag does not accept the next mishap.
        empty(&mut scene).await;
        running.reports("UnrelatedEtcd").await;
        running.stop().await;
    }
}

/// Takes a backup under another UID after each one of the service, until it reports `SharedName`. Its own backups end
/// that problem, and it takes two at its start if the copy has data that the first store lacks.
async fn back_up_as_another_cluster(scene: &Scene, running: &Standalone) {
    let own = running.uid().await;
    let mut seen = Vec::new();
    until("SharedName", async || {
        let manifests = files(&scene.archive, &own, "manifest-");
        if manifests != seen {
            scene.archive.take(&scene.cluster, &["--uid=other"]).await;
            seen = manifests;
        }
        running.status().await.problems.into_iter().find(|it| it.reason == "SharedName")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_copy_keeps_the_earlier_data_if_the_first_store_has_lost_manifests() {
    for loses_earlier_manifests in [true, false] {
        let mut scene = Scene::new().await;
        let copy = Archive::in_a_folder();
        let flags = ["--copy-to", copy.url()];
        scene.put("old").await;
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        let earlier = running.uid().await;
        scene.is_logged("real").await;
        running.stop().await;

        empty(&mut scene).await;
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        let message = running.reports("UnrelatedEtcd").await;
        let present = running.uid().await;
        let log_files = |store: &Archive| files(store, &earlier, "/log/").len();
        until("the copy has both etcds", async || {
            let has_backup = |uid| !files(&copy, uid, "manifest-").is_empty();
            let has_backups = has_backup(&earlier) && has_backup(&present);
            (has_backups && log_files(&copy) == log_files(&scene.archive)).then_some(())
        })
        .await;
        running.stop().await;

        let damaged = if loses_earlier_manifests { &earlier } else { &present };
        for manifest in files(&scene.archive, damaged, "manifest-") {
            std::fs::remove_file(manifest).unwrap();
        }
        scene.archive.age(72);
        copy.age(72);
        let in_first_store = log_files(&scene.archive);
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        // Only a later round can notice the other backup, so the report shows that the first round has applied retention.
        back_up_as_another_cluster(&scene, &running).await;
        running.stop().await;
        assert_eq!(log_files(&scene.archive), in_first_store);
        assert_eq!(earlier_value(&copy, &message).await, "real", "{message}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_printed_fetch_works_however_far_the_emptied_etcd_has_come() {
    let mut scene = Scene::new().await;
    let running = Standalone::start(&scene, WITH_LOG, &[]).await;
    scene.put("old").await;
    scene.is_logged("real").await;
    empty(&mut scene).await;
    let message = running.reports("UnrelatedEtcd").await;
    // Below, at and above the earlier etcd's last revision.
    for _ in 0..3 {
        scene.put("stray").await;
        until("the log has the put", async || {
            let revision = scene.client.status().await.ok()?.revision.unsigned_abs();
            let pieces = scene.runs().await.pop()?.pieces;
            pieces.iter().any(|piece| piece.name.last == revision).then_some(())
        })
        .await;
        assert_printed_fetch_is_exact(&scene.archive, &message).await;
    }
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn one_backup_of_the_right_etcd_ends_all_warnings_about_another() {
    let (scene, other) = tokio::join!(Scene::new(), Scene::new());
    scene.put("real").await;
    let running = Standalone::start(&scene, WITH_LOG, &[]).await;
    // The service's first backup would end the problem if it came after the other one.
    until("the service has a backup", async || scene.backups().await.pop()).await;
    scene.archive.take(&other.cluster, &[]).await;
    running.reports("SharedName").await;
    fetch_latest(&scene.archive).await.fails(1);

    scene.archive.take(&scene.cluster, &[]).await;
    assert_eq!(fetch_latest(&scene.archive).await.code, Some(0));
    running.wait("nothing needs attention", |status| status.problems.is_empty()).await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_of_the_earlier_data_ends_the_problem() {
    let mut scene = Scene::new().await;
    scene.put("real").await;
    save(&scene);
    let running = Standalone::start(&scene, WITH_LOG, &[]).await;
    empty(&mut scene).await;
    running.reports("UnrelatedEtcd").await;
    scene.is_logged("stray").await;
    restore_saved(&mut scene, &["--bump-revision=1000", "--mark-compacted"]).await;
    has_no_doubt(&scene.archive).await;
    running.wait("nothing needs attention", |status| status.problems.is_empty()).await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn once_notices_an_emptied_etcd_that_has_passed_the_earlier_revision() {
    let mut scene = Scene::new().await;
    back_up_and_replace_data(&mut scene).await;
    let taken = back_up_and_prune(&scene).await;
    assert_eq!(earlier_value(&scene.archive, &taken.stderr).await, "real", "{taken:?}");
    scene.archive.take(&scene.cluster, &words(&taken.stderr, "--accept-uid", 2)).await;
    assert_eq!(fetch_latest(&scene.archive).await.code, Some(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_is_emptied_twice_with_the_same_first_write_is_reported_both_times() {
    let mut scene = Scene::new().await;
    scene.put("real").await;
    save(&scene);
    Standalone::start(&scene, WITHOUT_LOG, &[]).await.stop().await;
    for _ in 0..2 {
        empty(&mut scene).await;
        // The first time, this also gives it the revision of the newest backup.
        scene.put("first start").await;
        let running = Standalone::start(&scene, WITHOUT_LOG, &[]).await;
        let message = running.reports("UnrelatedEtcd").await;
        running.stop().await;
        assert_eq!(earlier_value(&scene.archive, &message).await, "real", "{message}");
        fetch_latest(&scene.archive).await.fails(1);

        restore_saved(&mut scene, &["--bump-revision=1000", "--mark-compacted"]).await;
        let running = Standalone::start(&scene, WITHOUT_LOG, &[]).await;
        has_no_doubt(&scene.archive).await;
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_that_founds_a_cluster_of_its_own_is_reported() {
    for keeps_data in [false, true] {
        let version = Version::V3_5;
        let cluster = Cluster::start(version, 3).await;
        let client = cluster.client(0).await;
        let mut scene = Scene { version, cluster, client, archive: Archive::in_a_folder() };
        scene.put("real").await;
        Standalone::start(&scene, WITHOUT_LOG, &[]).await.stop().await;

        let first = &mut scene.cluster.members[0];
        first.kill();
        let (place, data) = (first.place.clone(), first.data_dir());
        if !keeps_data {
            std::fs::remove_dir_all(&data).unwrap();
        }
        let alone = format!("--initial-cluster={}={}", place.name, place.peer_url);
        // The others must not reach it, or it would tell them that they were removed.
        let place = Place { peer_listener: Place::new("elsewhere").peer_listener, ..place };
        *first = Process::start(
            version,
            &place,
            data.parent().unwrap(),
            &[&alone, "--force-new-cluster"],
        );
        let other = scene.cluster.client(1).await;
        until("the others take a write", async || other.put(b"/fig", b"later").await.ok()).await;

        let running = Standalone::start(&scene, WITHOUT_LOG, &[]).await;
        let message = running.reports("UnrelatedEtcd").await;
        assert!(message.contains("still running"), "{message}");
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_key_that_was_deleted_before_a_forced_new_cluster_is_not_reported_as_lost() {
    let version = Version::V3_5;
    let cluster = Cluster::start(version, 3).await;
    let client = cluster.client(0).await;
    let mut scene = Scene { version, cluster, client, archive: Archive::in_a_folder() };
    for key in ["/a", "/b", "/c"] {
        scene.client.put(key.as_bytes(), b"real").await.unwrap();
    }
    // Most keys expire, which must not make it look unrelated either.
    let lease = scene.cluster.grant_lease(900);
    for number in 0..9_u8 {
        scene.client.put_leased(&[b'/', number], b"session", lease).await.unwrap();
    }
    scene.archive.take(&scene.cluster, &[]).await;
    scene.cluster.etcdctl(&format!("lease revoke {lease:x}"));
    scene.client.delete(b"/c").await.unwrap();
    let last = scene.put("later").await;
    scene.client.compact(last.cast_signed(), testbed::TIMEOUT).await.unwrap();
    // Makes the member store the compaction as committed.
    scene.put("last").await;

    scene.cluster.members.iter_mut().for_each(Process::kill);
    let first = &mut scene.cluster.members[0];
    let (place, data) = (first.place.clone(), first.data_dir());
    let alone = format!("--initial-cluster={}={}", place.name, place.peer_url);
    let flags = [alone.as_str(), "--force-new-cluster"];
    *first = Process::start(version, &place, data.parent().unwrap(), &flags);
    scene.cluster.members.truncate(1);
    scene.client = scene.cluster.client(0).await;
    until("etcd serves", async || scene.client.put(b"/fig", b"alone").await.ok()).await;

    let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    assert!(once.code == Some(0) && once.stderr.is_empty(), "{once:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_new_cluster_with_only_most_of_the_earlier_keys_gets_a_warning() {
    let mut scene = Scene::new().await;
    for key in ["/a", "/b", "/c"] {
        scene.client.put(key.as_bytes(), b"real").await.unwrap();
    }
    scene.archive.take(&scene.cluster, &[]).await;
    scene.cluster.members[0].kill();
    scene.cluster = Cluster::start(scene.version, 1).await;
    scene.client = scene.cluster.client(0).await;
    for key in ["/a", "/b"] {
        scene.client.put(key.as_bytes(), b"real").await.unwrap();
    }

    let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    assert!(once.stderr.contains("seems to have lost writes"), "{once:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn put_back_uses_the_history_of_production_and_not_that_of_a_rehearsal() {
    let scene = Scene::new().await;
    scene.put("real").await;
    save(&scene);
    let production = scene.follow(&[]).await;

    let (place, folder) = (Place::new("spare"), tempfile::tempdir().unwrap());
    let mut spare = Process::start(scene.version, &place, folder.path(), &[]);
    spare.kill();
    drop(std::fs::remove_dir_all(spare.data_dir()));
    let (saved, data, peer) =
        (scene.archive.scratch("saved.db"), spare.data_dir(), &place.peer_url);
    let line = format!(
        "snapshot restore {} --data-dir={} --name=spare --initial-cluster=spare={peer} \
         --initial-advertise-peer-urls={peer}",
        saved.display(),
        data.display()
    );
    output(scene.version.program("etcdutl"), &line.split(' ').collect::<Vec<_>>());
    spare.restart();
    let client = connect(&place.client_url, TIMEOUTS).await;
    until("the spare serves", async || client.get(b"/fig").await.ok()).await;
    let follow = ["follow", "--cluster=kv", "--max-loss=200ms", "--endpoints", &place.client_url];
    let rehearsal = scene.launch(&follow, "rehearsal.log");
    rehearsal.says("still running").await;

    scene.client.put(b"/order", b"paid").await.unwrap();
    // The time must lie after the next mark, and before the last.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    #[allow(clippy::disallowed_methods, reason = "the log has real times")]
    let at = format!("--at={}", jiff::Timestamp::now());
    scene.put("mistake").await;
    production.stop().await;
    rehearsal.stop().await;

    let warned = fetch(&scene.archive, &[&at, "--strict=false"]).await;
    assert!(warned.stdout.contains("\"SeveralHistories\""), "{warned:?}");
    let url = &scene.cluster.members[0].place.client_url;
    scene.archive.json(&["put-back", &at, "--prefix=/", "--endpoints", url, "--yes"]).await;
    let values = scene.client.get_prefix(b"/").await.unwrap().into_iter().map(|it| it.value);
    assert_eq!(values.collect::<Vec<_>>(), [b"real", b"paid"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_is_emptied_together_with_the_first_store_is_compared_with_the_copy() {
    let mut scene = Scene::new().await;
    let copy = Archive::in_a_folder();
    let flags = ["--copy-to", copy.url()];
    scene.put("real").await;
    let running = Standalone::start(&scene, WITH_LOG, &flags).await;
    scene.is_logged("real").await;
    running.stop().await;

    empty(&mut scene).await;
    scene.archive = Archive::in_a_folder();
    let running = Standalone::start(&scene, WITHOUT_LOG, &flags).await;
    let message = reports_data_in(&running, &copy).await;
    running.stop().await;
    let refused = fetch_latest(&scene.archive).await;
    assert!(refused.fails(1).contains("in the copy"), "{refused:?}");
    assert_eq!(earlier_value(&copy, &message).await, "real");
    fetch_latest(&copy).await.fails(1);

    // The earlier log has higher revisions, but is not later.
    scene.put("afresh").await;
    let accepting = [flags.to_vec(), words(&message, "--accept-uid", 2)].concat();
    let running = Standalone::start(&scene, WITHOUT_LOG, &accepting).await;
    has_no_doubt(&copy).await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_emptied_etcd_that_has_passed_the_log_is_compared_with_it() {
    for (is_store_lost, is_compacted) in [(true, false), (true, true), (false, true)] {
        let mut scene = Scene::new().await;
        let copy = Archive::in_a_folder();
        let flags = ["--copy-to", copy.url()];
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        // Only the log has data.
        scene.client.put(b"/orders", b"real").await.unwrap();
        scene.is_logged("real").await;
        running.stop().await;

        empty(&mut scene).await;
        let mut last = 0;
        for _ in 0..30 {
            last = scene.put("stray").await;
        }
        if is_compacted {
            scene.client.compact(last.cast_signed(), testbed::TIMEOUT).await.unwrap();
        }
        if is_store_lost {
            scene.archive = Archive::in_a_folder();
        }
        let running = Standalone::start(&scene, WITH_LOG, &flags).await;
        let store = if is_store_lost { &copy } else { &scene.archive };
        let message = reports_data_in(&running, store).await;
        running.stop().await;
        let flags = [vec!["get", "/fig", "--allow-inexact"], words(&message, "--uid", 6)].concat();
        assert_eq!(store.run(&flags).await.stdout, "real");
        fetch_latest(&copy).await.fails(1);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_copy_that_was_unreachable_at_the_first_backup_is_compared_when_it_answers() {
    for is_emptied in [true, false] {
        let mut scene = Scene::new().await;
        let copy = Archive::in_a_folder();
        let flags = ["--copy-to", copy.url()];
        scene.put("real").await;
        Standalone::start(&scene, WITHOUT_LOG, &flags).await.stop().await;

        if is_emptied {
            scene.cluster.etcdctl(&format!("snapshot save {}", copy.scratch("saved.db").display()));
            empty(&mut scene).await;
        }
        scene.archive = Archive::in_a_folder();
        let (folder, away) = (folder_of(&copy), scene.archive.scratch("away"));
        std::fs::rename(folder, &away).unwrap();
        let running = Standalone::spawn(&scene, WITHOUT_LOG, &flags).await;
        running.wait("etcd is backed up", |status| status.sidecar.recent_backup.is_some()).await;
        assert!(is_unchecked(&scene.archive).await);
        assert!(fetch_latest(&scene.archive).await.fails(1).contains("it was not checked"));
        running.reports("CopyBehind").await;
        std::fs::rename(&away, folder).unwrap();
        running
            .wait("the copy answers", |status| {
                status.problems.iter().all(|it| it.reason != "CopyBehind")
            })
            .await;

        until("they are compared", async || (!is_unchecked(&scene.archive).await).then_some(()))
            .await;
        if is_emptied {
            let message = reports_data_in(&running, &copy).await;
            assert_eq!(earlier_value(&copy, &message).await, "real");
            scene.put("stray").await;
            scene.archive.take(&scene.cluster, &[]).await;
            std::fs::rename(copy.scratch("saved.db"), scene.archive.scratch("saved.db")).unwrap();
            restore_saved(&mut scene, &[OTHER_ID]).await;
        }
        has_no_doubt(&scene.archive).await;
        has_no_doubt(&copy).await;
        running.wait("all is well", |status| status.ready && status.problems.is_empty()).await;
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_whose_listing_has_failed_does_not_end_a_warning() {
    let mut scene = Scene::new().await;
    back_up_and_replace_data(&mut scene).await;
    scene.archive.take(&scene.cluster, &[]).await;
    scene.put("stray").await;
    let id = scene.archive.take(&scene.cluster, &[]).await.id;
    let name = format!("manifest-{:016x}", id.revision());
    let file = scene.archive.files().into_iter().find(|it| it.to_str().unwrap().contains(&name));
    let file = std::path::Path::new(folder_of(&scene.archive)).join(file.unwrap());
    let mut manifest: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    manifest["lineage"] = serde_json::json!({"began": id, "provisional": true});
    std::fs::write(file, manifest.to_string()).unwrap();

    for is_provisional in [true, false] {
        scene.archive.json(&["prune", "--cluster=kv", "--keep-last=1"]).await;
        assert_eq!(is_unchecked(&scene.archive).await, is_provisional);
        let refused = fetch_latest(&scene.archive).await;
        let message = refused.fails(1).replace("latest.", "latest");
        assert_eq!(earlier_value(&scene.archive, &message).await, "real", "{message}");
        scene.archive.take(&scene.cluster, &[]).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn an_etcd_that_was_emptied_while_the_key_was_missing_is_reported_when_it_is_back() {
    let mut scene = Scene::new().await;
    let [old, new] = ["old.txt", "new.txt"].map(|name| scene.archive.scratch(name));
    add_key(&old);
    add_key(&new);
    scene.archive.use_keys(Some(&old));
    back_up_and_replace_data(&mut scene).await;
    scene.archive.use_keys(Some(&new));
    scene.archive.take(&scene.cluster, &[]).await;

    std::fs::write(&new, [&old, &new].map(|file| std::fs::read(file).unwrap()).concat()).unwrap();
    let taken = back_up_and_prune(&scene).await;
    assert_eq!(earlier_value(&scene.archive, &taken.stderr).await, "real", "{taken:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_same_revision_of_another_etcd_does_not_make_a_time_exact() {
    let mut scene = Scene::new().await;
    scene.put("stored").await;
    let taken = scene.archive.take(&scene.cluster, &[]).await;
    let first = taken.id;
    scene.put("never stored").await;
    empty(&mut scene).await;
    scene.put("stray").await;
    // `once` refuses a lower raft index, and etcd may write its cluster version late.
    while scene.client.status().await.unwrap().raft_applied_index < taken.raft_applied_index {
        scene.client.delete(b"/missing").await.unwrap();
    }
    assert_eq!(scene.archive.take(&scene.cluster, &[]).await.id.revision(), first.revision());
    let between = format!("--at={}", first.start() + std::time::Duration::from_millis(1));
    let refused = fetch(&scene.archive, &[&between]).await;
    assert!(refused.fails(1).contains("no change log covers"), "{refused:?}");
}
