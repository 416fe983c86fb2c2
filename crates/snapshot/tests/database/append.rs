//! Databases that are continued in their own file.

use std::collections::BTreeMap;

use proptest::{prelude::*, sample::Index};
use sha2::{Digest, Sha256};
use snapshot::build::{self, Appended, Change, Entry, NewCluster, Options, UNKNOWN_TTL};
use tempfile::NamedTempFile;
use testbed::programs::Version;

use crate::support::{
    cases::{
        Cut, branches_with_one_child, cut, cut_with_pages, hash, open, rebuilt, revisions, written,
    },
    checked, etcdutl_status,
    history::{History, flip_last_bit},
    live,
    writer::{Buckets, Random, Writer},
};

const KEEP: Options = Options { keep_revisions: true };

fn file(bytes: &[u8]) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    file
}

fn append(
    snapshot: &[u8],
    log: &[Change],
    target: u64,
    max_size: u64,
) -> (Vec<u8>, build::Result<Option<Appended>>) {
    let file = file(snapshot);
    let log = || log.iter().cloned().map(|change| Ok(Entry::Change(change)));
    let appended = build::append(&open(snapshot), log, target, max_size, file.reopen().unwrap());
    (std::fs::read(file).unwrap(), appended)
}

/// What the checker finds in a database without a trailing digest.
fn contents(database: &[u8]) -> snapshot::Contents {
    checked(&[database, &Sha256::digest(database)].concat(), 4096).unwrap().contents
}

fn cluster() -> NewCluster {
    let members = [("fig".to_owned(), ["http://fig:2380".to_owned()].into())];
    NewCluster::new("fig", &BTreeMap::from(members), "new").unwrap()
}

proptest! {
    #![proptest_config(crate::support::cases::config(160))]

    #[test]
    fn appending_gives_the_rows_of_a_rebuild_in_a_sound_tree(
        revisions in revisions(), cuts: [Index; 4], seed: u64, power in 10usize..15,
    ) {
        let Cut { snapshot, log, target, taken, .. } = cut_with_pages(&revisions, &cuts, seed, 1 << power);
        let (bytes, appended) = append(&snapshot, &log, target, u64::MAX);
        let Some(appended) = appended.unwrap() else {
            prop_assert!(target < taken);
            return Ok(());
        };
        prop_assert_eq!(appended.size, u64::try_from(bytes.len()).unwrap());
        prop_assert_eq!(hash(&bytes), hash(&rebuilt(&snapshot, &log, target, KEEP).unwrap().0));
        prop_assert_eq!(contents(&bytes).revision, target);
        let (metas, end) = (2 << power, snapshot.len() - 32);
        prop_assert!(bytes[metas..end] == snapshot[metas..end], "an old page has changed");
        prop_assert!(branches_with_one_child(&bytes[end..], 1 << power) <= branches_with_one_child(&snapshot, 1 << power));
    }

    #[test]
    fn a_bad_log_is_refused_as_by_a_rebuild_and_the_snapshot_stays(
        revisions in revisions(), cuts: [Index; 4], seed: u64, at: Index, kind in 0..4,
    ) {
        let Cut { snapshot, mut log, taken, .. } = cut(&revisions, &cuts, seed);
        prop_assume!(!log.is_empty());
        let (at, target) = (at.index(log.len()), log.last().unwrap().revision.max(taken));
        match kind {
            0 => drop(log.remove(at)),
            1 => log.insert(at, log[at].clone()),
            2 => flip_last_bit(&mut log[at]),
            _ => log.truncate(at),
        }
        let (bytes, appended) = append(&snapshot, &log, target, u64::MAX);
        let expected = rebuilt(&snapshot, &log, target, KEEP).err().map(|error| error.to_string());
        prop_assert_eq!(appended.as_ref().err().map(ToString::to_string), expected);
        prop_assert!(appended.is_ok() || bytes.starts_with(&snapshot[..snapshot.len() - 32]));
    }

    #[test]
    fn a_new_cluster_changes_only_members_and_revision(
        revisions in revisions(), compact in 0u64..300, seed: u64, raises: bool,
    ) {
        let snapshot = written(&History::new(&revisions, compact), seed);
        let (file, before) = (file(&snapshot), open(&snapshot).contents().unwrap());
        let raised = raises.then_some(before.revision + 1000);
        cluster().adopt(file.as_file(), raised).unwrap();
        let bytes = std::fs::read(&file).unwrap();
        let after = contents(&bytes);
        prop_assert_eq!(after.members.iter().map(|it| &*it.name).collect::<Vec<_>>(), ["fig"]);
        prop_assert_eq!((after.raft_applied_index, after.raft_term), (1, 1));
        prop_assert_eq!(after.revision, raised.unwrap_or(before.revision));
        prop_assert_eq!(after.compact_revision, raised.unwrap_or(before.compact_revision));
        let mut keys = live(&bytes);
        keys.remove(&b""[..]);
        prop_assert_eq!(keys, live(&snapshot));
    }
}

