//! etcd is restored behind the back of `serve --standalone`.

use std::path::{Path, PathBuf};

use testbed::until;

use super::newcomers::has_no_doubt;
use super::process::{Standalone, WITH_LOG, WITHOUT_LOG};
use crate::{
    harness::{Archive, add_key, output},
    restores::{OTHER_ID, restore_saved, save, start},
    scene::Scene,
};

/// Without this key, a rollback of `/fig` would lose every value, and count as an unrelated etcd.
async fn with_a_lasting_key() -> Scene {
    let scene = Scene::new().await;
    scene.client.put(b"/lasting", b"unchanged").await.unwrap();
    scene
}

/// A snapshot at revision 3, and an etcd at revision 6.
async fn with_undone_writes() -> Scene {
    let scene = with_a_lasting_key().await;
    scene.put("saved").await;
    save(&scene);
    for _ in 0..3 {
        scene.put("undone").await;
    }
    scene
}

/// Restores revision 3 and writes revision 4, while the process sees nothing.
async fn restore(scene: &mut Scene, running: &Standalone, flags: &[&str]) {
    running.process.signal("STOP");
    restore_saved(scene, flags).await;
    scene.put("restored").await;
    running.process.signal("CONT");
}

/// Reads even doubtful data, since some of these histories end in a report that nobody has answered.
async fn has_latest(store: &Archive, value: &str, more: &[&str]) {
    let words = [&["get", "/fig", "--at=latest", "--strict=false"], more].concat();
    until(&format!("the latest value is {value}"), async || {
        (store.run(&words).await.stdout == value).then_some(())
    })
    .await;
}

/// The files of one archive whose paths contain `part`, without what a stopped process may leave behind.
pub fn files(store: &Archive, uid: &str, part: &str) -> Vec<PathBuf> {
    let is_meant = |file: &PathBuf| {
        let path = file.to_str().unwrap();
        let is_leftover = path.contains(".unfinished-") || path.contains("/removing-");
        path.contains(&format!("/{uid}/")) && path.contains(part) && !is_leftover
    };
    store.files().into_iter().filter(is_meant).collect()
}

