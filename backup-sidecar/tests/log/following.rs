//! `follow` beside one member.

use std::time::{Duration, Instant};

use archive::formats::log::{Row, Run, path};
use snapshot::{Database, Record};
use testbed::{
    cluster::Cluster, eventually, member::send_signal, programs::Version, until, within,
};
use tokio::process::Child;

use crate::{
    harness::Archive,
    reading::{self, Log},
    writer::Writer,
};

testbed::on_each_version!(
    the_log_holds_etcd_s_own_rows,
    a_new_process_goes_on_without_a_gap_and_without_a_backup,
);
testbed::on_default_version!(
    what_was_acknowledged_two_seconds_before_a_kill_is_in_the_log,
    after_a_restore_the_log_restarts,
);

/// Starts `follow`, and waits until something is in the log.
pub async fn follow(archive: &Archive, cluster: &Cluster) -> Child {
    follow_with(archive, cluster, &[]).await
}

pub async fn follow_with(archive: &Archive, cluster: &Cluster, more: &[&str]) -> Child {
    let before = reading::runs(archive.url()).await.len();
    let child = spawn(archive, cluster, more);
    until("a run is begun", async || {
        (reading::runs(archive.url()).await.len() > before).then_some(())
    })
    .await;
    child
}

pub fn spawn(archive: &Archive, cluster: &Cluster, more: &[&str]) -> Child {
    let urls: Vec<_> =
        cluster.members.iter().map(|member| member.place.client_url.as_str()).collect();
    let urls = urls.join(",");
    let words = ["follow", "--cluster", "kv", "--endpoints", &urls];
    let mut command = archive.command(&[&words, more].concat());
    command.env("TMPDIR", archive.scratch(".")).stderr(std::process::Stdio::inherit());
    command.spawn().unwrap()
}

/// Sends SIGTERM, so that `follow` stores the changes that it has received, and waits for the exit.
pub async fn stop(mut child: Child) {
    send_signal(child.id().unwrap(), "TERM");
    assert_eq!(within("follow exits", child.wait()).await.unwrap().code(), Some(0));
}

/// Waits until the log has this revision.
pub async fn reaches(archive: &Archive, revision: u64) -> Log {
    eventually("the log has the revision", async || {
        reading::try_to_read(archive.url()).await.filter(|log| log.last() >= revision)
    })
    .await
}

/// Encodes a record as a row of etcd's database.
fn row(record: &Record) -> Row {
    let mut value = Vec::new();
    text(&mut value, 0x0a, &record.key);
    if !record.is_deletion {
        number(&mut value, 0x10, record.create_revision);
        number(&mut value, 0x18, record.mod_revision);
        number(&mut value, 0x20, record.version);
        text(&mut value, 0x2a, &record.value);
        number(&mut value, 0x30, record.lease.cast_unsigned());
    }
    Row { deletes: record.is_deletion, value: value.into() }
}

fn text(row: &mut Vec<u8>, tag: u8, text: &[u8]) {
    number(row, tag, u64::try_from(text.len()).unwrap());
    row.extend_from_slice(text);
}

