//! Snapshot files: `--file` and `import`.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use flate2::{Compression, write::DeflateEncoder, write::GzEncoder};
use serde_json::Value;
use testbed::{cluster::Cluster, programs::Version};
use tokio::io::AsyncWriteExt;

use crate::harness::{Archive, Run, add_key, noise, output};
use crate::moments::{keys, keys_at};

const V: Version = Version::V3_6;

testbed::on_each_version!(every_kind_of_file_is_read_and_imported);

/// An etcd in which /fig was "green" at revision 2 and is "ripe" at revision 4, and its snapshot.
pub(crate) async fn saved(version: Version, archive: &Archive) -> (Cluster, Vec<u8>) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    for (key, value) in [("/fig", &b"green"[..]), ("/plum", &noise(1_200_000)), ("/fig", b"ripe")] {
        client.put(key.as_bytes(), value).await.unwrap();
    }
    let (file, url) = (archive.scratch("saved.db"), &cluster.members[0].place.client_url);
    version.etcdctl(url, &["snapshot", "save", file.to_str().unwrap()]);
    let bytes = std::fs::read(file).unwrap();
    (cluster, bytes)
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// With data descriptors, as Go's `archive/zip` and therefore k3s write it.
fn zip(files: &[&[u8]]) -> Vec<u8> {
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (number, bytes) in files.iter().enumerate() {
        let name = format!("snapshot-{number}");
        let file = archive.new_file(&name).compression_method(rawzip::CompressionMethod::DEFLATE);
        let (mut entry, config) = file.start().unwrap();
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::fast()));
        writer.write_all(bytes).unwrap();
        let (encoder, descriptor) = writer.finish().unwrap();
        encoder.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap()
}

/// The name says nothing about the content.
pub(crate) fn write(archive: &Archive, bytes: &[u8]) -> String {
    std::fs::write(archive.scratch("brought"), bytes).unwrap();
    archive.scratch("brought").display().to_string()
}

async fn every_kind_of_file_is_read_and_imported(version: Version) {
    let archive = Archive::in_a_folder();
    let (mut cluster, snapshot) = saved(version, &archive).await;
    let expected = keys_at(&cluster.client(0).await, 4).await.unwrap();
    let own = cluster.members[0].data_dir().join("member/snap/db");
    let in_use = archive.run(&["keys", "--file", own.to_str().unwrap()]).await;
    assert!(in_use.fails(1).contains("is in use by a running etcd"), "{in_use:?}");
    // The snapshot has committed all writes to the member's file.
    cluster.members[0].kill();
    let own = std::fs::read(own).unwrap();

    let kinds = [gzip(&snapshot), zip(&[&snapshot]), snapshot, gzip(&own), own];
    for (number, bytes) in kinds.iter().enumerate() {
        let (file, has_checksum) = (write(&archive, bytes), number < 3);
        for (at, value) in [("latest", "ripe"), ("3", "green")] {
            let run = archive.run(&["get", "/fig", "--at", at, "--file", &file]).await;
            assert_eq!(run.stdout, value, "{number}: {run:?}");
            assert!(run.stderr.contains("of the file \"brought\""), "{run:?}");
            assert_eq!(run.stderr.contains("has no checksum"), !has_checksum, "{number}: {run:?}");
        }
        assert_eq!(archive.run(&["keys", "--file", &file]).await.stdout, "/fig\n/plum\n");
        assert!(archive.run(&["show", "--file", &file]).await.stdout.contains("1 to 4"));
        let verified = archive.json(&["verify", "--hash", "--file", &file]).await;

        let (name, fetched) = (format!("old-{number}"), archive.scratch("fetched.db"));
        let manifest = archive.json(&["import", &file, "--cluster", &name]).await;
        assert_eq!(manifest["file"]["hasChecksum"], has_checksum);
        let fetched_name = fetched.to_str().unwrap();
        archive
            .json(&[
                "fetch",
                "latest",
                "--cluster",
                &name,
                "--keep-revisions",
                "--force",
                "-o",
                fetched_name,
            ])
            .await;
        assert_eq!(keys(&fetched), expected);
        assert!(!has_checksum || std::fs::read(&fetched).unwrap() == kinds[2]);
        assert_eq!(verified[0]["hash"], etcdutl_restores(version, &fetched)["hash"]);
    }
}

/// Returns the status. A restore checks the SHA-256 at the end.
fn etcdutl_restores(version: Version, file: &Path) -> Value {
    let (folder, file) = (tempfile::tempdir().unwrap(), file.to_str().unwrap());
    let to = format!("--data-dir={}/data", folder.path().display());
    output(version.program("etcdutl"), &["snapshot", "restore", file, &to]);
    let status = output(version.program("etcdutl"), &["snapshot", "status", file, "-w", "json"]);
    serde_json::from_slice(&status).unwrap()
}

