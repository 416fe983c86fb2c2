//! With a change log, the database can be fetched at any revision and any second that the log covers.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use testbed::{
    cluster::Cluster, eventually, member::send_signal, programs::Version, until, within,
};
use tokio::process::Child;

use crate::{
    followed::{Followed, fetch},
    harness::{Archive, output},
    moments::{keys, keys_at},
    restored::Restored,
};

const LIMIT: Duration = Duration::from_secs(30);

testbed::on_default_version!(
    any_revision_comes_back_from_backup_and_log,
    a_time_is_what_was_written_by_then,
);

/// Starts `follow`, and waits for the backup that the log begins with.
async fn follow(archive: &Archive, cluster: &Cluster) -> Child {
    let url = &cluster.members[0].place.client_url;
    let mut follow = archive.command(&["follow", "--cluster", "kv", "--endpoints", url]);
    let child = follow.env("TMPDIR", archive.scratch(".")).spawn().unwrap();
    until("the log has begun", async || (!archive.ids().await.is_empty()).then_some(())).await;
    child
}

/// Sends SIGTERM, so that `follow` stores the changes that it has received, and waits for the exit.
pub async fn stop(child: Child) {
    send_signal(child.id().unwrap(), "TERM");
    assert!(within("follow exits", child.wait_with_output()).await.unwrap().status.success());
}

/// A random generator that uses `PROPTEST_RNG_SEED`, as the property tests do.
fn random() -> fastrand::Rng {
    let seed = std::env::var("PROPTEST_RNG_SEED").ok().and_then(|seed| seed.parse().ok());
    let seed = seed.unwrap_or_else(|| fastrand::u64(..));
    println!("PROPTEST_RNG_SEED={seed}");
    fastrand::Rng::with_seed(seed)
}

/// Puts and deletes single keys and ranges. Some keys have leases, and some of the leases end.
async fn work(cluster: &Cluster, rounds: u32) -> i64 {
    let client = cluster.client(0).await;
    let mut random = random();
    for round in 0..rounds {
        for number in 0..40 {
            let key = format!("/fig/{:02}", random.u8(..60));
            client.put(key.as_bytes(), format!("{round}.{number}").as_bytes()).await.unwrap();
        }
        client.delete(b"/fig/11").await.unwrap();
        cluster.etcdctl(&format!("del --prefix /fig/{}", round % 6));
        let lease = cluster.grant_lease(900);
        cluster.etcdctl(&format!("put /leaf/{round} green --lease {lease:x}"));
        if round % 2 == 0 {
            cluster.etcdctl(&format!("lease revoke {lease:x}"));
        }
    }
    client.put(b"/fig/00", b"last").await.unwrap()
}

async fn any_revision_comes_back_from_backup_and_log(version: Version) {
    any_revision(version, Archive::in_a_folder()).await;
}

