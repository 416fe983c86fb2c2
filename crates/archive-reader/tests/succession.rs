//! Whether an etcd succeeds the one before it: named situations, and rules for any history.

use archive::formats::layout::BackupId;
use archive::formats::lineage::Lineage;
use archive::formats::lineage::Verdict::{self, Accepted, Concurrent, Empty, Restored, Unrelated};
use archive_reader::{Sample, Thresholds, succession};
use jiff::Timestamp;
use proptest::prelude::*;
use snapshot::Record;

/// What etcd stores for puts of numbered keys.
#[derive(Clone, Debug, Default)]
struct Etcd {
    records: Vec<Record>,
    changes: u64,
    was_restored: bool,
}

impl Etcd {
    fn put(mut self, keys: impl IntoIterator<Item = u8>, value: &str) -> Self {
        for key in keys {
            self.changes += 1;
            let (key, mod_revision) = (vec![key], self.changes + 1);
            let earlier = self.records.iter().find(|it| it.key == key);
            let create_revision = earlier.map_or(mod_revision, |it| it.create_revision);
            let value = value.into();
            self.records.push(Record {
                key,
                value,
                create_revision,
                mod_revision,
                ..Record::default()
            });
        }
        self
    }

    fn compacted(mut self) -> Self {
        let all = self.records.clone();
        self.records.retain(|one| all.iter().rfind(|it| it.key == one.key) == Some(one));
        self
    }

    fn raised(self) -> Self {
        Self { changes: self.changes + 1_000_000_000, was_restored: true, ..self.compacted() }
    }

    fn sample(&self) -> Sample {
        let mut sample = Sample::default();
        self.records.iter().for_each(|record| sample.add(record));
        sample.keys = self.clone().compacted().records.len() as u64;
        sample.was_restored = self.was_restored;
        sample
    }
}

fn empty() -> Etcd {
    Etcd::default()
}

fn verdict(earlier: &Etcd, newcomer: &Etcd) -> Verdict {
    succession(&earlier.sample(), &newcomer.sample(), false)
}

#[test]
fn named_situations() {
    let past = || empty().put(0..20, "old");
    let present = || past().put(10..50, "new");
    let long = || past().put([0; 1000], "busy");
    let first_start = || empty().put([0], "ports");
    for (name, earlier, newcomer, expected) in [
        ("emptied", present(), empty(), Unrelated),
        ("emptied, and one put", present(), empty().put([0], "x"), Unrelated),
        ("emptied, and refilled further", present(), empty().put(0..200, "x"), Unrelated),
        ("emptied, and then restored", present(), empty().put([0], "x").raised(), Unrelated),
        (
            "equal only after a difference",
            present(),
            empty().put([0], "x").put(1..9, "old"),
            Unrelated,
        ),
        ("the same first start", first_start().put(1..200, "a"), first_start(), Unrelated),
        ("a longer first start", past().put(20..250, "a"), past(), Unrelated),
        ("a first start, and few keys", first_start().put(1..4, "a"), first_start(), Unrelated),
        (
            "a first start, and the same names",
            past().put(20..99, "a"),
            past().put(20..99, "b"),
            Unrelated,
        ),
        ("seeded again, after edits", past().put(0..30, "new"), past(), Unrelated),
        (
            "edits beyond the sample",
            past().put([0; 10_000], "a").put(0..20, "b"),
            past(),
            Unrelated,
        ),
        ("run on, and mostly overwritten", past(), past().put(1..20, "new").compacted(), Restored),
        ("a reverted volume", past().put(15..30, "new"), past().put([3], "x"), Restored),
        ("reverted far, after a long history", long().put(20..250, "a"), long(), Restored),
        ("restored to the first start", past().put(20..250, "a"), past().raised(), Restored),
        ("a raised revision", present(), past().raised().put([3], "x"), Restored),
        ("a later snapshot than ours", past(), present().compacted(), Restored),
        ("an older snapshot than ours", past().put(15..30, "new").compacted(), past(), Restored),
        ("all overwritten since", past().put(0..20, "new").compacted(), past().raised(), Restored),
        (
            "the same names anew",
            past().put(0..20, "new").compacted(),
            empty().put(0..20, "x"),
            Unrelated,
        ),
        ("nothing to lose", empty(), present(), Empty),
        (
            "reverted far, after a short history with a restore",
            past().raised().put(20..250, "a"),
            Etcd { was_restored: false, ..past().raised().put(20..25, "a") },
            Unrelated,
        ),
    ] {
        assert_eq!(verdict(&earlier, &newcomer), expected, "{name}");
    }
    assert_eq!(succession(&present().sample(), &past().raised().sample(), true), Concurrent);
    assert_eq!(succession(&empty().sample(), &past().sample(), true), Empty);
}

