//! `copy`: a second store that is whole, repairs and is repaired, and is not harmed by the first.

use std::{collections::BTreeMap, path::PathBuf};

use serde_json::Value;
use testbed::{
    programs::Version,
    s3::{self, Server},
};
use tokio::process::Command;

use crate::{
    followed::Followed,
    harness::{Archive, Run, add_key, flip, hold::FaultPoints},
    logged::stop,
};

const V: Version = Version::V3_6;

/// An encrypted archive with two backups and a change log, and an empty second store.
struct Pair {
    log: Followed,
    far: Archive,
    last: i64,
}

impl Pair {
    async fn new() -> Self {
        let ((log, key_file, _), mut far) = (Followed::encrypted(V).await, Archive::in_a_folder());
        far.use_keys(Some(&key_file));
        let child = log.begin().await;
        log.put("/fig", "green").await;
        log.archive.take(&log.cluster, &[]).await;
        let last = log.put("/fig", "ripe").await;
        stop(child).await;
        Self { log, far, last }
    }

    fn command(&self, more: &[&str]) -> Command {
        self.log.archive.command(&[&["copy", "--json", "--to", self.far.url()], more].concat())
    }

    /// The numbers of copied backups, of repaired ones and of deleted ones.
    async fn copy(&self, more: &[&str]) -> [u64; 3] {
        let run = Run::of(self.command(more).spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        let done: Value = serde_json::from_str(&run.stdout).unwrap();
        ["backups", "repaired", "deleted"].map(|field| done[field].as_u64().unwrap())
    }

    async fn killed_at(&self, point: &str) {
        let run = Run::of(self.command(&[]).env("ETCD_FAULT_POINT", point).spawn().unwrap()).await;
        assert_eq!(run.code, None, "{point}: {run:?}");
    }

    /// Asserts that the copy alone gives every revision.
    async fn check_copy(mut self) {
        std::mem::swap(&mut self.log.archive, &mut self.far);
        self.log.archive.json(&["verify", "--all"]).await;
        for revision in 2..=self.last {
            self.log.check(revision).await;
        }
    }
}

fn contents(archive: &Archive) -> BTreeMap<PathBuf, Vec<u8>> {
    archive
        .files_with_unfinished()
        .into_iter()
        .map(|file| (file.clone(), std::fs::read(file).unwrap()))
        .collect()
}

fn newest_data(archive: &Archive) -> PathBuf {
    archive.files().into_iter().rfind(|file| file.ends_with("data.db.gz.age")).unwrap()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_kill_at_each_point_all_that_is_listed_is_whole() {
    let pair = Pair::new().await;
    for point in ["mid-copy", "copy-before-read-back", "copy-after-data"] {
        pair.killed_at(point).await;
        assert_eq!(pair.far.ids().await, [""; 0], "{point}");
    }
    // What a killed round has left is not trusted.
    flip(&newest_data(&pair.far), 900);
    pair.killed_at("copy-after-manifest").await;
    assert_eq!(pair.far.ids().await, pair.log.archive.ids().await[..1]);
    pair.killed_at("copy-after-piece").await;
    pair.copy(&[]).await;

    let whole = contents(&pair.far);
    assert_eq!(pair.copy(&[]).await, [0, 0, 0]);
    assert_eq!(contents(&pair.far), whole);
    pair.check_copy().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_copy_that_another_process_overtakes_succeeds_and_deletes_nothing() {
    let pair = Pair::new().await;
    let points = FaultPoints::listen().await;
    let slow = pair.command(&[]).env(fault::VARIABLE, points.address()).spawn().unwrap();
    let held = points.hold_at("mid-copy").await;
    pair.copy(&[]).await;
    held.release();

    let run = Run::of(slow).await;

    assert_eq!(run.code, Some(0), "{run:?}");
    assert_eq!(pair.far.ids().await, pair.log.archive.ids().await);
    pair.check_copy().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn nothing_that_happens_to_the_first_store_harms_the_copy() {
    let pair = Pair::new().await;
    assert_eq!(pair.copy(&[]).await, [2, 0, 0]);
    let (whole, first) = (contents(&pair.far), &pair.log.archive);
    let try_copy = async || {
        Run::of(pair.command(&["--keep-last=2", "--keep-log=1h"]).spawn().unwrap()).await;
        assert_eq!(contents(&pair.far), whole);
    };
    first.files().iter().for_each(|file| std::fs::write(file, "ransom").unwrap());
    try_copy().await;

    // Backups that were written without the key do not push the genuine ones out.
    let mut stranger = first.once(&pair.log.cluster, &["--no-encryption"]);
    for _ in 0..3 {
        let run = Run::of(stranger.env_remove("ETCD_BACKUP_KEY_FILE").spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
    }
    try_copy().await;

    std::fs::remove_dir_all(first.scratch("v1")).unwrap();
    try_copy().await;
    pair.check_copy().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn planted_names_take_no_genuine_objects_place() {
    let mut pair = Pair::new().await;
    let piece = pair.log.pieces(pair.last).remove(0);
    let wide = format!("{:016x}-{:016x}-20990101T000000Z.gz.age", 3, 1_000);
    std::fs::copy(&piece, piece.with_file_name(wide)).unwrap();
    assert_eq!(pair.copy(&[]).await, [2, 0, 0]);
    let whole = contents(&pair.far);
    assert!(whole.keys().any(|file| file.file_name() == piece.file_name()));

    // Without the key, a second manifest in a folder looks like another backup.
    let manifest = pair
        .log
        .archive
        .files()
        .into_iter()
        .rfind(|it| it.to_str().unwrap().contains("/manifest-"))
        .unwrap();
    let mut planted: Value = serde_json::from_slice(&std::fs::read(&manifest).unwrap()).unwrap();
    planted["id"] = format!("{:016x}{}", 99, &planted["id"].as_str().unwrap()[16..]).into();
    (planted["revision"], planted["stored"]["sha256"]) = (99.into(), "0".repeat(64).into());
    std::fs::write(
        manifest.with_file_name(format!("manifest-{:016x}.json", 99)),
        planted.to_string(),
    )
    .unwrap();
    pair.log.archive.use_keys(None);
    let run = Run::of(pair.command(&[]).spawn().unwrap()).await;
    assert!(run.stderr.contains("holds the backup"), "{run:?}");
    let after = contents(&pair.far);
    assert!(whole.iter().all(|(file, bytes)| after.get(file) == Some(bytes)));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_false_merge_that_was_copied_without_the_key_replaces_nothing_later() {
    let mut pair = Pair::new().await;
    let piece = pair.log.pieces(pair.last).remove(0);
    let wide = format!("{:016x}-{:016x}-20990101T000000Z.gz.age", 3, 1_000);
    std::fs::copy(&piece, piece.with_file_name(wide)).unwrap();
    pair.log.archive.use_keys(None);
    pair.copy(&[]).await;
    pair.log.archive.use_keys(Some(&pair.log.archive.scratch("key.txt")));
    pair.copy(&[]).await;
    assert!(pair.far.files().iter().any(|file| file.file_name() == piece.file_name()));
}

#[tokio::test]
async fn a_changed_manifest_in_the_copy_does_not_replace_the_true_one() {
    let (first, far) = (Archive::golden(), Archive::in_a_folder());
    let copy = ["copy", "--to", far.url()];
    assert_eq!(first.run(&copy).await.code, Some(0));
    let file = far.files().into_iter().rfind(|it| it.to_str().unwrap().contains("/manifest-"));
    let (file, before) = (file.unwrap(), contents(&first));
    let mut manifest: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    manifest["raw"]["sha256"] = "0".repeat(64).into();
    std::fs::write(file, manifest.to_string()).unwrap();
    assert_eq!(first.run(&copy).await.code, Some(1));
    assert_eq!(contents(&first), before);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lost_escrowed_key_does_not_mark_the_backup() {
    let pair = Pair::new().await;
    let first = &pair.log.archive;
    first.take(&pair.log.cluster, &["--escrow", &add_key(&first.scratch("escrow.txt"))]).await;
    let escrowed = first.files().into_iter().rfind(|file| file.ends_with("key.age"));
    std::fs::remove_file(escrowed.unwrap()).unwrap();
    let (before, run) = (contents(first), Run::of(pair.command(&[]).spawn().unwrap()).await);
    assert!(run.code == Some(1) && run.stderr.contains("key.age"), "{run:?}");
    assert_eq!(contents(first), before);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn damage_is_repaired_in_both_directions() {
    let pair = Pair::new().await;
    pair.copy(&[]).await;
    for archive in [&pair.far, &pair.log.archive] {
        flip(&newest_data(archive), 900);
        assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(1));
        assert_eq!(pair.copy(&[]).await, [0, 1, 0]);
        archive.json(&["verify", "--all"]).await;
    }
    flip(&newest_data(&pair.far), 900);
    pair.far.run(&["verify", "--all"]).await;
    pair.killed_at("mid-repair").await;
    pair.copy(&[]).await;
    pair.check_copy().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_damaged_backup_is_named_and_not_copied() {
    let pair = Pair::new().await;
    flip(&newest_data(&pair.log.archive), 900);
    let run = Run::of(pair.command(&[]).spawn().unwrap()).await;
    let ids = pair.log.archive.ids().await;
    assert!(
        run.code == Some(1) && run.stderr.contains(&format!("{} was not copied", ids[0])),
        "{run:?}"
    );
    assert_eq!(pair.far.ids().await, ids[1..]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_copy_has_its_own_retention_and_needs_no_key() {
    let (mut log, _, _) = Followed::encrypted(V).await;
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.insert(0, log.archive.take(&log.cluster, &[]).await.id.to_string());
    }
    log.archive.use_keys(None);
    let pair = Pair { log, far: Archive::in_a_folder(), last: 2 };
    assert_eq!(pair.copy(&["--keep-last=2"]).await, [2, 0, 0]);
    pair.log.archive.json(&["prune", "--keep-last=1"]).await;
    assert_eq!(pair.copy(&[]).await, [0, 0, 0]);
    assert_eq!(pair.far.ids().await, ids[..2]);
    assert_eq!(pair.copy(&["--keep-last=1"]).await, [0, 0, 1]);
    assert_eq!(pair.far.ids().await, ids[..1]);
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_bucket_with_its_own_variables_gets_the_copy_and_never_the_first_stores_keys() {
    let (server, mut pair) = tokio::join!(Server::start(), Pair::new());
    pair.far = Archive::on(&server, "far").await;
    pair.far.use_keys(Some(&pair.log.archive.scratch("key.txt")));
    let to = format!("{}&env=FAR_", pair.far.url());
    let mut copy = pair.log.archive.command(&["copy", "--to", &to]);
    let run = Run::of(copy.envs(server.environment()).spawn().unwrap()).await;
    assert!(run.code == Some(1) && run.stderr.contains("FAR_AWS_ACCESS_KEY_ID"), "{run:?}");

    copy.env("AWS_SECRET_ACCESS_KEY", "wrong");
    copy.env("FAR_AWS_ACCESS_KEY_ID", s3::ACCESS_KEY)
        .env("FAR_AWS_SECRET_ACCESS_KEY", s3::SECRET_KEY);
    let run = Run::of(copy.spawn().unwrap()).await;
    assert!(run.stdout.starts_with("copied and read back 2 backups"), "{run:?}");
    pair.check_copy().await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn the_same_store_named_twice_is_refused() {
    let archive = Archive::golden();
    let (before, folder) = (contents(&archive), archive.scratch("v1/.."));
    for to in [archive.url(), folder.to_str().unwrap()] {
        let run = archive.run(&["copy", "--to", to, "--keep-last=1"]).await;
        assert!(run.fails(2).starts_with("--from and --to name the same store"), "{run:?}");
    }
    assert_eq!(contents(&archive), before);

    // Here only the store can tell.
    let (server, log) = tokio::join!(Server::start(), Followed::new(V, Archive::in_a_folder()));
    let (archive, bucket) = (&log.archive, Archive::on(&server, "far").await);
    for _ in 0..2 {
        archive.take(&log.cluster, &[]).await;
    }
    let copy = async |words: &[&str]| {
        let mut command = archive.command(&[&["copy", "--to", bucket.url()], words].concat());
        command.envs(server.environment()).env("AWS_ENDPOINT_URL", server.endpoint());
        Run::of(command.spawn().unwrap()).await
    };
    assert_eq!(copy(&[]).await.code, Some(0));
    let run = copy(&["--from", "s3://far/backups", "--keep-last=1"]).await;
    assert!(run.fails(1).contains("both stores are the same one"), "{run:?}");
    assert_eq!(bucket.ids().await.len(), 2);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_manifest_with_an_invalid_field_and_unknown_ones_is_copied_byte_for_byte() {
    let (etcd, far) = (Followed::in_a_folder().await, Archive::in_a_folder());
    let mut manifest = serde_json::json!(etcd.archive.take(&etcd.cluster, &[]).await);
    manifest["lineage"] = "plum".into();
    manifest["reason"] = "before-lunch".into();
    manifest["later"] = 7.into();
    std::fs::write(etcd.archive.file("manifest-"), manifest.to_string()).unwrap();

    assert_eq!(etcd.archive.json(&["copy", "--to", far.url()]).await["backups"], 1);
    assert_eq!(std::fs::read_to_string(far.file("manifest-")).unwrap(), manifest.to_string());
    far.json(&["verify", "--all"]).await;
}
