//! Databases that are rebuilt: random trees and histories, with and without a change log.

use proptest::{collection::vec, prelude::*, sample::Index};
use snapshot::{
    Record,
    build::{self, Builder, Change, Options},
};

use crate::support::{
    cases::{Cut, branches_with_one_child, cut, hash, open, rebuilt, revisions, written},
    checked,
    history::{History, flip_last_bit},
    live,
    writer::{Buckets, Random, Writer},
};

const KEEP: Options = Options { keep_revisions: true };
const COMPACT: Options = Options { keep_revisions: false };

/// Entries of very different sizes, sorted.
fn buckets() -> impl Strategy<Value = Buckets> {
    let size = prop_oneof![20 => 0usize..80, 3 => 0usize..3000, 1 => 0usize..40000];
    let entries = vec((1usize..40, size), 0..600).prop_map(|sizes| {
        let key = |(index, length): (usize, usize)| {
            [&u32::try_from(index).unwrap().to_be_bytes()[..], &vec![b'k'; length - 1]].concat()
        };
        let entry = |(index, (length, size))| (key((index, length)), vec![b'v'; size]);
        sizes.into_iter().enumerate().map(entry).collect::<Vec<_>>()
    });
    vec(entries, 1..14).prop_map(|buckets| {
        let name = |index: usize| format!("{index:02}").into_bytes();
        buckets.into_iter().enumerate().map(|(index, entries)| (name(index), entries)).collect()
    })
}

fn write(buckets: &Buckets, page_size: u32) -> Vec<u8> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut builder = Builder::new(file.reopen().unwrap(), page_size).unwrap();
    for (name, entries) in buckets {
        builder.bucket(name).unwrap();
        for (key, value) in entries {
            builder.row(key, value).unwrap();
        }
    }
    builder.finish().unwrap();
    std::fs::read(file.path()).unwrap()
}

proptest! {
    #![proptest_config(crate::support::cases::config(150))]

    #[test]
    fn any_tree_is_whole_and_holds_every_row(mut buckets in buckets(), power in 10u32..17, seed: u64) {
        // Every etcd database has these two buckets.
        buckets.extend([(b"key".to_vec(), Vec::new()), (b"meta".to_vec(), Vec::new())]);
        let bytes = write(&buckets, 1 << power);
        let checked = checked(&bytes, 4096).unwrap();
        let entries = buckets.values().map(|entries| u64::try_from(entries.len()).unwrap());
        prop_assert_eq!(checked.contents.buckets.values().sum::<u64>(), entries.sum::<u64>());
        let other = Writer::new(4096, 0).write(&buckets, &mut Random(seed));
        prop_assert_eq!(hash(&bytes), hash(&other));
        prop_assert_eq!(branches_with_one_child(&bytes, 1 << power), 0);
    }

    #[test]
    fn a_snapshot_goes_back_to_any_revision_since_its_compaction(
        revisions in revisions(), compact in 0u64..200, at: Index, seed: u64,
    ) {
        let whole = History::new(&revisions, compact);
        let [oldest, last] = [whole.compact.max(1), whole.last];
        let target = oldest + u64::try_from(at.index(usize::try_from(last - oldest + 1).unwrap())).unwrap();
        let snapshot = written(&whole, seed);
        let (bytes, found) = rebuilt(&snapshot, &[], target, COMPACT).unwrap();
        prop_assert_eq!(hash(&bytes), hash(&written(&whole.until(target), seed)));
        prop_assert_eq!(checked(&bytes, 4096).unwrap(), found.checked);
        let refused = |target| rebuilt(&snapshot, &[], target, COMPACT).unwrap_err().to_string();
        let [later, earlier] = [refused(last + 1), refused(oldest - 1)];
        prop_assert!(later.ends_with(&last.to_string()), "{}", later);
        prop_assert!(earlier.ends_with(&oldest.to_string()), "{}", earlier);
    }

    #[test]
    fn the_log_follows_on_the_snapshot(
        revisions in revisions(), cuts: [Index; 4], seed: u64,
    ) {
        let Cut { snapshot, log, target, taken, compact } = cut(&revisions, &cuts, seed);
        let whole = History::new(&revisions, compact).until(target);
        let (all, _) = rebuilt(&snapshot, &log, target, KEEP).unwrap();
        prop_assert_eq!(hash(&all), hash(&written(&whole, seed)), "snapshot at {}", taken);
        let (few, found) = rebuilt(&snapshot, &log, target, COMPACT).unwrap();
        prop_assert_eq!(live(&few), live(&all));
        prop_assert_eq!(found.checked.contents.revision, target.max(1));
        let is_left = |row: &Record| row.mod_revision == target || !is_superseded(row, &log, target);
        let left: Vec<_> = records(&all).into_iter().filter(is_left).collect();
        prop_assert_eq!(records(&few), left);
    }

    #[test]
    fn a_compaction_is_no_difference_and_a_missing_revision_is_one(revisions in revisions(), at: Index, seed: u64) {
        let whole = History::new(&revisions, 0);
        let last = whole.last;
        let compact = u64::try_from(at.index(usize::try_from(last + 1).unwrap())).unwrap();
        let (all, few) = (written(&whole, seed), written(&History::new(&revisions, compact), seed));
        prop_assert_eq!(open(&all).difference(&open(&few), compact).unwrap(), None);
        let short = written(&whole.until(last - 1), seed);
        for (one, other) in [(&short, &few), (&few, &short)] {
            prop_assert_eq!(open(one).difference(&open(other), compact).unwrap().is_some(), last > 1);
        }
    }

    #[test]
    fn a_gap_in_the_log_always_shows(
        revisions in revisions(), cuts: [Index; 4], seed: u64, at: Index, kind in 0..4,
    ) {
        let Cut { snapshot, mut log, target, taken, .. } = cut(&revisions, &cuts, seed);
        let is_later = |change: &Change| (taken + 1..=target).contains(&change.revision);
        let later: Vec<_> = (0..log.len()).filter(|&n| is_later(&log[n])).collect();
        prop_assume!(!later.is_empty());
        let at = later[at.index(later.len())];
        let revision = log[at].revision;
        match kind {
            0 => log.retain(|change| change.revision != revision),
            1 if later.contains(&(at + 1)) => log.swap(at, at + 1),
            2 => log.insert(at, log[at].clone()),
            _ => {
                // If the last change of a revision is missing, only the next put of the same key reveals the gap.
                let next = log[at + 1..].iter().find(|next| key(next) == key(&log[at]));
                prop_assume!(next.is_some_and(|next| is_later(next) && !next.deletes));
                drop(log.remove(at));
            }
        }
        prop_assert!(rebuilt(&snapshot, &log, target, KEEP).is_err());
        prop_assert!(rebuilt(&snapshot, &log, target, COMPACT).is_err());
    }

    #[test]
    fn a_log_of_another_history_is_refused(revisions in revisions(), cuts: [Index; 4], seed: u64, at: Index) {
        let Cut { snapshot, mut log, target, taken, compact } = cut(&revisions, &cuts, seed);
        let both: Vec<_> = (0..log.len())
            .filter(|&n| log[n].revision <= taken.min(target) && log[n].revision > compact)
            .collect();
        prop_assume!(!both.is_empty());
        let row = &mut log[both[at.index(both.len())]];
        // Changes the last byte of the key or the value.
        flip_last_bit(row);
        prop_assert!(rebuilt(&snapshot, &log, target, COMPACT).is_err());
    }
}

