//! Packaging and its limits, with a small database.

use std::io::{self, Cursor, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use archive::restoring::download::Origin;
use encryption::Keys;
use flate2::{Compression, write::GzEncoder, write::ZlibEncoder};
use futures::TryStreamExt;
use proptest::prelude::*;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use snapshot::build::Builder;

use super::{FileOptions, input::Input, snapshot_file::SnapshotFile};

fn snapshot() -> Vec<u8> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut builder = Builder::new(file.reopen().unwrap(), 4096).unwrap();
    builder.bucket(b"key").unwrap();
    builder.bucket(b"meta").unwrap();
    builder.finish().unwrap();
    std::fs::read(file).unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn zlib(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len().try_into().unwrap());
        archive.append_data(&mut header, name, *bytes).unwrap();
    }
    archive.into_inner().unwrap()
}

fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (name, bytes) in files {
        let (mut entry, config) = archive.new_file(*name).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(bytes).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap()
}

fn new_keys() -> Keys {
    Keys::parse("the key", Keys::generate().as_bytes()).unwrap()
}

fn age(keys: &Keys, bytes: &[u8]) -> Vec<u8> {
    keys.encrypt(keys.current().unwrap(), "any path", bytes).unwrap()
}

fn check_pipe(pipe: impl Read + Send + 'static, keys: &Keys) -> Result<SnapshotFile, String> {
    let options = FileOptions { keys: Ok(keys.clone()), allows_previous: false };
    SnapshotFile::check(Input::pipe(pipe).unwrap(), "it", options)
}

fn check(bytes: &[u8], keys: &Keys) -> Result<SnapshotFile, String> {
    check_pipe(Cursor::new(bytes.to_vec()), keys)
}

fn flipped(mut bytes: Vec<u8>, from_end: usize) -> Vec<u8> {
    let at = bytes.len() - from_end;
    bytes[at] ^= 1;
    bytes
}

fn packaged(good: &[u8], keys: &Keys) -> Vec<Vec<u8>> {
    let (first, second) = good.split_at(5000);
    let skippable = b"\x50\x2a\x4d\x18\x02\0\0\0..".to_vec();
    let long_name = "folder/".repeat(40) + "db";
    vec![
        [gzip(first), gzip(second), vec![0]].concat(),
        [gzip(&tar(&[("db", good)])), vec![0; 10_000]].concat(),
        [zstd(good), vec![0; 100]].concat(),
        tar(&[("db", good), ("notes.sqlite", b"SQLite format 3\0")]),
        zlib(good),
        zstd(good),
        [skippable, zstd(first), zstd(second)].concat(),
        tar(&[("empty", b""), (&long_name, good), ("notes", b"figs")]),
        gzip(&tar(&[("db", good)])),
        zstd(&tar(&[("db", good), ("resources.tar.gz", &gzip(&tar(&[("pod", b"{}")])))])),
        zip(&[("backup/snapshot", good), ("snapshot.rkestate", b"{}")]),
        zip(&[("db.gz", &gzip(good))]),
        age(keys, &gzip(good)),
        age(keys, &zip(&[("db", good)])),
        age(keys, &gzip(&tar(&[("db.gz", &gzip(good))]))),
    ]
}

#[tokio::test]
async fn every_packaging_gives_the_same_database() {
    let (good, keys) = (snapshot(), new_keys());
    for (number, bytes) in packaged(&good, &keys).iter().enumerate() {
        let file = check(bytes, &keys).unwrap_or_else(|error| panic!("{number}: {error}"));
        assert_eq!((file.warnings(), file.inexact()), (Vec::new(), None), "{number}");
        let blocks: Vec<_> = file.read(0).await.unwrap().try_collect().await.unwrap();
        assert!(blocks.concat() == good, "{number}");
    }
}

