//! Encrypted backups and change logs, with keys from the real `age-keygen`.

use std::{
    io::Read,
    path::{Path, PathBuf},
};

use testbed::{
    programs::{Version, age},
    s3::Server,
};

use crate::{
    followed::Followed,
    harness::{Archive, Run, add_key, flip, output},
    logged::stop,
    moments::{keys, keys_at},
};

const V: Version = Version::V3_6;
const SECRET: &str = "the-combination-of-the-safe";

testbed::on_default_version!(the_real_age_opens_everything_with_the_escrow_key_alone);

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn gunzip(bytes: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    drop(flate2::read::MultiGzDecoder::new(bytes).read_to_end(&mut plain));
    plain
}

fn has_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|some| some == SECRET.as_bytes())
}

fn named(archive: &Archive, part: &str) -> Vec<PathBuf> {
    archive.files().into_iter().filter(|file| text(file).contains(part)).collect()
}

async fn the_real_age_opens_everything_with_the_escrow_key_alone(version: Version) {
    let (log, key_file, _) = Followed::encrypted(version).await;
    let (archive, offline) = (&log.archive, log.archive.scratch("offline.txt"));
    let child = log.begin().await;
    let revision = log.put("/safe", SECRET).await;
    stop(child).await;
    let manifest = archive.take(&log.cluster, &["--escrow", &add_key(&offline)]).await;
    assert_eq!(manifest.format, 2);
    for file in archive.files_with_unfinished() {
        let bytes = std::fs::read(&file).unwrap();
        assert!(!has_secret(&bytes) && !has_secret(&gunzip(&bytes)), "{}", text(&file));
    }

    let open = |keys: &Path, file: &Path| output(age("age"), &["-d", "-i", text(keys), text(file)]);
    std::fs::write(&key_file, open(&offline, &archive.file("key.age"))).unwrap();

    let database = gunzip(&open(&key_file, &named(archive, "data.db.gz.age").pop().unwrap()));
    std::fs::write(archive.scratch("kv.db"), database).unwrap();
    assert_eq!(keys(&archive.scratch("kv.db")), keys_at(&log.client, revision).await.unwrap());
    assert!(has_secret(&gunzip(&open(&key_file, &log.pieces(revision)[0]))));
    log.check(revision).await;
    archive.json(&["verify", "--all"]).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn all_commands_read_an_encrypted_bucket() {
    let server = Server::start().await;
    let mut log = Followed::new(V, Archive::on(&server, "plums").await).await;
    let key_file = log.archive.scratch("key.txt");
    add_key(&key_file);
    log.archive.use_keys(Some(&key_file));
    let child = log.begin().await;
    let revision = log.put("/safe", SECRET).await;
    log.put("/safe", "forgotten").await;
    stop(child).await;
    let (at, url) = (revision.to_string(), &log.cluster.members[0].place.client_url);
    for (words, expected) in [
        (&["get", "/safe", "--at", &at][..], SECRET),
        (&["keys"], "/safe"),
        (&["history", "/safe"], &at),
        (&["put-back", "/safe", "--at", &at, "--endpoints", url], "/safe"),
        (&["show", "latest"], "with key "),
        (&["list"], ", key "),
    ] {
        let run = log.archive.run(words).await;
        assert!(run.code == Some(0) && run.stdout.contains(expected), "{words:?}: {run:?}");
    }
    log.check(revision).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_rotation_loses_nothing_and_a_missing_key_is_no_damage() {
    let (log, key_file, _) = Followed::encrypted(V).await;
    let (mut revisions, mut files) = (Vec::new(), Vec::new());
    for round in ["a", "b", "c"] {
        let child = log.begin_or_continue().await;
        revisions.push(log.put("/fig", round).await);
        log.archive.take(&log.cluster, &[]).await;
        revisions.push(log.put("/plum", round).await);
        stop(child).await;
        files.push(std::fs::read_to_string(&key_file).unwrap());
        add_key(&key_file);
    }
    for revision in &revisions {
        log.check(*revision).await;
    }

    let (all, before) = (std::fs::read(&key_file).unwrap(), log.archive.ids().await);
    std::fs::write(&key_file, &files[1]).unwrap();
    for words in [&["latest"][..], &["--at=latest"], &["--at", &revisions[5].to_string()]] {
        let refusal = log.refusal(words).await;
        assert!(refusal.contains("it needs the key "), "{words:?}: {refusal}");
    }
    assert_eq!(log.archive.run(&["verify", "--all"]).await.code, Some(1));
    assert_eq!(named(&log.archive, "/damaged-"), [] as [PathBuf; 0]);

    std::fs::write(&key_file, all).unwrap();
    assert_eq!(log.archive.ids().await, before);
    log.check(revisions[5]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_puts_a_new_key_into_escrow_and_a_loss_of_escrow_is_reported() {
    let (log, key_file, _) = Followed::encrypted(V).await;
    let (archive, escrow) = (&log.archive, add_key(&log.archive.scratch("escrow.txt")));
    for backups in [1, 2] {
        let child = log.command().args(["--escrow", &escrow]).spawn().unwrap();
        let has_backup = async || (archive.ids().await.len() >= backups).then_some(());
        testbed::until("a backup has the newest key", has_backup).await;
        stop(child).await;
        add_key(&key_file);
    }
    std::fs::write(&named(archive, "/key.age")[0], "ransom").unwrap();
    let run = archive.run(&["verify", "--all"]).await;
    assert!(run.code == Some(1) && run.stdout.contains("not with an escrow key"), "{run:?}");

    let other = archive.scratch("other.txt");
    add_key(&other);
    for (file, words) in [(&key_file, "pass --escrow"), (&other, "cannot decrypt the newest")] {
        let mut once = archive.once(&log.cluster, &["--key-file", file.to_str().unwrap()]);
        let run = crate::harness::Run::of(once.spawn().unwrap()).await;
        assert!(run.stderr.contains(words), "{run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unencrypted_backup_is_neither_written_by_accident_nor_restored_with_a_key() {
    let (mut log, key_file, _) = Followed::encrypted(V).await;
    log.archive.take(&log.cluster, &[]).await;
    log.archive.use_keys(None);
    assert!(log.refusal(&["latest"]).await.contains("it needs the key "));
    for mut command in [log.archive.once(&log.cluster, &[]), log.command()] {
        let run = Run::of(command.spawn().unwrap()).await;
        assert!(run.fails(1).contains("pass --key-file, or --no-encryption"), "{run:?}");
    }
    log.client.put(b"/fig", b"planted").await.unwrap();
    assert_eq!(log.archive.take(&log.cluster, &["--no-encryption"]).await.format, 1);

    log.archive.use_keys(Some(&key_file));
    let refusal = log.refusal(&["latest"]).await;
    assert!(refusal.contains("it is not encrypted"), "{refusal}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn nothing_forged_is_restored() {
    let (log, key_file, public) = Followed::encrypted(V).await;
    let child = log.begin().await;
    let (good, revision) = (log.put("/fig", "good").await, log.put("/fig", "last").await);
    stop(child).await;
    let (at, archive) = (revision.to_string(), &log.archive);
    let is_refused = async |what: &str| {
        let file = archive.scratch("forged.db");
        let run = archive.run(&["fetch", "-o", text(&file), "--at", &at]).await;
        assert!(run.code == Some(1) && !file.exists(), "{what}: {run:?}");
    };
    let (data, piece) = (archive.file("data.db.gz.age"), log.pieces(revision).remove(0));

    // The same content, encrypted by somebody who has only the public key.
    for file in [&data, &piece] {
        let (genuine, plain) = (std::fs::read(file).unwrap(), archive.scratch("plain"));
        output(age("age"), &["-d", "-i", text(&key_file), "-o", text(&plain), text(file)]);
        std::fs::write(file, output(age("age"), &["-r", &public, text(&plain)])).unwrap();
        is_refused(text(file)).await;
        if file == &piece {
            log.check(good).await;
            std::fs::remove_file(file).unwrap();
            std::fs::rename(&plain, file.with_extension("")).unwrap();
            is_refused("an unencrypted piece").await;
            std::fs::remove_file(file.with_extension("")).unwrap();
        }
        std::fs::write(file, genuine).unwrap();
    }
    for file in [archive.file("manifest-"), data, piece] {
        let size = std::fs::read(&file).unwrap().len();
        for at in (0..size).step_by(size / 12) {
            flip(&file, at);
            is_refused(&format!("byte {at} of {file:?}")).await;
            flip(&file, at);
        }
    }
    for mark in named(archive, "/damaged-") {
        std::fs::remove_file(mark).unwrap();
    }
    log.check(revision).await;

    // Under the name of another cluster that has the same key.
    let cluster = archive.scratch("v1/_/kv");
    std::fs::rename(&cluster, cluster.with_file_name("other")).unwrap();
    let manifest = archive.file("manifest-");
    let moved = std::fs::read_to_string(&manifest).unwrap().replace("\"kv\"", "\"other\"");
    std::fs::write(manifest, moved).unwrap();
    assert!(archive.run(&["list"]).await.stdout.contains("damaged"));
    is_refused("another cluster's backup").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_bad_key_file_gets_one_sentence_and_one_from_windows_works() {
    let (log, key_file, public) = Followed::encrypted(V).await;
    let key = std::fs::read_to_string(&key_file).unwrap();
    for (content, expected) in [("", "contains no key"), (&public, "has a public key in line 1")] {
        std::fs::write(&key_file, content).unwrap();
        let run = Run::of(log.archive.once(&log.cluster, &[]).spawn().unwrap()).await;
        assert!(run.fails(2).contains(expected), "{run:?}");
    }
    assert_eq!(log.archive.files_with_unfinished().len(), 0);
    std::fs::write(&key_file, key.replace('\n', "\r\n")).unwrap();
    log.archive.take(&log.cluster, &[]).await;
    std::fs::write(&key_file, key).unwrap();
    log.check(2).await;
}
