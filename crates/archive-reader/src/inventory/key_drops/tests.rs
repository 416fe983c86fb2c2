use archive::base::digest::Digest;
use archive::formats::manifest::{Follows, Manifest};
use archive::listing::catalogue::Committed;
use proptest::prelude::*;

use super::*;

const MANIFEST: &[u8] = include_bytes!(
    "../../../../../backup-sidecar/tests/golden/archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json"
);

/// Takes backups with these UIDs, revisions and counts in turn. Returns them newest first.
fn taken(backups: &[(&str, u64, Option<u64>)]) -> Vec<Backup> {
    let (mut all, mut follows) = (Vec::new(), Follows::default());
    for (second, &(uid, revision, keys)) in (0..).zip(backups) {
        let archive = ArchivePath::new("shop", "kv", uid).unwrap();
        let mut manifest = Manifest::from_bytes("golden", MANIFEST).unwrap();
        manifest.id = BackupId::new(revision, Timestamp::from_second(second).unwrap());
        manifest.counts.live_keys = keys;
        let mut backup =
            Backup::new("", &archive, &Committed { manifest, digest: Digest::of(b"") });
        backup.follows = Some(follows.clone());
        follows.add_backup(&archive, backup.id);
        all.insert(0, backup);
    }
    all
}

fn counts(backups: &[Backup]) -> Vec<(u64, u64)> {
    key_drops(backups).iter().map(|it| (it.earlier.keys, it.later.keys)).collect()
}

#[test]
fn a_drop_leaves_under_half_of_the_keys_and_takes_at_least_a_hundred() {
    for (before, after, is_drop) in [
        (205, 5, true),
        (1000, 499, true),
        (1000, 500, false),
        (1001, 500, true),
        (100, 0, true),
        (99, 0, false),
        (150, 51, false),
        (5, 205, false),
    ] {
        let backups = taken(&[("a", 1, Some(before)), ("a", 2, Some(after))]);
        assert_eq!(!counts(&backups).is_empty(), is_drop, "{before} to {after}");
    }
}

#[test]
fn a_backup_that_is_damaged_or_has_no_count_neither_causes_nor_hides_a_drop() {
    let mut backups =
        taken(&[("a", 1, Some(205)), ("a", 2, None), ("a", 3, Some(7)), ("a", 4, Some(5))]);
    assert_eq!(counts(&backups), [(205, 7)]);
    backups[1].stored.damaged = Some("its data is missing".into());
    assert_eq!(counts(&backups), [(205, 5)]);
    assert_eq!(counts(&taken(&[("a", 1, Some(205)), ("a", 2, None), ("a", 3, Some(205))])), []);
}

#[test]
fn an_emptied_etcd_has_one_drop_in_whichever_archive_it_lands() {
    for uid in ["a", "b"] {
        let mut backups = taken(&[("a", 300, Some(205)), (uid, 2, Some(1)), (uid, 3, Some(2))]);
        assert_eq!(counts(&backups), [(205, 1)], "{uid}");
        if uid == "a" {
            // The order of a catalog.
            backups.sort_by_key(|it| std::cmp::Reverse(it.id));
            assert_eq!(counts(&backups), [(205, 1)]);
        }
    }
}

#[test]
fn other_running_clusters_are_not_compared() {
    let turns = [("big", 1, Some(900)), ("small", 1, Some(5)), ("big", 2, Some(900))];
    assert_eq!(counts(&taken(&turns)), []);
    let mut two_names = taken(&turns[..2]);
    two_names[0].archive = ArchivePath::new("shop", "other", "small").unwrap();
    assert_eq!(counts(&two_names), []);
}

#[test]
fn a_drop_outlasts_the_first_backup_after_it() {
    let mut backups = taken(&[("a", 1, Some(205)), ("a", 2, Some(5)), ("a", 3, Some(6))]);
    assert!(key_drops(&backups)[0].is_consecutive);
    backups.remove(1);
    assert_eq!(counts(&backups), [(205, 6)]);
    assert!(!key_drops(&backups)[0].is_consecutive);
}

proptest! {
    #[test]
    fn each_drop_is_found_once_whatever_the_revisions_and_restores(
        steps in prop::collection::vec((any::<bool>(), 1..50_u64, 0..400_u64), 1..12),
    ) {
        let mut uid = String::from("a");
        let mut backups = Vec::new();
        for (is_restored, revision, keys) in steps {
            uid.extend(is_restored.then_some('a'));
            backups.push((uid.clone(), revision, keys));
        }
        let pairs = backups.windows(2).map(|pair| (pair[0].2, pair[1].2));
        let expected: Vec<_> =
            pairs.filter(|(before, after)| after * 2 < *before && after + 100 <= *before).collect();
        let backups: Vec<_> = backups.iter().map(|it| (it.0.as_str(), it.1, Some(it.2))).collect();
        prop_assert_eq!(counts(&taken(&backups)), expected);
    }
}