#[test]
fn what_cannot_be_read_is_named() {
    let (good, keys) = (snapshot(), new_keys());
    let mut locked = zip(&[("db", &good)]);
    let directory = locked.windows(4).rposition(|bytes| bytes == b"PK\x01\x02").unwrap();
    locked[directory + 8] |= 1;
    let (salt, key) = ("A".repeat(22), "A".repeat(43));
    let passphrase = format!("age-encryption.org/v1\n-> scrypt {salt} 18\n{key}\n--- {key}\n{key}");
    let mut sparse = tar::Builder::new(Vec::new());
    sparse.append_pax_extensions([("GNU.sparse.major", &b"1"[..])]).unwrap();
    let sparse = [sparse.get_ref().clone(), tar(&[("db", b"1\n")])].concat();
    let mut v7 = tar::Header::new_old();
    v7.set_path("db").unwrap();
    v7.set_cksum();
    for (bytes, words) in [
        (gzip(v7.as_bytes()), "v7 tar format"),
        (b"SQLite format 3\0".to_vec(), "is a SQLite database"),
        (tar(&[("state.db", b"SQLite format 3\0")]), "which is a SQLite database"),
        ([&b"PK\x07\x08"[..], &zip(&[("db", &good)])[..1000]].concat(), "split zip"),
        ([&b"the rest PK\x05\x06\x02"[..], &[0; 17]].concat(), "split zip"),
        ([gzip(&good), vec![0; 5000], gzip(b"more")].concat(), "other data follows its end"),
        (locked, "contains \"db\", which is protected by a password"),
        (b"\xfd7zXZ\0".to_vec(), "run `xz -d`"),
        (tar(&[("db.xz", b"\xfd7zXZ\0")]), "contains \"db.xz\", which is in xz format"),
        (b"\x00\x01\x08\x1c\x48".to_vec(), "LZW format of etcdbrctl"),
        (age(&new_keys(), &good), "not to any key in --key-file"),
        (passphrase.into_bytes(), "an age passphrase"),
        (b"age-encryption.org/v1\n".to_vec(), "damaged age file"),
        (tar(&[("notes", b"figs")]), "none of the files in it is a database"),
        (tar(&[("a", &good), ("b.gz", &gzip(&good))]), "such as \"a\" and \"b.gz\""),
        (tar(&[("v2/Incr-5-9-1798000000", b"[]")]), "of etcdbrctl, up to revision 9,"),
        (sparse, "sparse file in PAX format"),
        (gzip(&zlib(&gzip(&zlib(&gzip(&good))))), "more than 4 layers"),
        (b"\x28\xb5\x2f\xfd\0\x88".to_vec(), "zstd window of 128 MiB"),
        (tar(&[(&"n".repeat(300 << 10), &good)]), "tar header of more than 256 KiB"),
    ] {
        let error = check(&bytes, &keys).unwrap_err();
        assert!(error.contains(words), "{words}: {error}");
    }
    let error = check(&age(&keys, &good), &Keys::default()).unwrap_err();
    assert!(error.contains("pass its key with --key-file"), "{error}");
}

/// A member's database has no digest of its own.
#[test]
fn the_checksum_of_every_layer_counts() {
    let (good, keys) = (snapshot(), new_keys());
    let own = &good[..good.len() - 32];
    let both = tar(&[("db", own), ("wal", &vec![0; 200_000])]);
    let packed = zlib(own);
    for (number, bytes) in [
        flipped(packed.clone(), 1),
        packed[..packed.len() - 2].to_vec(),
        flipped(zstd(own), 1),
        flipped(gzip(&both), 5),
        flipped(zstd(&both), 1),
        flipped(age(&keys, &both), 1),
        flipped(zip(&[("db", own)]), 1000),
        both[..both.len() - 100_000].to_vec(),
    ]
    .iter()
    .enumerate()
    {
        let error = check(bytes, &keys).unwrap_err();
        assert!(error.contains("truncated or damaged"), "{number}: {error}");
    }
}

#[test]
fn a_file_that_is_left_out_makes_the_data_inexact_if_it_may_have_later_changes() {
    let files: [(&str, &[u8]); 5] = [
        ("v2/Incr-00000002-00000012-1798000020.gz", &gzip(b"[]")),
        ("v2/Full-00000000-00000001-1798000000.gz", &gzip(&snapshot())),
        ("v2/Incr-00000002-00000007-1798000010.gz", &gzip(b"[]")),
        ("newer.db.xz", b"\xfd7zXZ\0"),
        ("etcd.log.xz", b"\xfd7zXZ\0"),
    ];
    for bytes in [tar(&files), zip(&files)] {
        let file = check(&bytes, &Keys::default()).unwrap();
        let (why, warnings) = (file.inexact().unwrap(), file.warnings());
        assert!(why.contains("reach revision 12,") && why.contains("\"newer.db.xz\""), "{why}");
        assert!(
            matches!(&warnings[..], [one] if one.contains("skipped: it contains \"etcd.log.xz\""))
        );
    }
}