fn records(bytes: &[u8]) -> Vec<Record> {
    let mut records = Vec::new();
    open(bytes).records(|record| records.push(record)).unwrap();
    records
}

/// Whether the log has a later change of the same key, or this one deletes the key.
fn is_superseded(row: &Record, log: &[Change], target: u64) -> bool {
    let at = (row.mod_revision, row.sub_revision);
    let same = |change: &&Change| change.revision <= target && key(change) == row.key;
    log.iter().filter(same).any(|change| match (change.revision, change.sub) {
        later if later > at => true,
        now => now == at && row.is_deletion,
    })
}

fn key(change: &Change) -> &[u8] {
    &change.value[2..7]
}

#[test]
fn keys_at_a_revision_are_what_they_were() {
    let put = |key, size| vec![(key, Some(size))];
    let revisions = [put(1, 3), put(2, 3), put(1, 9), vec![(2, None)], put(1, 5)];
    let snapshot = written(&History::new(&revisions, 0), 7);
    let sizes = |target| {
        let (bytes, _) = rebuilt(&snapshot, &[], target, COMPACT).unwrap();
        let size = |record: &Record| (record.value.len(), record.version);
        live(&bytes).values().map(size).collect::<Vec<_>>()
    };
    assert_eq!(sizes(3), [(3, 1), (3, 1)]);
    assert_eq!(sizes(4), [(9, 2), (3, 1)]);
    assert_eq!(sizes(5), [(9, 2)]);
    assert_eq!(sizes(6), [(5, 3)]);
}

#[test]
fn rows_out_of_order_are_refused() {
    let file = tempfile::tempfile().unwrap();
    let mut builder = Builder::new(file, 4096).unwrap();
    let is_refused = |result| matches!(result, Err(build::Error::Order));
    assert!(is_refused(builder.row(b"a", b"")));
    builder.bucket(b"key").unwrap();
    builder.row(b"b", b"").unwrap();
    assert!(is_refused(builder.row(b"b", b"")) && is_refused(builder.row(b"a", b"")));
    assert!(is_refused(builder.bucket(b"key")));
}