/// Meta pages that claim 64 GiB, followed by zeros.
fn bomb(snapshot: &[u8]) -> Vec<u8> {
    let page_size =
        usize::try_from(u32::from_le_bytes(snapshot[24..28].try_into().unwrap())).unwrap();
    let mut head = snapshot[..2 * page_size].to_vec();
    for page in head.chunks_mut(page_size) {
        page[56..64].copy_from_slice(&((64 << 30) / page_size).to_le_bytes());
        let fnv1a = page[16..72].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, &byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        page[72..80].copy_from_slice(&fnv1a.to_le_bytes());
    }
    [gzip(&head), gzip(&vec![0; 1 << 20]).repeat(100)].concat()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_bad_file_gets_one_sentence_and_nothing_is_stored() {
    let archive = Archive::in_a_folder();
    let (_, good) = saved(V, &archive).await;
    let cut = |bytes: &[u8], missing: usize| bytes[..bytes.len() - missing].to_vec();
    let flipped = |at: usize| {
        let mut bytes = good.clone();
        bytes[at] ^= 1;
        bytes
    };
    let endless = [gzip(&cut(&good, 32)), gzip(&vec![0; 1 << 20]).repeat(100)].concat();
    for (bytes, words) in [
        (Vec::new(), "is empty"),
        (b"apiVersion: v1\n".to_vec(), "is not an etcd snapshot"),
        (gzip(&gzip(&good)), "is not an etcd snapshot"),
        (b"age-encryption.org/v1\n".to_vec(), "run `age -d`"),
        (good[..5000].to_vec(), "is truncated"),
        (cut(&good, 1), "is truncated"),
        (cut(&good, 32 + 4096), "is truncated"),
        (cut(&gzip(&good), 3), "is truncated"),
        (cut(&zip(&[&good]), 30), "truncated or damaged zip"),
        (zip(&[&good, &good]), "contains several files"),
        (flipped(good.len() / 2), "is damaged"),
        (flipped(4096 + 40), "is damaged"),
        ([&good[..], b"\n"].concat(), "is damaged"),
        (endless, "is damaged"),
        (bomb(&good), "zip bomb"),
    ] {
        let file = write(&archive, &bytes);
        for command in [&["verify", "--file"][..], &["import", "--cluster=old"]] {
            let run = archive.run(&[command, &[&file]].concat()).await;
            assert!(
                run.fails(1).starts_with(&file) && run.stderr.contains(words),
                "{words}: {run:?}"
            );
        }
    }
    assert!(archive.files_with_unfinished().is_empty());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_import_from_a_pipe_is_encrypted_has_no_time_and_takes_no_clusters_name() {
    let mut archive = Archive::in_a_folder();
    let (cluster, snapshot) = saved(V, &archive).await;
    let key_file = archive.scratch("key.txt");
    add_key(&key_file);
    archive.use_keys(Some(&key_file));
    let ids = [archive.take(&cluster, &[]).await.id.to_string()];
    let refused = archive.run(&["import", &write(&archive, &snapshot), "--cluster=kv"]).await;
    assert!(refused.fails(1).ends_with("--cluster kv-imported"), "{refused:?}");
    assert_eq!(archive.ids().await, ids);

    let mut import = archive.command(&["import", "-", "--cluster=old", "--json"]);
    let mut child = import.stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(&zip(&[&snapshot])).await.unwrap();
    let manifest: Value = serde_json::from_str(&Run::of(child).await.stdout).unwrap();
    assert_eq!(manifest["stored"]["object"], "data.db.gz.age");
    let got = archive.json(&["get", "/fig", "--cluster=old"]).await;
    assert_eq!((&got["value"], &got["time"]), (&"ripe".into(), &Value::Null));

    let (to, start) = (archive.scratch("then.db"), manifest["started"].as_str().unwrap());
    let fetch = ["fetch", "--cluster=old", "--at", start, "-o", to.to_str().unwrap()];
    assert!(archive.run(&fetch).await.fails(1).contains("records no times"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn put_back_takes_keys_from_a_file_but_not_into_a_stranger() {
    let archive = Archive::in_a_folder();
    let ((cluster, snapshot), other) = tokio::join!(saved(V, &archive), Cluster::start(V, 1));
    let file = write(&archive, &snapshot);
    let put_back = async |into: &Cluster| {
        let url = &into.members[0].place.client_url;
        let mut command =
            archive.command(&["put-back", "/fig", "--file", &file, "--endpoints", url, "--yes"]);
        Run::of(command.env_remove("ETCD_BACKUP_STORE").spawn().unwrap()).await
    };
    assert!(put_back(&other).await.fails(1).contains("is not among the members in the file"));
    let client = cluster.client(0).await;
    client.delete(b"/fig").await.unwrap();
    assert_eq!(put_back(&cluster).await.code, Some(0));
    assert_eq!(client.get_prefix(b"/fig").await.unwrap()[0].value, b"ripe");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_history_of_a_file_names_the_file_and_no_backup() {
    let archive = Archive::in_a_folder();
    let (cluster, _) = saved(V, &archive).await;
    let (file, url) = (archive.scratch("compacted.db"), &cluster.members[0].place.client_url);
    let file = file.to_str().unwrap();
    for words in [&["compact", "3", "--physical"], &["snapshot", "save", file]] {
        V.etcdctl(url, words);
    }
    let run = archive.run(&["history", "/fig", "--file", file]).await;
    assert!(run.stderr.starts_with(&format!("reading revisions 1 to 4 from {file}\n")), "{run:?}");
    assert!(run.stderr.contains("compacted") && !run.stderr.contains("backup"), "{run:?}");
}
