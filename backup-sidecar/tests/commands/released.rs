//! The programs of the previous release and of this release use the same archive.

use serde_json::Value;
use testbed::{
    programs::{Version, released},
    s3::Server,
    until,
};

use crate::{
    followed::Followed,
    harness::{Archive, Run},
    logged::stop,
    moments::{keys, keys_at},
};

const V: Version = Version::V3_6;
const SIDECAR: &str = "etcd-backup-sidecar";

/// Runs a program of the previous release, which must succeed.
async fn old(archive: &Archive, program: &str, words: &[&str]) -> String {
    let run = Run::of(archive.command_of(&released(program), words).spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{words:?}: {run:?}");
    run.stdout
}

/// Writes a log with four backups, of which the second is kept permanently. Returns the last revision, and the IDs of
/// all backups except the third.
async fn write(log: &Followed) -> (i64, Vec<String>) {
    let child = log.begin().await;
    for value in ["a", "b", "c"] {
        log.put("/fig", value).await;
        log.archive.take(&log.cluster, &[]).await;
    }
    let last = log.put("/plum", "last").await;
    stop(child).await;
    let mut ids = log.archive.ids().await;
    log.archive.json(&["prune", "--max-backups=0", "--keep", &ids[2]]).await;
    ids.remove(1);
    (last, ids)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn they_list_prune_and_restore_an_archive_without_harm_to_its_log() {
    let server = Server::start().await;
    for archive in [Archive::in_a_folder(), Archive::on(&server, "plums").await] {
        let log = Followed::new(V, archive).await;
        let ((last, staying), archive) = (write(&log).await, &log.archive);
        let listed = old(archive, SIDECAR, &["list", "--json"]).await;
        assert_eq!(serde_json::from_str::<Vec<Value>>(&listed).unwrap().len(), 4);
        old(archive, SIDECAR, &["verify", "--all"]).await;
        old(archive, SIDECAR, &["prune", "--keep-last=1"]).await;
        assert_eq!(archive.ids().await, staying);

        let data = archive.scratch("data");
        let paths = [("data-dir", &data), ("etcdutl", &V.program("etcdutl"))];
        let [dir, etcdutl] = paths.map(|(flag, path)| format!("--{flag}={}", path.display()));
        let words =
            ["run", "--from", archive.url(), "--cluster=kv", "--keep-revisions", &dir, &etcdutl];
        old(archive, "etcd-restore-init", &words).await;
        assert_eq!(
            keys(&data.join("member/snap/db")),
            keys_at(&log.client, last - 1).await.unwrap()
        );
        for revision in 2..=last {
            log.check(revision).await;
        }
    }
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn they_refuse_an_encrypted_archive_and_prune_nothing_that_its_log_needs() {
    let (log, ..) = Followed::encrypted(V).await;
    let ((last, staying), archive) = (write(&log).await, &log.archive);
    let file = archive.scratch("old.db");
    let mut fetch = archive
        .command_of(&released(SIDECAR), &["fetch", &staying[0], "-o", file.to_str().unwrap()]);
    let run = Run::of(fetch.spawn().unwrap()).await;
    assert!(run.code == Some(1) && run.stderr.contains("format 2"), "{run:?}");
    old(archive, SIDECAR, &["prune", "--keep-last=1"]).await;
    let left = archive.ids().await;
    assert!(staying.iter().all(|id| left.contains(id)), "{left:?} lack one of {staying:?}");
    for revision in 2..=last {
        log.check(revision).await;
    }
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn while_the_log_is_written_its_backups_stay_for_more_than_a_day() {
    let log = Followed::in_a_folder().await;
    let (_, staying) = write(&log).await;
    let notes = || {
        let files = log.archive.files().into_iter();
        files.filter(|file| file.to_str().unwrap().contains("/wanted-9997")).collect::<Vec<_>>()
    };
    // Notes of another day have other names.
    for note in notes() {
        std::fs::rename(&note, note.with_file_name("wanted-99970101T000000Z.json")).unwrap();
    }
    log.archive.age(48);
    let stale = notes();
    let _child = log.command().arg("--keep=72h").spawn().unwrap();
    until("the notes are replaced", async || stale.iter().all(|it| !it.exists()).then_some(()))
        .await;
    old(&log.archive, SIDECAR, &["prune", "--keep-last=1"]).await;
    assert_eq!(log.archive.ids().await, staying);
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn every_revision_of_their_archives_can_be_had() {
    let server = Server::start().await;
    for archive in [Archive::in_a_folder(), Archive::on(&server, "plums").await] {
        let log = Followed::new(V, archive).await;
        let url = &log.cluster.members[0].place.client_url;
        for value in [b"a", b"b"] {
            log.client.delete(b"/fig").await.unwrap();
            log.client.put(b"/fig", value).await.unwrap();
            old(&log.archive, SIDECAR, &["once", "--cluster=kv", "--endpoints", url]).await;
        }
        assert_eq!(log.archive.json(&["verify", "--all"]).await.as_array().unwrap().len(), 2);
        for revision in 2..=6 {
            log.check(revision).await;
        }
    }
}
