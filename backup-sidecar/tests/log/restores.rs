//! etcd is restored while `follow` runs.

use archive::formats::log::{RunId, RunInfo};
use archive::formats::manifest::EtcdId;
use jiff::SignedDuration;
use testbed::{TIMEOUT, until};

use crate::{
    harness::{Run, output},
    scene::{Follow, Scene},
};

pub const OTHER_ID: &str = "--initial-cluster-token=other";

pub fn save(scene: &Scene) {
    scene
        .cluster
        .etcdctl(&format!("snapshot save {}", scene.archive.scratch("saved.db").display()));
}

/// Restores the saved snapshot in place, and writes `puts` revisions before `follow` sees the new etcd.
async fn restore(scene: &mut Scene, follow: &Follow, flags: &[&str], puts: usize) {
    follow.signal("STOP");
    restore_saved(scene, flags).await;
    for _ in 0..puts {
        scene.put("restored").await;
    }
    follow.signal("CONT");
}

/// Restores the saved snapshot in place.
pub async fn restore_saved(scene: &mut Scene, flags: &[&str]) {
    let member = &mut scene.cluster.members[0];
    member.kill();
    let replaced = member.data_dir().with_extension("replaced");
    drop(std::fs::remove_dir_all(&replaced));
    std::fs::rename(member.data_dir(), replaced).unwrap();
    let (name, peer) = (&member.place.name, &member.place.peer_url);
    let line = format!(
        "snapshot restore {} --data-dir={} --name={name} --initial-cluster={name}={peer} \
         --initial-advertise-peer-urls={peer}",
        scene.archive.scratch("saved.db").display(),
        member.data_dir().display(),
    );
    let words: Vec<_> = line.split(' ').chain(flags.iter().copied()).collect();
    output(scene.version.program("etcdutl"), &words);
    start(scene).await;
}

pub async fn start(scene: &mut Scene) {
    scene.cluster.members[0].restart();
    scene.client = scene.cluster.client(0).await;
    until("etcd serves", async || scene.client.get(b"/fig").await.ok()).await;
}

/// A snapshot at revision 1, a backup at revision 3, and a log up to revision 6.
async fn followed(flags: &[&str]) -> (Scene, Follow) {
    let scene = Scene::new().await;
    save(&scene);
    for _ in 0..2 {
        scene.put("undone").await;
    }
    let follow = scene.follow(flags).await;
    for _ in 0..2 {
        scene.put("undone").await;
    }
    scene.is_protected("last undone").await;
    (scene, follow)
}