/// A WAL file with these indexes and requests.
fn wal(entries: &[(u8, &[u8])]) -> Vec<u8> {
    let length = |bytes: &[u8]| u8::try_from(bytes.len()).unwrap();
    let records = entries.iter().map(|&(index, request)| {
        let entry = [&[0x18, index, 0x22, length(request)], request].concat();
        [vec![8, 2, 0x1a, length(&entry)], entry].concat()
    });
    let framed = [vec![8, 4, 0x10, 0]].into_iter().chain(records).map(|record| {
        let padding = length(&record).wrapping_neg() % 8;
        let frame = [length(&record), 0, 0, 0, 0, 0, 0, 0x80 | padding];
        [&frame[..], &record, &vec![0; padding.into()]].concat()
    });
    framed.flatten().collect()
}

#[test]
fn only_later_changes_in_a_wal_make_a_members_database_inexact() {
    let (good, keys) = (snapshot(), Keys::default());
    let own = &good[..good.len() - 32];
    let [put, login, v2]: [&[u8]; 3] = [b"\x08\x07\x22\0", b"\xa2\x3f\0", b"\x12\0\x22\0"];
    let (name, later) = ("member/wal/0-0.wal", wal(&[(1, put), (2, b"")]));
    for (number, (database, name, bytes, words)) in [
        (own, name, later.clone(), Some("has later changes")),
        (own, "0-0.wal.gz", gzip(&later), Some("has later changes")),
        (own, name, wal(&[(1, put)])[..30].to_vec(), Some("cannot be read")),
        (own, name, vec![0; 100], Some("may be missing")),
        (own, name, [wal(&[(0, put), (1, b""), (2, login), (3, v2)]), vec![0; 99]].concat(), None),
        (own, name, wal(&[(1, put), (1, b"")]), None),
        (own, "member/wal/0-0.wal.broken", later.clone(), None),
        (&good, name, later, None),
    ]
    .into_iter()
    .enumerate()
    {
        let why = check(&tar(&[(name, &bytes), ("db", database)]), &keys).unwrap().inexact();
        assert_eq!(why.is_some(), words.is_some(), "{number}: {why:?}");
        assert!(why.unwrap_or_default().contains(words.unwrap_or_default()), "{number}");
    }
}

#[test]
fn a_hole_in_a_sparse_file_counts_against_the_size_limit() {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::GNUSparse);
    header.set_size(0);
    let gnu = header.as_gnu_mut().unwrap();
    gnu.set_real_size(1 << 50);
    gnu.sparse[0].set_offset(1 << 50);
    gnu.sparse[0].set_length(0);
    header.set_cksum();
    let error = check(header.as_bytes(), &Keys::default()).unwrap_err();
    assert!(error.contains("zip bomb"), "{error}");
}

#[test]
fn the_number_of_entries_is_limited() {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Directory);
    header.set_size(0);
    header.set_cksum();
    let error = check(&header.as_bytes().repeat(100_001), &Keys::default()).unwrap_err();
    assert!(error.contains("more than 100000 files"), "{error}");
}

/// Endless zeros, which are counted.
struct Zeros(Arc<AtomicU64>);

impl Read for Zeros {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.fetch_add(buffer.len().try_into().unwrap(), Ordering::Relaxed);
        buffer.fill(0);
        Ok(buffer.len())
    }
}

#[test]
fn an_endless_pipe_is_copied_only_as_far_as_it_may_be_a_snapshot() {
    let good = snapshot();
    let long_tail = format!("other data follows the snapshot's {} bytes", good.len());
    for (start, words, most) in [
        (Vec::new(), "is not an etcd snapshot", 1 << 20),
        (tar(&[("db", &good)]), "other data follows its end", 70 << 20),
        (gzip(&good), "other data follows its end", 70 << 20),
        (good, &long_tail, 70 << 20),
    ] {
        let count = Arc::new(AtomicU64::new(0));
        let pipe = Cursor::new(start).chain(Zeros(count.clone()));
        let error = check_pipe(pipe, &Keys::default()).unwrap_err();
        assert!(error.contains(words), "{error}");
        assert!(count.load(Ordering::Relaxed) <= most, "{words}: {count:?}");
    }
}

#[test]
fn a_changed_byte_never_gives_other_data() {
    let (good, keys) = (snapshot(), new_keys());
    let (all, digest) = (packaged(&good, &keys), &good[good.len() - 32..]);
    proptest!(|(kind in 0..all.len(), at: prop::sample::Index, byte: u8)| {
        let mut bytes = all[kind].clone();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(file) = check(&bytes, &keys) {
            prop_assert_eq!(&file.found.digest[..], digest);
        }
    });
}
