//! Commands in a sidecar's pod prefer a good copy to a damaged original. No sidecar runs, so nothing is repaired.

use std::{fs, path::PathBuf};

use crate::harness::{Archive, Run, flip};

const NEWEST: &str = "0000000000000007-20261226T182139Z";
const DATA: &str = "snapshots/20261226T182139Z/data.db.gz";
const MANIFEST: &str = "snapshots/20261226T182139Z/manifest-0000000000000007.json";
const PIECE: &str =
    "log/20261226T182128Z-d9deecef/0000000000000008-000000000000000a-20261226T182142Z.gz";

#[derive(Clone, Copy, Debug)]
enum Damage {
    Deleted,
    Truncated,
    Flipped,
    FlippedAndVerified,
}

fn file(archive: &Archive, object: &str) -> PathBuf {
    archive.scratch("v1/shop/kv/0e1f-77").join(object)
}

async fn damaged(object: &str, damage: Damage) -> Archive {
    let archive = Archive::golden();
    let file = file(&archive, object);
    match damage {
        Damage::Deleted => fs::remove_file(file).unwrap(),
        Damage::Truncated => fs::write(&file, &fs::read(&file).unwrap()[..40]).unwrap(),
        Damage::Flipped => flip(&file, 60),
        Damage::FlippedAndVerified => {
            flip(&file, 60);
            assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(1));
        }
    }
    archive
}

async fn run(first: &Archive, copy: &Archive, words: &[&str]) -> Run {
    let mut command = first.command(words);
    command.env("ETCD_BACKUP_COPY", copy.url()).current_dir(first.scratch("."));
    Run::of(command.spawn().unwrap()).await
}

#[tokio::test]
async fn commands_read_the_good_copy_and_still_report_the_damaged_original() {
    let fetch: &[&str] = &["fetch", NEWEST, "-o", "kv.db"];
    let keys: &[&str] = &["keys", "--at", "10"];
    for (object, damage, words) in [
        (DATA, Damage::Deleted, fetch),
        (DATA, Damage::Truncated, fetch),
        (DATA, Damage::FlippedAndVerified, fetch),
        (MANIFEST, Damage::Truncated, fetch),
        (PIECE, Damage::Truncated, keys),
        (PIECE, Damage::Flipped, keys),
        (PIECE, Damage::FlippedAndVerified, keys),
    ] {
        let (first, copy) = (damaged(object, damage).await, Archive::golden());
        let read = run(&first, &copy, words).await;
        assert_eq!(read.code, Some(0), "{object} {damage:?}: {read:?}");
        assert_eq!(read.stderr.matches("from the copy").count(), 1, "{read:?}");

        if object == PIECE {
            assert_eq!(read.stdout, copy.run(words).await.stdout);
        } else {
            assert!(run(&first, &copy, &["show", NEWEST]).await.stdout.contains("DAMAGED"));
            assert!(run(&first, &copy, &["list"]).await.stdout.contains("damaged"));
        }
        assert_eq!(run(&first, &copy, &["verify", "--all"]).await.code, Some(1));
    }
}

#[tokio::test]
async fn a_damaged_copy_does_not_replace_a_good_original() {
    for object in [DATA, MANIFEST, PIECE] {
        let (first, copy) = (Archive::golden(), damaged(object, Damage::Truncated).await);
        let read = run(&first, &copy, &["keys", "--at", "10"]).await;
        assert!(read.code == Some(0) && !read.stderr.contains("warning"), "{object}: {read:?}");
    }
}
