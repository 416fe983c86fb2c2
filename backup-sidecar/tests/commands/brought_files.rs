//! Snapshot files that other programs have packed, and members' databases after a power cut.

use testbed::programs::{self, Version};

use crate::files::{gzip, saved, write};
use crate::harness::{Archive, add_key, output};

const V: Version = Version::V3_6;

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_tar_and_age_have_written_is_read_with_its_key() {
    let archive = Archive::in_a_folder();
    let (_, snapshot) = saved(V, &archive).await;
    let [folder, packed, file, key, other] = ["", "etcd.tar.gz", "etcd.age", "key", "other"]
        .map(|name| archive.scratch(name).display().to_string());
    std::fs::write(archive.scratch("db.gz"), gzip(&snapshot)).unwrap();
    let recipient = add_key(key.as_ref());
    add_key(other.as_ref());
    output("tar", &["-czf", &packed, "-C", &folder, "other", "db.gz"]);
    output(programs::age("age"), &["-r", &recipient, "-o", &file, &packed]);

    let get = ["get", "/fig", "--file", &file];
    assert!(archive.run(&get).await.fails(1).contains("pass its key with --key-file"));
    for (key, words) in [(&*other, "not to any key"), ("missing", "cannot read the key file")] {
        let refused = archive.run(&[&get[..], &["--key-file", key]].concat()).await;
        assert!(refused.fails(1).contains(words), "{refused:?}");
    }
    assert_eq!(archive.run(&[&get[..], &["--key-file", &key]].concat()).await.stdout, "ripe");
    // A key file is needed only for an encrypted file.
    let plain = archive.run(&["get", "/fig", "--file", &packed, "--key-file=missing"]).await;
    assert_eq!(plain.stdout, "ripe", "{plain:?}");

    archive.json(&["import", &file, "--cluster=old", "--key-file", &key]).await;
    let imported = archive.run(&["get", "/fig", "--cluster=old", "--key-file", &key]).await;
    assert_eq!(imported.stdout, "ripe", "{imported:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn delta_snapshots_are_left_out_only_with_consent() {
    let archive = Archive::in_a_folder();
    let (_, snapshot) = saved(V, &archive).await;
    let [folder, full, delta] =
        ["", "Full-00000000-00000004-1798000000.gz", "Incr-00000005-00000019-1798000020.gz"]
            .map(|name| archive.scratch(name).display().to_string());
    std::fs::write(&full, gzip(&snapshot)).unwrap();
    std::fs::write(&delta, gzip(b"[]")).unwrap();
    for words in [&["verify", "--file", &full][..], &["import", &full, "--cluster=old"]] {
        let run = archive.run(words).await;
        assert!(
            run.fails(1).contains("--allow-inexact") && run.stderr.contains("reach revision 19,")
        );
    }
    for words in [
        &["keys", "--file", &full, "--allow-inexact"][..],
        &["import", &full, "--cluster=old", "--allow-inexact"],
        &["keys", "--cluster=old"],
    ] {
        let run = archive.run(words).await;
        assert!(run.code == Some(0) && run.stderr.contains("reach revision 19,"), "{run:?}");
    }
    for path in [&delta, &folder] {
        let run = archive.run(&["keys", "--file", path]).await;
        assert!(
            run.fails(1).contains("etcdbrctl") && run.stderr.contains("revision 19"),
            "{run:?}"
        );
    }
}

fn page_size(database: &[u8]) -> usize {
    u32::from_le_bytes(database[24..28].try_into().unwrap()).try_into().unwrap()
}

/// A later transaction has written its meta page, but its root page has not reached the disk.
fn with_torn_transaction(database: &[u8]) -> Vec<u8> {
    let size = page_size(database);
    let mut torn = [database, &vec![0; size]].concat();
    let (meta, pages) = (&mut torn[size + 16..size + 80], database.len() / size);
    meta[16..24].copy_from_slice(&pages.to_le_bytes());
    meta[40..48].copy_from_slice(&(pages + 1).to_le_bytes());
    let transaction = u64::from_le_bytes(meta[48..56].try_into().unwrap()) + 2;
    meta[48..56].copy_from_slice(&transaction.to_le_bytes());
    let fnv1a = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, &byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    meta[56..].copy_from_slice(&fnv1a.to_le_bytes());
    torn
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_database_with_a_lost_page_is_inexact() {
    let archive = Archive::in_a_folder();
    let (_, snapshot) = saved(V, &archive).await;
    let (database, size) = (&snapshot[..snapshot.len() - 32], page_size(&snapshot));
    let without = |page: usize| {
        let mut bytes = database.to_vec();
        bytes[page * size..][..size].fill(0);
        bytes
    };
    let fetched = archive.scratch("fetched.db").display().to_string();
    for (name, bytes, words, prints) in [
        ("first", without(0), "meta page 0 is lost", true),
        ("second", gzip(&without(1)), "meta page 1 is lost", true),
        ("torn", with_torn_transaction(database), "its last transaction cannot be read", false),
    ] {
        let file = write(&archive, &bytes);
        assert!(archive.run(&["verify", "--file", &file]).await.fails(1).contains("is damaged"));
        for (command, is_accepted) in [
            (&["get", "/fig", "--file", &file][..], false),
            (&["keys", "--file", &file], false),
            (&["diff", "--from=3", "--file", &file], false),
            (&["history", "/fig", "--file", &file], false),
            (&["show", "--file", &file], prints),
            (&["fetch", "--file", &file, "--force", "-o", &fetched], false),
            (&["import", &file, "--cluster", name], false),
        ] {
            let mut run = archive.run(command).await;
            if !is_accepted {
                assert!(run.fails(1).ends_with("pass --allow-inexact"), "{command:?}: {run:?}");
                run = archive.run(&[command, &["--allow-inexact"]].concat()).await;
            }
            assert!(run.code == Some(0) && run.stderr.contains(words), "{command:?}: {run:?}");
        }
        assert_eq!(archive.run(&["get", "/fig", "--file", &fetched]).await.stdout, "ripe");
        let imported = archive.run(&["get", "/fig", "--cluster", name]).await;
        assert!(imported.stdout == "ripe" && imported.stderr.contains(words), "{imported:?}");
    }
}

#[tokio::test]
#[ignore = "needs tar"]
async fn the_entry_of_an_archive_is_named_and_a_broken_database_beside_it_needs_consent() {
    let archive = Archive::golden();
    crate::followed::fetch(&archive, &["latest"]).await;
    std::fs::create_dir_all(archive.scratch("member/snap")).unwrap();
    let [folder, packed] = ["", "all.tar"].map(|name| archive.scratch(name).display().to_string());
    for (name, bytes, is_broken) in [
        ("tuesday.db", Vec::new(), true),
        ("member/snap/db", vec![0; 32768], true),
        ("tuesday.db.gz", gzip(b"Error: context deadline exceeded"), true),
        ("etcd-snapshot-server-1798000000", Vec::new(), true),
        ("then.db.sha256", b"0f".repeat(32), false),
        ("._then.db", b"attributes".to_vec(), false),
        ("member/0.tmp", vec![0; 32768], false),
    ] {
        std::fs::write(archive.scratch(name), bytes).unwrap();
        output("tar", &["-cf", &packed, "-C", &folder, name, "then.db"]);
        let verified = archive.run(&["verify", "--file", &packed]).await;
        assert_eq!(verified.code, Some(is_broken.into()), "{verified:?}");
        let import = ["import", &packed, "--cluster=old"];
        assert_eq!(archive.run(&import).await.code, Some(is_broken.into()), "{name}");
        for command in [&import[..], &["keys", "--file", &packed]] {
            let run = archive.run(&[command, &["--allow-inexact"]].concat()).await;
            assert_eq!(
                run.stderr.contains(&format!("contains {name:?}, which is")),
                is_broken,
                "{run:?}"
            );
            assert!((run.stdout + &run.stderr).contains("entry \"then.db\""), "{command:?}");
        }
    }
}