pub async fn other_histories(scene: &Scene) -> Vec<bool> {
    let runs = scene.runs().await;
    runs.iter().map(|run| run.info.as_ref().unwrap().is_other_history).collect()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_log_moves_to_the_archive_of_a_new_cluster_id_and_back() {
    let (mut scene, follow) = followed(&[]).await;
    restore(&mut scene, &follow, &[OTHER_ID], 0).await;
    let backups = scene.has_backups(2).await;
    scene.is_protected("after").await;
    let id = scene.client.status().await.unwrap().cluster_id;
    assert_eq!(backups[0].archive.uid(), format!("etcd-{:016x}", id.0));
    assert_eq!(other_histories(&scene).await, [false]);

    let data = scene.cluster.members[0].data_dir();
    scene.cluster.members[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(data.with_extension("replaced"), data).unwrap();
    start(&mut scene).await;
    assert_eq!(scene.has_backups(3).await[0].archive, backups[1].archive);
    scene.is_protected("reverted").await;
    follow.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_is_behind_its_backups_gets_a_new_archive_that_all_writers_use() {
    let (mut scene, follow) = followed(&[]).await;
    restore(&mut scene, &follow, &[], 0).await;
    let backups = scene.has_backups(2).await;
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(backups[0].archive.uid(), format!("{}-2", backups[1].archive.uid()));

    let taken = scene.archive.take(&scene.cluster, &[]).await;
    assert_eq!(taken.cluster.uid, backups[0].archive.uid());
    let follow = scene.spawn(&[]);
    scene.is_protected("later").await;
    follow.stop().await;
    assert_eq!(scene.backups().await.len(), 3, "the log continues without a backup");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn revisions_that_are_written_twice_start_another_history() {
    // The new etcd is behind the end of the log, or ahead of it.
    for puts in [3, 12] {
        let (mut scene, follow) = followed(&[]).await;
        restore(&mut scene, &follow, &[], puts).await;
        let backups = scene.has_backups(2).await;
        scene.is_protected("after").await;
        follow.stop().await;
        assert_eq!(backups[0].archive, backups[1].archive);
        assert_eq!(other_histories(&scene).await, [false, true]);
        let refused = scene.archive.run(&["get", "/fig", "--at=4"]).await;
        assert!(refused.fails(1).contains("revision 4 was written twice"), "{refused:?}");
        for (backup, value) in backups.iter().zip(["restored", "undone"]) {
            let named = ["get", "/fig", "--at=4", "--backup", &backup.id.to_string()];
            assert_eq!(scene.archive.run(&named).await.stdout, value);
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_etcd_with_the_same_last_write_starts_another_history() {
    let (mut scene, follow) = followed(&[]).await;
    follow.signal("STOP");
    restore_saved(&mut scene, &[]).await;
    for value in ["undone", "undone", "other", "other", "last undone"] {
        scene.put(value).await;
    }
    follow.signal("CONT");
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(other_histories(&scene).await, [false, true]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compaction_among_the_compared_changes_does_not_restart_the_log() {
    let (mut scene, follow) = followed(&[]).await;
    scene.client.compact(5, TIMEOUT).await.unwrap();
    scene.cluster.members[0].kill();
    start(&mut scene).await;
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(other_histories(&scene).await, [false]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_does_not_hide_that_etcd_has_lost_what_only_the_log_has() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    // The last piece has only a write that the new etcd repeats.
    scene.client.put(b"/orders", b"real").await.unwrap();
    scene.is_logged("starting").await;
    scene.is_protected("ready").await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    scene.client.put(b"/other", b"new").await.unwrap();
    for value in ["starting", "ready", "more"] {
        scene.put(value).await;
    }
    let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    assert!(once.stderr.contains("does not have the data of the earlier etcd"), "{once:?}");
    assert_eq!(other_histories(&scene).await, [false, true]);
    let file = scene.archive.scratch("latest.db");
    let fetch = scene.archive.run(&["fetch", "latest", "-o", file.to_str().unwrap()]).await;
    assert!(fetch.fails(1).contains("may not be the data that you mean"), "{fetch:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_of_the_etcd_that_wrote_the_log_continues_its_history() {
    let (scene, follow) = followed(&[]).await;
    follow.stop().await;
    scene.put("later").await;
    let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
    assert_eq!((once.code, once.stderr.contains("cannot check")), (Some(0), false), "{once:?}");
    assert_eq!(other_histories(&scene).await, [false]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_compares_the_last_change_of_an_idle_etcd_that_has_compacted_it() {
    for (last_value, expected) in [("last undone", &[false][..]), ("other", &[false, true])] {
        let (mut scene, follow) = followed(&[]).await;
        follow.stop().await;
        restore_saved(&mut scene, &[]).await;
        for value in ["undone", "undone", "undone", "undone", last_value] {
            scene.put(value).await;
        }
        scene.client.compact(6, TIMEOUT).await.unwrap();
        let once = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
        assert!(!once.stderr.contains("cannot check"), "{once:?}");
        assert_eq!(other_histories(&scene).await, expected, "{once:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_warns_once_if_etcd_has_compacted_what_only_the_log_has() {
    let (mut scene, follow) = followed(&[]).await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    let mut last = 0;
    for _ in 0..8 {
        last = scene.put("undone").await;
    }
    scene.client.compact(last.cast_signed(), TIMEOUT).await.unwrap();
    let once = async |flags: &[&str]| {
        let once = Run::of(scene.archive.once(&scene.cluster, flags).spawn().unwrap()).await;
        assert_eq!(once.code, Some(0), "{once:?}");
        once.stderr
    };
    let first = once(&[]).await;
    assert!(first.contains("because etcd has compacted them"), "{first}");
    let advice = first.split_once("can be read with ").unwrap().1.split_whitespace().take(4);
    let get: Vec<_> = ["get", "/fig"].into_iter().chain(advice).collect();
    assert_eq!(scene.archive.run(&get).await.stdout, "last undone");

    let member = scene.cluster.members[0].place.client_url.clone();
    for flags in [&[][..], &["--member", &member]] {
        let later = once(flags).await;
        assert!(!later.contains("cannot check"), "{later}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn with_a_fixed_uid_the_log_continues_unless_etcd_is_behind_its_backups() {
    let (mut scene, follow) = followed(&["--uid=u1"]).await;
    restore(&mut scene, &follow, &[OTHER_ID], 8).await;
    scene.has_backups(2).await;
    scene.is_protected("after").await;
    assert_eq!(other_histories(&scene).await, [false, false], "the cluster IDs differ");

    restore(&mut scene, &follow, &[OTHER_ID], 0).await;
    let message = follow.fails().await;
    assert!(message.contains("pass another --uid"), "{message}");
    assert_eq!(scene.runs().await.len(), 2, "nothing of the restored etcd is in the archive");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_disk_that_is_reverted_to_the_end_of_the_log_does_not_continue_a_later_backup() {
    let mut scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_protected("kept").await;
    follow.stop().await;
    scene.cluster.members[0].kill();
    let (data, saved) = (scene.cluster.members[0].data_dir(), scene.archive.scratch("disk"));
    output("cp", &["-a", data.to_str().unwrap(), saved.to_str().unwrap()]);
    start(&mut scene).await;
    scene.client.put(b"/abandoned", b"yes").await.unwrap();
    scene.archive.take(&scene.cluster, &[]).await;

    scene.cluster.members[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    output("mv", &[saved.to_str().unwrap(), data.to_str().unwrap()]);
    start(&mut scene).await;
    let follow = scene.spawn(&[]);
    follow.says("restored or replaced").await;
    scene.put("first").await;
    scene.is_protected("second").await;
    follow.stop().await;
    let keys = scene.archive.run(&["keys", "--at=latest"]).await;
    assert!(keys.stdout.contains("/fig") && !keys.stdout.contains("/abandoned"), "{keys:?}");
}

/// A log of revisions 2 to 6, and then a backup of a restored etcd at revision 3, while no log is running.
async fn backed_up_inside_the_earlier_log() -> Scene {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&["--uid=u1"]).await;
    for _ in 0..4 {
        scene.put("undone").await;
    }
    scene.is_protected("last undone").await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    for _ in 0..2 {
        scene.put("restored").await;
    }
    scene.archive.take(&scene.cluster, &["--uid=u1"]).await;
    scene
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_alone_is_not_continued_by_the_log_of_the_earlier_etcd() {
    let scene = backed_up_inside_the_earlier_log().await;
    let get = async |flags: &[&str]| scene.archive.run(&[&["get", "/fig"], flags].concat()).await;
    assert_eq!(get(&["--at=latest", "--strict=false"]).await.stdout, "restored");
    assert_eq!(get(&["--at=6", "--strict=false"]).await.stdout, "last undone");
    assert!(
        get(&["--at=3", "--strict=false"]).await.fails(1).contains("revision 3 was written twice")
    );

    scene.put("second").await;
    scene.archive.take(&scene.cluster, &["--uid=u1"]).await;
    assert_eq!(get(&["--at=latest", "--strict=false"]).await.stdout, "second");
    assert_eq!(other_histories(&scene).await, [false, true]);

    let follow = scene.follow(&["--uid=u1"]).await;
    scene.is_protected("logged").await;
    follow.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_returns_after_another_history_is_protected_again() {
    let mut scene = backed_up_inside_the_earlier_log().await;
    let data = scene.cluster.members[0].data_dir();
    scene.cluster.members[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(data.with_extension("replaced"), data).unwrap();
    start(&mut scene).await;
    let follow = scene.follow(&["--uid=u1"]).await;
    scene.is_protected("returned").await;
    follow.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_refused_backup_leaves_the_log_as_it_is_and_is_refused_again() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&[]).await;
    scene.put("undone").await;
    scene.is_protected("last undone").await;
    follow.stop().await;
    restore_saved(&mut scene, &[]).await;
    scene.put("restored").await;
    for _ in 0..2 {
        let run = Run::of(scene.archive.once(&scene.cluster, &[]).spawn().unwrap()).await;
        assert!(run.fails(1).contains("--uid"), "{run:?}");
    }
    assert_eq!(other_histories(&scene).await, [false]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_running_log_restarts_after_a_backup_of_another_etcd_has_ended_its_history() {
    let scene = Scene::new().await;
    let follow = scene.follow(&[]).await;
    scene.is_logged("before").await;
    let (own, archive) = (scene.runs().await.remove(0), scene.backups().await.remove(0).archive);
    // The other machine's clock is ahead.
    let id = RunId::new(own.id.start() + SignedDuration::from_hours(1), 0);
    let mut boundary = RunInfo::new(id, &archive, own.info.unwrap().cluster.etcd_cluster_id);
    boundary.is_other_history = true;
    boundary.write(&scene.store().await, &archive, None).await.unwrap();

    scene.has_backups(2).await;
    scene.is_protected("after").await;
    follow.stop().await;
    assert_eq!(other_histories(&scene).await, [false, true, true]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_run_of_another_cluster_id_does_not_hide_that_etcd_is_behind_the_log() {
    let mut scene = Scene::new().await;
    save(&scene);
    let follow = scene.follow(&["--uid=u1"]).await;
    scene.put("undone").await;
    scene.is_protected("last undone").await;
    follow.stop().await;
    let (own, archive) = (scene.runs().await.remove(0), scene.backups().await.remove(0).archive);
    let id = RunId::new(own.id.start() + SignedDuration::from_secs(1), 0);
    RunInfo::new(id, &archive, EtcdId(1))
        .write(&scene.store().await, &archive, None)
        .await
        .unwrap();

    restore_saved(&mut scene, &[]).await;
    scene.put("restored").await;
    scene.archive.take(&scene.cluster, &["--uid=u1"]).await;
    assert_eq!(other_histories(&scene).await, [false, false, true]);
    assert_eq!(scene.archive.run(&["get", "/fig", "--strict=false"]).await.stdout, "restored");
}