#[test]
fn a_settled_history_is_succeeded_only_with_a_sign_of_a_restore() {
    let short = || empty().put(0..20, "first start");
    let long = || short().put([0; 1000], "busy");
    for (name, settled, newcomer, expected) in [
        ("the same first start", short(), short(), Unrelated),
        ("a raised revision", short(), short().raised(), Restored),
        ("a reverted volume", long(), long(), Restored),
        ("nothing to lose", empty(), short(), Empty),
    ] {
        let verdict = Thresholds::default()
            .compare(&settled.sample(), &newcomer.sample(), false, true)
            .verdict;
        assert_eq!(verdict, expected, "{name}");
    }
}

fn id(revision: u64) -> BackupId {
    BackupId::new(revision, Timestamp::UNIX_EPOCH)
}

fn unsettled(lineage: &Lineage) -> Vec<&str> {
    lineage.unsettled().map(|earlier| earlier.uid.as_str()).collect()
}

#[test]
fn only_a_restore_of_the_real_data_or_the_user_settles_it() {
    let mut emptied = Lineage::first(id(1)).next("real", id(50), id(2));
    assert_eq!(unsettled(&emptied), ["real"], "until they are compared");
    emptied.add(0, Unrelated);
    let third = emptied.next("emptied", id(3), id(4));
    for (verdicts, left) in [
        ([Empty, Unrelated], &["real"][..]),
        ([Restored, Unrelated], &["real"]),
        ([Unrelated, Unrelated], &["emptied", "real"]),
        ([Unrelated, Restored], &[]),
        ([Concurrent, Restored], &["emptied"]),
        ([Accepted, Accepted], &[]),
    ] {
        let mut judged = third.clone();
        let markers = verdicts.into_iter().enumerate().map(|(at, it)| judged.add(at, it)).collect();
        assert_eq!(unsettled(&judged), left, "{verdicts:?}");
        assert_eq!(third.clone().with_markers(&markers), judged);
    }
}

fn keys() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(0..30_u8, 1..40)
}

fn maybe_compacted(etcd: Etcd, compacts: bool) -> Etcd {
    if compacts { etcd.compacted() } else { etcd }
}

proptest! {
    #[test]
    fn a_restore_succeeds_if_it_shows_or_keeps_half_of_the_values(shared in keys(), undone in keys(), new in keys(), compacts: [bool; 2]) {
        let point = empty().put(shared, "shared");
        let earlier = point.clone().put(undone, "undone");
        // Without a sign of the restore, it looks like a first start.
        let kept = earlier.clone().compacted().records.iter().filter(|it| it.value == b"shared").count();
        let reverted = if 2 * (kept as u64) < earlier.sample().keys { Unrelated } else { Restored };
        prop_assert_eq!(verdict(&earlier, &point.clone().put(new.clone(), "new")), reverted);
        let raised = maybe_compacted(point.raised().put(new, "new"), compacts[0]);
        prop_assert_eq!(verdict(&maybe_compacted(earlier, compacts[1]), &raised), Restored);
    }

    #[test]
    fn an_etcd_that_started_empty_never_succeeds(old in keys(), new in keys(), compacts: [bool; 2]) {
        let earlier = maybe_compacted(empty().put(old, "old"), compacts[0]);
        let newcomer = maybe_compacted(empty().put(new, "new"), compacts[1]);
        prop_assert_eq!(verdict(&earlier, &newcomer), Unrelated);
    }

    #[test]
    fn no_number_of_mishaps_hides_the_real_data(had_keys in prop::collection::vec(any::<bool>(), 0..60)) {
        let mut lineage = Lineage::first(id(1)).next("real", id(50), id(2));
        for had_keys in had_keys {
            lineage = lineage.next("mishap", id(3), id(4));
            lineage.add(0, if had_keys { Unrelated } else { Empty });
        }
        prop_assert_eq!(unsettled(&lineage).pop(), Some("real"));
        prop_assert!(lineage.earlier.len() <= 21);
    }
}