fn long_history() -> History {
    let put = |number: u16| vec![(number.to_le_bytes()[0] % 30, Some(number % 7 * 500))];
    History::new(&(0..3000).map(put).collect::<Vec<_>>(), 0)
}

/// `etcdutl snapshot status` also runs bbolt's own check of all pages.
#[test]
#[ignore = "needs etcdutl"]
fn bbolt_finds_no_fault_in_a_tree_that_grew_at_any_height() {
    for (taken, page_size) in [(1, 4096), (3, 1024), (40, 4096), (2000, 1024), (2990, 16384)] {
        let (whole, part) = (long_history(), long_history().until(taken));
        let snapshot = Writer::new(page_size, 3).write(&part.buckets(), &mut Random(7));
        let (bytes, appended) = append(&snapshot, &whole.log(), whole.last, u64::MAX);
        appended.unwrap().unwrap();
        let status = etcdutl_status(Version::V3_6, file(&bytes).path());
        assert_eq!(status["hash"], hash(&written(&whole, 7)), "after {taken}");
    }
}

#[test]
fn what_would_grow_too_large_is_left_to_a_rebuild() {
    let (whole, snapshot) = (long_history(), written(&long_history().until(100), 7));
    let size = u64::try_from(snapshot.len()).unwrap();
    for max_size in [size / 2, size * 2] {
        let (bytes, appended) = append(&snapshot, &whole.log(), whole.last, max_size);
        assert_eq!(appended.unwrap(), None);
        assert!(bytes.starts_with(&snapshot[..snapshot.len() - 32]));
    }
}

#[test]
fn leases_of_the_log_join_those_of_the_snapshot() {
    let row = |id: i64, ttl: u8| {
        (id.to_be_bytes().to_vec(), vec![0x08, 0x80 | id.to_le_bytes()[0], 1, 0x10, ttl])
    };
    let stored = (128..250).step_by(2).map(|id| row(id, 60)).collect();
    let buckets =
        [("key", Vec::new()), ("lease", stored), ("meta", Vec::new()), ("plum", vec![row(1, 1)])];
    let buckets: Buckets = buckets.map(|(name, rows)| (name.into(), rows)).into();
    let snapshot = Writer::new(1024, 3).write(&buckets, &mut Random(7));
    // A new key with a lease: one of the snapshot, one that the log knows, and one that neither knows.
    let put = |revision: u8, lease: u8| Change {
        revision: revision.into(),
        value: vec![0x0a, 1, revision, 0x10, revision, 0x18, revision, 0x20, 1, 0x30, lease, 1]
            .into(),
        ..Change::default()
    };
    let log = || {
        let changes = [put(2, 130), put(3, 131), put(4, 255)].map(Entry::Change);
        changes.into_iter().chain([Entry::Lease { id: 131, ttl: UNKNOWN_TTL / 2 }]).map(Ok)
    };
    let (own, new) = (file(&snapshot), NamedTempFile::new().unwrap());

    let appended = build::append(&open(&snapshot), log, 4, u64::MAX, own.reopen().unwrap());

    build::rebuild(&open(&snapshot), log, 4, KEEP, new.reopen().unwrap()).unwrap();
    let [own, new] = [own, new].map(|file| std::fs::read(file).unwrap());
    assert_eq!(appended.unwrap().unwrap().unknown_leases, 1);
    assert_eq!((hash(&own), contents(&own).buckets["lease"]), (hash(&new), 63));
}

#[test]
fn a_revision_cannot_be_raised_to_one_that_exists() {
    let snapshot = written(&long_history().until(100), 7);
    let refused = cluster().adopt(file(&snapshot).as_file(), Some(100));
    assert!(matches!(refused, Err(build::Error::Order)));
}