fn number(row: &mut Vec<u8>, tag: u8, mut number: u64) {
    if number == 0 {
        return;
    }
    row.push(tag);
    while number >= 0x80 {
        row.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    row.push(number.to_le_bytes()[0]);
}

async fn the_log_holds_etcd_s_own_rows(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let archive = Archive::in_a_folder();
    let client = cluster.client(0).await;
    client.put(b"/plum", b"before").await.unwrap();
    let child = follow(&archive, &cluster).await;
    let lease = cluster.grant_lease(600);
    cluster.etcdctl(&format!("put /plum value --lease {lease:x}"));
    let writer = Writer::start(vec![client.clone()]);
    writer.wait(300).await;
    client.delete(b"/plum").await.unwrap();
    let last = writer.stop().iter().map(|(revision, _)| *revision).max().unwrap();
    reaches(&archive, last).await;
    stop(child).await;

    let log = reading::read(archive.url()).await;
    let taken = archive.take(&cluster, &[]).await;
    let file = archive.scratch("kv.db");
    let fetched = ["fetch", &taken.id.to_string(), "-o", file.to_str().unwrap()];
    assert_eq!(archive.run(&fetched).await.code, Some(0));
    let (file, size) = (std::fs::File::open(&file).unwrap(), file.metadata().unwrap().len());
    let first = *log.revisions.first_key_value().unwrap().0;
    let mut compared = 0;
    let visit = |record: Record| {
        if let Some(rows) = log.revisions.get(&record.mod_revision) {
            let place = usize::try_from(record.sub_revision).unwrap();
            assert_eq!(rows[place], row(&record), "{record:?}");
            compared += 1;
        } else {
            let is_outside = record.mod_revision < first || record.mod_revision > log.last();
            assert!(is_outside, "{record:?} is missing");
        }
    };
    Database::open(file, size).unwrap().records(visit).unwrap();
    assert!(compared > 300 && log.last() >= last, "{compared}, {}", log.last());
    assert_eq!(log.leases.get(&lease), Some(&600));
    assert!(log.marks.iter().all(|mark| mark.asked <= mark.answered));
}

async fn what_was_acknowledged_two_seconds_before_a_kill_is_in_the_log(version: Version) {
    kill_all(version, Archive::in_a_folder()).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn what_was_acknowledged_two_seconds_before_a_kill_is_in_the_bucket() {
    let server = testbed::s3::Server::start().await;
    kill_all(Version::V3_6, Archive::on(&server, "plums").await).await;
}

async fn kill_all(version: Version, archive: Archive) {
    let mut cluster = Cluster::start(version, 1).await;
    let mut child = spawn(&archive, &cluster, &[]);
    until("the log has its backup", async || archive.ids().await.pop()).await;
    let writer = Writer::start(vec![cluster.client(0).await]);
    let moment = Instant::now() + Duration::from_millis(2500 + fastrand::u64(..2000));
    until("a random moment comes", async || (Instant::now() > moment).then_some(())).await;
    child.kill().await.unwrap();
    let killed = Instant::now();
    cluster.members[0].kill();
    let acknowledged = writer.stop();

    let changes = archive.json(&["diff", "--from=1"]).await;

    let last = changes.as_array().unwrap().last().expect("changes")["revision"].as_u64().unwrap();
    let missing = acknowledged.iter().filter(|(revision, _)| *revision > last);
    let oldest = missing.map(|(_, time)| killed.saturating_duration_since(*time)).max();
    assert!(last > 0 && oldest.is_none_or(|age| age < Duration::from_secs(2)), "{oldest:?}");
}

async fn a_new_process_goes_on_without_a_gap_and_without_a_backup(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let archive = Archive::in_a_folder();
    let mut child = follow(&archive, &cluster).await;
    let writer = Writer::start(vec![cluster.client(0).await]);
    for _ in 0..3 {
        writer.wait(200).await;
        reaches(&archive, 2).await;
        child.kill().await.unwrap();
        writer.wait(50).await;
        child = follow(&archive, &cluster).await;
    }
    writer.wait(50).await;
    let last = writer.last();
    let log = reaches(&archive, last).await;
    drop(writer.stop());
    // The log has no gap after its first piece. Otherwise the reader would have failed.
    assert_eq!(log.runs.len(), 4);
    let goes_on = |run: &Run| run.info.as_ref().unwrap().continues.is_some();
    assert_eq!(log.runs.iter().map(goes_on).collect::<Vec<_>>(), [false, true, true, true]);
    assert_eq!(archive.ids().await.len(), 1);
    stop(child).await;
}

/// Two processes write at once when a pod is replaced, or by mistake.
#[tokio::test]
#[ignore = "needs etcd"]
async fn two_that_write_at_once_have_a_whole_log_each() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut first = follow(&archive, &cluster).await;
    let writer = Writer::start(vec![cluster.client(0).await]);
    writer.wait(100).await;
    reaches(&archive, writer.last()).await;
    let second = follow(&archive, &cluster).await;
    writer.wait(100).await;
    let both = writer.last();
    eventually("both have the revision", async || {
        let runs = reading::runs(archive.url()).await;
        let last = |run: &Run| run.pieces.iter().map(|piece| piece.name.last).max();
        runs.iter().all(|run| last(run) >= Some(both)).then_some(())
    })
    .await;
    first.kill().await.unwrap();
    writer.wait(50).await;
    reaches(&archive, writer.last()).await;
    drop(writer.stop());
    stop(second).await;
    let runs = reading::runs(archive.url()).await;
    let begin = runs[0].pieces[0].name.first - 1;
    assert!(path(&runs[..1], begin, both).is_ok() && path(&runs, begin, both).is_ok());
    assert_eq!(runs[1].info.as_ref().unwrap().continues.as_ref().unwrap().run, runs[0].id);
    let (store, path) = reading::open(archive.url()).await.unwrap();
    assert_eq!(archive::writing::places::conflict(&*store, &path, &runs).await, Ok(None));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_prune_leaves_the_log_alone() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let child = follow(&archive, &cluster).await;
    let writer = Writer::start(vec![cluster.client(0).await]);
    writer.wait(50).await;
    reaches(&archive, writer.last()).await;
    drop(writer.stop());
    stop(child).await;
    let left =
        std::fs::read_dir(archive.scratch(".")).unwrap().map(|file| file.unwrap().file_name());
    assert_eq!(left.collect::<Vec<_>>(), ["v1"]);
    archive.take(&cluster, &[]).await;
    let before = reading::read(archive.url()).await.revisions;
    let pruned = archive.run(&["prune", "--keep-last", "1"]).await;
    // `prune` also keeps the first backup, because the log begins with that backup.
    assert_eq!((pruned.code, archive.ids().await.len()), (Some(0), 2), "{pruned:?}");
    assert_eq!(reading::read(archive.url()).await.revisions, before);
}

/// The new cluster has the same URLs and token, so the same ID.
async fn after_a_restore_the_log_restarts(version: Version) {
    let mut cluster = Cluster::start(version, 1).await;
    let archive = Archive::in_a_folder();
    let child = follow_with(&archive, &cluster, &["--uid", "u1"]).await;
    let client = cluster.client(0).await;
    for value in ["a", "b", "c"] {
        client.put(b"/fig", value.as_bytes()).await.unwrap();
    }
    reaches(&archive, 4).await;
    stop(child).await;
    cluster.members[0].kill();
    std::fs::remove_dir_all(cluster.members[0].data_dir()).unwrap();
    cluster.members[0].restart();
    let client = cluster.client(0).await;
    until("the new etcd takes writes", async || client.put(b"/fig", b"x").await.ok()).await;
    // The new cluster gets more revisions than the old one had, with other values.
    for value in ["y", "z", "other"] {
        client.put(b"/fig", value.as_bytes()).await.unwrap();
    }

    let child = follow_with(&archive, &cluster, &["--uid", "u1"]).await;

    let runs = reading::runs(archive.url()).await;
    assert_eq!(runs[1].info.as_ref().unwrap().continues, None);
    drop(child);
}