async fn a_time_is_what_was_written_by_then(version: Version) {
    any_time(version, Archive::in_a_folder()).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn any_revision_and_any_time_come_back_from_a_bucket() {
    let server = testbed::s3::Server::start().await;
    any_revision(Version::V3_7, Archive::on(&server, "plums").await).await;
    any_time(Version::V3_5, Archive::on(&server, "figs").await).await;
}

async fn any_revision(version: Version, archive: Archive) {
    let mut cluster = Cluster::start(version, 1).await;
    let begun = work(&cluster, 2).await;
    let child = follow(&archive, &cluster).await;
    let last = work(&cluster, 8).await;
    eventually("the log has the last write", async || {
        let file = archive.scratch("last.db");
        let words = ["fetch", "--force", "-o", file.to_str().unwrap(), "--at"];
        let run = archive.run(&[&words[..], &[&last.to_string()]].concat()).await;
        (run.code == Some(0)).then_some(())
    })
    .await;
    stop(child).await;
    let client = cluster.client(0).await;
    let mut random = random();
    let chosen = [(); 3].map(|()| random.i64(begun..last));
    for revision in [begun, begun + 1, last - 3, last - 2, last].into_iter().chain(chosen) {
        let (fetched, file) = fetch(&archive, &["--at", &revision.to_string()]).await;
        assert_eq!(
            (&fetched["revision"], &fetched["unknownLeases"]),
            (&revision.into(), &0.into())
        );
        assert_eq!(keys(&file), keys_at(&client, revision).await.unwrap(), "{revision}");
    }
    let sentence = archive.run(&["fetch", "--at", &(last + 1).to_string(), "-o", "x"]).await;
    assert!(sentence.fails(1).contains(&format!("the nearest is {last}. ")), "{sentence:?}");

    let words = ["--at", &chosen[0].to_string(), "--keep-revisions"];
    let (_, file) = fetch(&archive, &words).await;
    let restored = Restored::start(version, &std::fs::read(file).unwrap(), &[]).await;
    assert_eq!(
        restored.client.hash_of_keys(chosen[0], LIMIT).await.unwrap(),
        client.hash_of_keys(chosen[0], LIMIT).await.unwrap()
    );
    drop(restored);

    let words = ["--at", &last.to_string(), "--keep-revisions"];
    let (_, file) = fetch(&archive, &words).await;
    let restored = Restored::start(version, &std::fs::read(file).unwrap(), &[]).await;
    for revision in [last - 60, last - 200] {
        assert_eq!(
            keys_at(&restored.client, revision).await.unwrap(),
            keys_at(&client, revision).await.unwrap()
        );
    }
    assert_eq!(
        restored.client.hash_of_keys(last, LIMIT).await.unwrap(),
        client.hash_of_keys(last, LIMIT).await.unwrap()
    );

    // Compares etcd's own hash of all rows that remain after a compaction. Without a restart etcd would return the hash
    // from before the compaction.
    let (_, file) = fetch(&archive, &["--at", &last.to_string()]).await;
    client.compact(last, LIMIT).await.unwrap();
    cluster.members[0].restart();
    let client = cluster.client(0).await;
    until("etcd serves again", async || client.get(b"x").await.ok()).await;
    let restored = Restored::start(version, &std::fs::read(file).unwrap(), &[]).await;
    assert_eq!(
        restored.client.hash_of_keys(last, LIMIT).await.unwrap(),
        client.hash_of_keys(last, LIMIT).await.unwrap()
    );
    archive.take(&cluster, &[]).await;
    let verified = archive.json(&["verify", "--all", "--change-log"]).await;
    assert_eq!([0, 1].map(|index| &verified[index]["changeLog"]["found"]), ["good", "none"]);
}

#[expect(clippy::disallowed_methods, reason = "the time is what is tested")]
async fn any_time(version: Version, archive: Archive) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    client.put(b"/fig", b"before").await.unwrap();
    let child = follow(&archive, &cluster).await;
    let (start, mut writes) = (Timestamp::now(), Vec::new());
    while start.duration_until(Timestamp::now()) < SignedDuration::from_secs(6) {
        let begun = Timestamp::now();
        let revision = client.put(b"/fig", begun.to_string().as_bytes()).await.unwrap();
        writes.push((begun, Timestamp::now(), revision));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    stop(child).await;
    for tenth in [23, 30, 41, 47] {
        let time = start + SignedDuration::from_millis(tenth * 100);
        let (fetched, _) = fetch(&archive, &["--at", &time.to_string()]).await;
        let revision = fetched["revision"].as_i64().unwrap();
        let second = SignedDuration::from_secs(1);
        let missing = writes.iter().filter(|(_, done, it)| *done < time - second && *it > revision);
        assert_eq!(missing.count(), 0, "acknowledged a second before {time}");
        let later = writes.iter().filter(|(begun, _, it)| *begun > time && *it <= revision);
        assert_eq!(later.count(), 0, "begun after {time}");
    }
    let after = start + SignedDuration::from_mins(9);
    let words = ["fetch", "--at", &after.to_string(), "-o", "x"];
    let refused = archive.run(&words).await;
    assert!(refused.fails(1).contains("is in the future"), "{refused:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_backup_that_a_change_log_begins_with_is_listed_and_not_pruned() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    client.put(b"/fig", b"before").await.unwrap();
    let old = archive.take(&cluster, &[]).await.id.to_string();
    client.put(b"/fig", b"without a log").await.unwrap();
    let child = follow(&archive, &cluster).await;
    let is_begun = async || (archive.ids().await.len() == 2).then_some(());
    until("the log has its own backup", is_begun).await;
    let first = archive.ids().await[0].clone();
    let between = client.put(b"/fig", b"between").await.unwrap();
    let mut last = (0, String::new());
    for value in 0..3_u8 {
        last.0 = client.put(b"/fig", &[value]).await.unwrap();
        last.1 = archive.take(&cluster, &[]).await.id.to_string();
    }
    stop(child).await;

    let listed = archive.run(&["list"]).await.stdout;
    let heading = listed.lines().next().unwrap();
    assert!(heading.starts_with("CHANGE LOG") && heading.ends_with("REVISIONS"), "{listed}");
    assert!(listed.lines().nth(1).unwrap().ends_with(&format!(" to {}", last.0)), "{listed}");
    assert_eq!(archive.ids().await.len(), 5);

    let pruned = archive.run(&["prune", "--keep-last", "1"]).await;
    let why = |id: &str| {
        let row = pruned.stdout.lines().find(|row| row.starts_with(id));
        row.unwrap().rsplit("  ").next().unwrap().to_owned()
    };
    assert_eq!(why(&first), "the change log begins with it", "{pruned:?}");
    assert_eq!(why(&old), "no rule keeps it", "{pruned:?}");
    assert_eq!(archive.ids().await, [last.1, first]);
    let (fetched, file) = fetch(&archive, &["--at", &between.to_string()]).await;
    assert_eq!(fetched["revision"], between);
    assert_eq!(keys(&file)[&b"/fig"[..]].0, b"between");
}

/// Both runs begin right after their backup, so no row shows which run belongs to which backup.
#[tokio::test]
#[ignore = "needs etcd"]
async fn of_two_histories_a_backup_goes_on_with_the_run_in_its_manifest() {
    let mut log = Followed::in_a_folder().await;
    let mut backups = Vec::new();
    for value in ["one", "other"] {
        let child = log.begin().await;
        let id = log.archive.ids().await.remove(0);
        let place = log.archive.json(&["show", &id]).await["manifest"]["log"].take();
        assert_eq!(place["revision"], 2);
        backups.push((id, value));
        log.client.put(b"/fig", value.as_bytes()).await.unwrap();
        eventually("the run has it", async || (log.pieces(3).len() == backups.len()).then_some(()))
            .await;
        stop(child).await;
        if backups.len() == 1 {
            log.wipe().await;
            log.client.put(b"/fig", b"before").await.unwrap();
        }
    }
    for (id, value) in backups {
        let (_, file) = fetch(&log.archive, &[&id, "--at=3"]).await;
        assert_eq!(keys(&file)[&b"/fig"[..]].0, value.as_bytes());
    }
    let place = log.archive.take(&log.cluster, &[]).await.log.unwrap();
    let piece = output("gunzip", &["-c", log.pieces(3)[1].to_str().unwrap()]);
    assert_eq!(place.revision, 3);
    assert!(piece.windows(32).any(|bytes| bytes == place.chain.as_bytes()));
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the time is what is tested")]
#[ignore = "needs etcd"]
async fn the_changes_around_a_moment_are_shown_without_values() {
    let log = Followed::in_a_folder().await;
    log.archive.take(&log.cluster, &[]).await;
    assert!(
        log.archive
            .run(&["show", "--at=2"])
            .await
            .fails(1)
            .contains("`diff` to search the backups")
    );
    let _child = log.begin().await;
    for number in 10..22 {
        log.client.put(format!("/plum/{number}").as_bytes(), b"secret").await.unwrap();
    }
    let url = &log.cluster.members[0].place.client_url;
    Version::V3_6.etcdctl(url, &["del", "--prefix", "/plum"]);
    assert_eq!(log.put("/fig", "secret").await, 16);

    let shown = log.archive.run(&["show", "--at=15", "--around=2"]).await.stdout;
    let without_time = |row: &str| {
        let mut cells: Vec<_> = row.split_whitespace().collect();
        cells.remove(1).parse::<Timestamp>().unwrap();
        cells.join(" ")
    };
    let rows: Vec<_> = shown.lines().skip(1).map(without_time).collect();
    assert_eq!(rows[..2], ["14 created /plum/21", "15 deleted /plum/10"], "{shown}");
    assert_eq!(rows[11..], ["15 and 2 more", "16 changed /fig"], "{shown}");
    let shown = eventually("the present means the last revision", async || {
        let shown = log.archive.json(&["show", "--at", &Timestamp::now().to_string()]).await;
        (shown["revision"] == 16).then_some(shown)
    })
    .await;
    assert_eq!(shown["around"][0]["revision"], 7);
    assert!(!shown.to_string().contains("secret"));
}

/// The log lacks the second key of a revision. Neither a hash nor a key's version reveals this gap.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_change_that_the_log_lacks_is_found_by_the_next_backup() {
    let mut log = Followed::in_a_folder().await;
    let child = log.begin().await;
    log.put("/fig", "leaf").await;
    stop(child).await;
    let words = ["verify", "latest", "--change-log"];
    let alone = log.archive.run(&words).await;
    assert!(alone.stdout.contains("no change log leads to it"), "{alone:?}");
    log.wipe().await;
    log.client.put(b"/fig", b"before").await.unwrap();
    let mut both = log.client.transaction();
    both.put(b"/fig", b"leaf", 2);
    both.put(b"/plum", b"lost", 0);
    both.commit().await.unwrap();
    // The piece arrives after the backup, which would otherwise compare it with etcd and begin another history.
    let (piece, under_way) = (log.pieces(3).remove(0), log.archive.scratch("piece"));
    std::fs::rename(&piece, &under_way).unwrap();
    log.archive.take(&log.cluster, &[]).await;
    std::fs::rename(&under_way, &piece).unwrap();

    let run = log.archive.run(&words).await;

    assert!(run.fails(1).starts_with("the change log failed verification"), "{run:?}");
    assert!(
        run.stdout.contains("differs from the result of the change log, first at revision 3"),
        "{run:?}"
    );
    let child = log.archive.command(&words).env("TMPDIR", log.archive.scratch("none")).spawn();
    let run = crate::harness::Run::of(child.unwrap()).await;
    assert!(run.fails(1).starts_with("the change log was not checked"), "{run:?}");
}