async fn latest_is_the_new_history_in_both_stores(policy: &str, flags: &[&str]) {
    let mut scene = with_undone_writes().await;
    let copy = Archive::in_a_folder();
    let running = Standalone::start(&scene, policy, &["--copy-to", copy.url()]).await;
    let old = running.uid().await;
    let mut undone = "undone";
    if policy == WITH_LOG {
        undone = "only logged";
        scene.is_logged(undone).await;
    }

    restore(&mut scene, &running, flags).await;
    let status = running
        .wait("the new archive has a backup", |status| {
            status.uid.as_ref() != Some(&old) && status.sidecar.backups > 0
        })
        .await;
    assert!(status.ready);
    let new = status.uid.unwrap();
    assert_eq!(new == format!("{old}-2"), flags.is_empty(), "{new}");
    for store in [&scene.archive, &copy] {
        has_latest(store, "restored", &[]).await;
        has_latest(store, undone, &["--uid", &old]).await;
    }
    assert_eq!(scene.archive.take(&scene.cluster, &[]).await.cluster.uid, new);
    running.wait("nothing needs attention", |status| status.problems.is_empty()).await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn with_a_log_a_restore_with_the_same_id_starts_a_new_archive() {
    latest_is_the_new_history_in_both_stores(WITH_LOG, &[]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn with_a_log_a_restore_with_another_id_starts_a_new_archive() {
    latest_is_the_new_history_in_both_stores(WITH_LOG, &[OTHER_ID]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn without_a_log_a_restore_with_the_same_id_starts_a_new_archive() {
    latest_is_the_new_history_in_both_stores(WITHOUT_LOG, &[]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn without_a_log_the_latest_follows_another_id_and_its_reversal() {
    latest_follows_a_restore_and_its_reversal(&[OTHER_ID]).await;
}

/// The original returns with a higher revision, as if clients had written.
#[tokio::test]
#[ignore = "needs etcd"]
async fn without_a_log_the_latest_follows_a_reversal_with_the_same_id() {
    latest_follows_a_restore_and_its_reversal(&[]).await;
}

async fn latest_follows_a_restore_and_its_reversal(flags: &[&str]) {
    let mut scene = with_undone_writes().await;
    let running = Standalone::start(&scene, WITHOUT_LOG, &[]).await;
    restore(&mut scene, &running, flags).await;
    has_latest(&scene.archive, "restored", &[]).await;

    let data = scene.cluster.members[0].data_dir();
    scene.cluster.members[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(data.with_extension("replaced"), data).unwrap();
    start(&mut scene).await;
    has_latest(&scene.archive, "undone", &[]).await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_between_the_newest_backup_and_the_end_of_the_log_is_another_history() {
    for policy in [WITH_LOG, WITHOUT_LOG] {
        let mut scene = Scene::new().await;
        save(&scene);
        let running = Standalone::start(&scene, WITH_LOG, &[]).await;
        scene.put("undone").await;
        scene.is_logged("undone").await;
        running.stop().await;

        restore_saved(&mut scene, &[]).await;
        scene.put("restored").await;
        let running = Standalone::start(&scene, policy, &[]).await;
        let latest = scene.archive.run(&["get", "/fig", "--at=latest", "--strict=false"]).await;
        assert_eq!(latest.stdout, "restored", "{policy}: {latest:?}");
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_the_archives_that_it_has_left_expire_and_each_keeps_its_last_backup() {
    // Nothing here reads a backup, which would keep it for a day.
    let mut scene = with_undone_writes().await;
    let copy = Archive::in_a_folder();
    let flags = ["--copy-to", copy.url()];
    let follow = scene.follow(&[]).await;
    scene.is_logged("followed").await;
    let followed = scene.archive.take(&scene.cluster, &[]).await.cluster.uid;
    follow.stop().await;
    let of_follow = files(&scene.archive, &followed, "");

    restore_saved(&mut scene, &[]).await;
    let running = Standalone::start(&scene, WITH_LOG, &flags).await;
    let left = running.uid().await;
    scene.is_logged("undone").await;
    let last = scene.archive.take(&scene.cluster, &[]).await.id;
    scene.is_logged("undone").await;
    running.stop().await;
    let name = format!("manifest-{:016x}", last.revision());

    // The time counts from the move, however long ago the last write was.
    scene.archive.age(48);
    copy.age(48);
    restore_saved(&mut scene, &[]).await;
    let running = Standalone::start(&scene, WITH_LOG, &flags).await;
    until("the copy has all that was left", async || {
        let has = |part: &str| !files(&copy, &left, part).is_empty();
        (has(&name) && has("/log/")).then_some(())
    })
    .await;
    running.stop().await;
    assert!(files(&scene.archive, &left, "manifest-").len() >= 2);
    assert!(!files(&scene.archive, &left, "run.json").is_empty());

    scene.archive.age(25);
    let running = Standalone::start(&scene, WITH_LOG, &flags).await;
    for store in [&scene.archive, &copy] {
        until("only the last backup is left", async || {
            let count = |part| files(store, &left, part).len();
            (count("manifest-") == 1 && count("/log/") == 0).then_some(())
        })
        .await;
        assert_eq!(files(store, &left, &name).len(), 1);
    }
    running.stop().await;
    assert_eq!(files(&scene.archive, &followed, ""), of_follow);
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn an_older_key_file_is_reported_and_nothing_counts_as_damaged() {
    let mut scene = with_undone_writes().await;
    let [older, newer, other] =
        ["older.txt", "newer.txt", "other.txt"].map(|name| scene.archive.scratch(name));
    add_key(&older);
    add_key(&other);
    std::fs::copy(&older, &newer).unwrap();
    add_key(&newer);
    scene.archive.use_keys(Some(&newer));
    Standalone::start(&scene, WITH_LOG, &[]).await.stop().await;

    restore_saved(&mut scene, &[]).await;
    scene.put("restored").await;
    // The key of the archive before the restore is missing, then also that of the current one, then any key.
    for (keys, words) in
        [(Some(&older), "before the restore"), (Some(&other), "key"), (None, "pass --key-file")]
    {
        scene.archive.use_keys(keys.map(PathBuf::as_path));
        let running = Standalone::spawn(&scene, WITH_LOG, &[]).await;
        let message = running.reports("KeyMissing").await;
        assert!(message.contains(words), "{message}");
        assert_eq!(running.get("/readyz").await.status, 503);
        running.stop().await;
        if keys == Some(&older) {
            scene.archive.use_keys(Some(&newer));
            has_latest(&scene.archive, "restored", &[]).await;
        }
    }
    let all = scene.archive.files();
    assert!(all.iter().all(|file| !file.to_str().unwrap().contains("damaged")), "{all:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_the_first_store_is_lost_a_restore_is_still_the_latest_in_the_copy() {
    let mut scene = with_undone_writes().await;
    let copy = Archive::in_a_folder();
    let flags = ["--copy-to", copy.url()];
    Standalone::start(&scene, WITHOUT_LOG, &flags).await.stop().await;

    restore_saved(&mut scene, &[]).await;
    scene.archive = Archive::in_a_folder();
    scene.put("restored").await;
    let running = Standalone::start(&scene, WITHOUT_LOG, &flags).await;
    has_latest(&copy, "restored", &[]).await;
    running.stop().await;
}

/// As when the machine is reverted to a snapshot. Returns the copy too, whose log alone shows the abandoned writes.
async fn reverted_with_the_first_store(is_store_lost: bool) -> (Scene, Archive) {
    let mut scene = with_a_lasting_key().await;
    let (copy, reverted) = (Archive::in_a_folder(), Archive::in_a_folder());
    let flags = ["--copy-to", copy.url()];
    let running = Standalone::start(&scene, WITH_LOG, &flags).await;
    scene.is_logged("kept").await;
    running.stop().await;
    scene.cluster.members[0].kill();
    let (data, saved) = (scene.cluster.members[0].data_dir(), copy.scratch("disk"));
    copy_folder(&data, &saved);
    if !is_store_lost {
        copy_folder(&folder_of(&scene.archive), &folder_of(&reverted));
    }

    start(&mut scene).await;
    let running = Standalone::start(&scene, WITH_LOG, &flags).await;
    for value in ["first", "second", "abandoned"] {
        scene.is_logged(value).await;
    }
    running.stop().await;

    scene.cluster.members[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    copy_folder(&saved, &data);
    scene.archive = reverted;
    start(&mut scene).await;
    scene.put("present").await;
    (scene, copy)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_rollback_together_with_the_first_store_the_copy_has_the_present_history() {
    for is_store_lost in [false, true] {
        let (scene, copy) = reverted_with_the_first_store(is_store_lost).await;
        let running = Standalone::start(&scene, WITH_LOG, &["--copy-to", copy.url()]).await;
        has_latest(&copy, "present", &[]).await;
        has_no_doubt(&copy).await;
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_rollback_is_reported_if_the_copy_could_not_be_read_at_the_start() {
    for is_store_lost in [false, true] {
        let (scene, copy) = reverted_with_the_first_store(is_store_lost).await;
        let (folder, away) = (folder_of(&copy), scene.archive.scratch("copy"));
        std::fs::rename(&folder, &away).unwrap();
        std::fs::write(&folder, "").unwrap();
        let running = Standalone::spawn(&scene, WITH_LOG, &["--copy-to", copy.url()]).await;
        has_latest(&scene.archive, "present", &[]).await;
        std::fs::remove_file(&folder).unwrap();
        std::fs::rename(&away, &folder).unwrap();
        until("the gap is named", async || {
            let status = running.status().await;
            status.pending.iter().any(|it| it.contains("that the first store lacks")).then_some(())
        })
        .await;
        running.stop().await;
    }
}

fn folder_of(store: &Archive) -> PathBuf {
    store.url().trim_start_matches("file://").into()
}

fn copy_folder(from: &Path, to: &Path) {
    output("cp", &["-aT", from.to_str().unwrap(), to.to_str().unwrap()]);
}
