//! `fetch` writes a file that continues at a higher revision, whatever restores it.

use std::process::Stdio;

use serde_json::Value;
use testbed::{member::Place, programs::Version, until};
use tokio::process::Command;

use crate::{
    followed::{Followed, fetch},
    harness::{Archive, Run, output},
    logged::stop,
    moments::{keys, keys_at},
    restored::Restored,
};

const JUMP: i64 = 1_000_000_000;

testbed::on_each_version!(a_raised_file_restores_with_the_plain_etcdutl_and_cancels_old_watches);

async fn a_raised_file_restores_with_the_plain_etcdutl_and_cancels_old_watches(version: Version) {
    let log = Followed::new(version, Archive::in_a_folder()).await;
    let child = log.begin().await;
    let wanted = log.put("/fig", "green").await;
    let seen = log.put("/fig", "undone").await;
    stop(child).await;
    let backup = log.archive.ids().await.pop().unwrap();
    let moment = format!("--at={wanted}");

    // etcd's own file, and one that was rebuilt with the log.
    for (source, revision) in [(&backup, 2), (&moment, wanted)] {
        let (result, file) = fetch(&log.archive, &[source, "--bump-revision=1000000000"]).await;
        let raised = revision + JUMP;
        assert_eq!([&result["revision"], &result["bumpedRevision"]], [revision, raised]);
        let words = ["snapshot", "status", file.to_str().unwrap(), "-w=json"];
        let status: Value =
            serde_json::from_slice(&output(version.program("etcdutl"), &words)).unwrap();
        assert_eq!(status["revision"], raised);
        assert_eq!(status["hash"], result["hash"]);
        let expected = keys_at(&log.client, revision).await.unwrap();
        let listed = log.archive.run(&["keys", "--file", file.to_str().unwrap()]).await;
        assert_eq!(listed.stdout, "/fig\n", "the row that holds the revision is no key");

        let restored = Restored::start(version, &std::fs::read(&file).unwrap(), &[]).await;
        assert_eq!(keys_at(&restored.client, raised).await.unwrap(), expected);
        assert_eq!(restored.client.put(b"/fig", b"new").await.unwrap(), raised + 1);
        // A client resumes after the last revision that it has seen.
        let words = ["watch", "/fig", &format!("--rev={}", seen + 1)];
        let mut watch = Command::from(version.etcdctl_command(&restored.place.client_url, &words));
        watch.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let run = Run::of(watch.spawn().unwrap()).await;
        assert!(run.stderr.contains("required revision has been compacted"), "{run:?}");

        let imported = ["import", file.to_str().unwrap(), "--cluster=file"];
        let elsewhere = Archive::in_a_folder();
        assert_eq!(elsewhere.json(&imported).await["counts"]["liveKeys"], 1);
        let url = &restored.place.client_url;
        version.etcdctl(url, &["compact", "--physical", &(raised + 1).to_string()]);
        let taken = elsewhere.json(&["once", "--cluster=kv", "--endpoints", url]).await;
        assert_eq!(taken["counts"]["liveKeys"], 1, "{taken}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_second_restore_is_raised_beyond_the_first() {
    let log = Followed::in_a_folder().await;
    let archive = &log.archive;
    let first = archive.take(&log.cluster, &["--uid=first"]).await.id.to_string();
    let (result, file) = fetch(archive, &["latest", "--bump-revision=auto"]).await;
    assert_eq!(result["bumpedRevision"], 2 + JUMP);
    let restored = Restored::start(Version::V3_6, &std::fs::read(&file).unwrap(), &[]).await;
    let highest = restored.client.put(b"/fig", b"later").await.unwrap();
    let url = &restored.place.client_url;
    archive.json(&["once", "--cluster=kv", "--uid=second", "--endpoints", url]).await;
    // Another name has revisions of its own.
    restored.client.put(b"/fig", b"still later").await.unwrap();
    archive.json(&["once", "--cluster=other", "--endpoints", url]).await;

    let words = ["fetch", &first, "--cluster=kv", "--uid=first", "--force", "-o"];
    let fetch_with = async |more: &[&str]| {
        archive.run(&[&words[..], &[file.to_str().unwrap()], more].concat()).await
    };
    for (flags, raised) in [
        (&[][..], highest + JUMP),
        (&["--strict", "--bump-revision", "auto"], highest + JUMP),
        (&["--bump-revision=7"], 9),
    ] {
        let run = fetch_with(flags).await;
        assert!(run.stdout.contains(&format!("continue at revision {raised},")), "{run:?}");
    }
    assert!(
        fetch_with(&["--bump-revision=9223372036854775807"])
            .await
            .fails(2)
            .contains("pass a smaller value")
    );
    assert_eq!(fetch_with(&["--bump-revision=many"]).await.code, Some(2));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_revisions_that_a_restore_has_skipped_are_neither_ambiguous_nor_missing() {
    let mut log = Followed::in_a_folder().await;
    let archive = &log.archive;
    let has_backups = async |count| (archive.ids().await.len() >= count).then_some(());
    let child = log.command().arg("--uid=own").spawn().unwrap();
    until("the log has its backup", async || has_backups(1).await).await;
    // A restore resets the Raft index, which the log notices only if it was higher.
    for _ in 0..20 {
        log.client.delete(b"/missing").await.unwrap();
    }
    log.put("/fig", "green").await;
    log.put("/fig", "undone").await;
    stop(child).await;
    let (_, file) = fetch(archive, &["--at=3", "--bump-revision=auto"]).await;

    let cluster_id = log.client.status().await.unwrap().cluster_id;
    let member = &mut log.cluster.members[0];
    member.kill();
    std::fs::remove_dir_all(member.data_dir()).unwrap();
    let Place { name, peer_url, .. } = &member.place;
    let flags = [
        format!("--name={name}"),
        format!("--initial-cluster={name}={peer_url}"),
        format!("--initial-advertise-peer-urls={peer_url}"),
        format!("--data-dir={}", member.data_dir().display()),
    ];
    let mut words = vec!["snapshot", "restore", file.to_str().unwrap()];
    words.extend(flags.iter().map(String::as_str));
    output(Version::V3_6.program("etcdutl"), &words);
    member.restart();
    let client = log.cluster.client(0).await;
    until("etcd serves again", async || client.get(b"/fig").await.ok()).await;
    assert_eq!(client.status().await.unwrap().cluster_id, cluster_id);
    let child = log.command().arg("--uid=own").spawn().unwrap();
    until("the restored etcd has a backup", async || has_backups(2).await).await;
    stop(child).await;

    for revision in 2..=4 {
        assert_eq!(fetch(archive, &[&format!("--at={revision}")]).await.0["revision"], revision);
    }
    let history = archive.run(&["history", "/fig"]).await;
    assert!(history.code == Some(0) && !history.stderr.contains("missing"), "{history:?}");
}

#[tokio::test]
async fn the_change_log_counts_and_a_raised_file_can_be_raised_again() {
    let archive = Archive::golden();
    let end = fetch(&archive, &["latest"]).await.0["revision"].as_i64().unwrap();
    let oldest = archive.ids().await.pop().unwrap();
    let (result, file) = fetch(&archive, &[&oldest, "--bump-revision=auto"]).await;
    assert_eq!(result["bumpedRevision"], end + JUMP);

    let once = archive.scratch("once.db");
    std::fs::rename(file, &once).unwrap();
    let words = ["--file", once.to_str().unwrap(), "--bump-revision=auto"];
    let (result, twice) = fetch(&archive, &words).await;
    assert_eq!(result["bumpedRevision"], end + 2 * JUMP);
    assert_eq!(keys(&twice), keys(&once));
}

#[tokio::test]
async fn the_revision_stays_only_on_request_and_the_history_has_its_own_flag() {
    let archive = Archive::golden();
    let (oldest, file) = (archive.ids().await.pop().unwrap(), archive.scratch("kv.db"));
    let file = file.to_str().unwrap();
    let words = ["fetch", "latest", "--backup", &oldest, "--force", "-o", file];
    for (more, goes_back, has_history) in [
        (&[][..], false, false),
        (&["--keep-revisions"], true, true),
        (&["--keep-history"], true, true),
        (&["--keep-revisions", "--keep-history=false"], true, false),
    ] {
        let run = archive.run(&[&words, more].concat()).await;
        assert_eq!(run.stdout.contains("etcd will continue at revision"), !goes_back, "{run:?}");
        assert_eq!(run.stderr.contains("takes etcd's revision back"), goes_back, "{run:?}");
        assert!(run.stderr.contains("a new --initial-cluster-token"), "{run:?}");
        let earlier = archive.run(&["keys", "--file", file, "--at=5"]).await;
        assert_eq!(earlier.code == Some(0), has_history, "{more:?}: {earlier:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_record_of_a_restore_reaches_a_copy_that_already_has_the_backup() {
    let log = Followed::in_a_folder().await;
    let (first, far) = (&log.archive, Archive::in_a_folder());
    first.take(&log.cluster, &[]).await;
    first.json(&["copy", "--to", far.url()]).await;
    assert!(!far.has_record("raised-"));
    let name = "raised-000000003b9aca02-0000000000000009.json";
    std::fs::write(first.file("data.db.gz").with_file_name(name), "{}").unwrap();

    first.json(&["copy", "--to", far.url()]).await;

    assert!(far.has_record(name));
}
