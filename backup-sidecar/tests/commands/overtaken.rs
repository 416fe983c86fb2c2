//! `copy` and `verify` while the change log is merged and backups are pruned.

use std::{fs, path::PathBuf};

use archive::formats::log::{PieceName, PieceReader, RunId, Writer, compress};
use testbed::programs::Version;
use tokio::process::Child;

use crate::{
    followed::Followed,
    harness::{Archive, Run, hold::FaultPoints, hold::Held},
};

fn pieces(archive: &Archive) -> Vec<(PieceName, PathBuf)> {
    let named = |file: PathBuf| Some((file.file_name()?.to_str()?.parse().ok()?, file));
    archive.files().into_iter().filter_map(named).collect()
}

/// Replaces all pieces of the golden archive with one, as the service does.
async fn merge(archive: &Archive) {
    let (parts, mut merged) = (pieces(archive), None);
    let folder = parts[0].1.parent().unwrap();
    let run: RunId = folder.file_name().unwrap().to_str().unwrap().parse().unwrap();
    for (name, file) in &parts {
        let mut part = PieceReader::open(run, *name, fs::File::open(file).unwrap()).unwrap();
        let new = || Writer::new(run, part.etcd_cluster(), part.position(), name.time);
        let writer = merged.get_or_insert_with(new);
        while let Some(entry) = part.next().unwrap() {
            writer.add(&entry).unwrap();
        }
    }
    let piece = merged.unwrap().finish().unwrap();
    fs::write(folder.join(piece.name.to_string()), compress(piece.raw).await.unwrap()).unwrap();
    for (_, file) in &parts {
        fs::remove_file(file).unwrap();
    }
}

async fn copy_until(point: &str, first: &Archive, far: &Archive) -> (Child, Held) {
    let points = FaultPoints::listen().await;
    let mut copy = first.command(&["copy", "--to", far.url()]);
    let child = copy.env(fault::VARIABLE, points.address()).spawn().unwrap();
    (child, points.hold_at(point).await)
}

#[tokio::test]
async fn a_copy_gets_the_changes_of_pieces_that_are_merged_meanwhile() {
    for point in ["mid-copy", "copy-after-piece"] {
        let (first, far) = (Archive::golden(), Archive::in_a_folder());
        let (copy, held) = copy_until(point, &first, &far).await;
        merge(&first).await;
        held.release();

        let run = Run::of(copy).await;

        assert_eq!((run.code, &*run.stderr), (Some(0), ""), "{point}");
        let verified = far.run(&["verify", "--all", "--change-log"]).await;
        assert!(
            verified.code == Some(0) && verified.stdout.contains("revision 10"),
            "{verified:?}"
        );
    }
}

#[tokio::test]
async fn a_log_that_expires_meanwhile_does_not_fail_a_copy() {
    let (first, far) = (Archive::golden(), Archive::in_a_folder());
    let (copy, held) = copy_until("mid-copy", &first, &far).await;
    fs::remove_dir_all(first.scratch("v1/shop/kv/0e1f-77/log")).unwrap();
    held.release();

    let run = Run::of(copy).await;

    assert_eq!((run.code, &*run.stderr), (Some(0), ""));
    assert_eq!(far.ids().await, first.ids().await);
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_copy_takes_the_successor_of_a_backup_that_is_pruned_meanwhile() {
    let (log, key_file, _) = Followed::encrypted(Version::V3_6).await;
    let (first, far) = (&log.archive, Archive::in_a_folder());
    let attach = format!("--attach=token={}", key_file.display());
    first.take(&log.cluster, &[&attach]).await;
    let (copy, held) = copy_until("copy-after-data", first, &far).await;
    let newer = first.take(&log.cluster, &[&attach]).await.id.to_string();
    first.json(&["prune", "--keep-last=1"]).await;
    held.release();

    let run = Run::of(copy).await;

    assert_eq!((run.code, &*run.stderr), (Some(0), ""));
    assert_eq!(far.ids().await, [newer]);
}

#[tokio::test]
async fn a_merge_does_not_fail_a_verification() {
    let (archive, points) = (Archive::golden(), FaultPoints::listen().await);
    let mut verify = archive.command(&["verify", "--all", "--change-log"]);
    let child = verify.env(fault::VARIABLE, points.address()).spawn().unwrap();
    let held = points.hold_at("downloading").await;
    merge(&archive).await;
    held.release();

    let run = Run::of(child).await;

    assert!(run.code == Some(0) && run.stdout.contains("good up to revision 10"), "{run:?}");
}
