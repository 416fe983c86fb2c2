use std::sync::Arc;

use archive::base::digest::Digest;
use archive::deleting::retention::{Fate, Policy};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::lineage::{Lineage, Verdict};
use archive::formats::log::{Listed, PieceName, Run, RunId};
use archive::formats::manifest::{Follows, Manifest};
use archive::listing::catalogue::Committed;
use archive::listing::inventory::{Contents, StoredRun, Usability};
use jiff::Timestamp;
use proptest::prelude::*;

use super::*;
use crate::inventory::backup::Backup;
use crate::inventory::backup_order::newest_first;
use crate::{Rules, divergence};

const MANIFEST: &[u8] = include_bytes!(
    "../../../../../backup-sidecar/tests/golden/archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json"
);

fn path(uid: &str) -> ArchivePath {
    ArchivePath::new("shop", "kv", uid).unwrap()
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// A backup by a writer that has seen these backups. `None` is an earlier release.
fn backup(uid: &str, revision: u64, second: i64, seen: Option<&[&Backup]>) -> Backup {
    let mut manifest = Manifest::from_bytes("golden", MANIFEST).unwrap();
    manifest.id = BackupId::new(revision, at(second));
    if let Some(seen) = seen {
        let mut follows = Follows::default();
        for one in seen {
            follows.add_backup(&one.archive, one.id);
        }
        manifest.follows = Some(follows).into();
    }
    Backup::new("", &path(uid), &Committed { manifest, digest: Digest::of(b"") })
}

fn store(backups: &[&Backup]) -> Inventory {
    let mut inventory = Inventory::default();
    let mut by_time: Vec<_> = backups.iter().map(|one| Arc::new((*one).clone())).collect();
    by_time.sort_by_key(|one| std::cmp::Reverse(one.id.start()));
    inventory.archives =
        backups.iter().map(|it| (it.archive.clone(), Contents::default())).collect();
    inventory.catalog.backups = newest_first(by_time, |one| one);
    inventory
}

fn add_log(inventory: &mut Inventory, uid: &str, last: u64, second: i64, usability: Usability) {
    let name = PieceName { first: last, last, time: at(second) };
    let pieces = vec![Listed { name, size: 1, modified: name.time }];
    let mut run = StoredRun::new(Run { id: RunId::new(name.time, 1), info: None, pieces });
    run.usability = usability;
    inventory.archives.entry(path(uid)).or_default().runs.push(run);
}

fn kinds(held: &Backup, inventories: &[Inventory]) -> Vec<LaterKind> {
    later(&Held::of_backup(held), inventories).iter().map(|one| one.kind).collect()
}

proptest! {
    #[test]
    fn backups_are_in_the_order_of_their_writing_whatever_the_clocks_say(
        writes in prop::collection::vec((0..4_u8, 0..1000_i64), 1..12),
    ) {
        let mut written: Vec<Backup> = Vec::new();
        for (revision, (uid, second)) in (1..).zip(writes) {
            let seen: Vec<_> = written.iter().collect();
            let next = backup(&uid.to_string(), revision, second, Some(&seen));
            written.push(next);
        }
        let inventory = store(&written.iter().collect::<Vec<_>>());
        let listed: Vec<_> = inventory.catalog.backups.iter().rev().map(|one| one.id).collect();
        prop_assert_eq!(listed, written.iter().map(|one| one.id).collect::<Vec<_>>());
        for kind in kinds(written.last().unwrap(), &[inventory]) {
            prop_assert!(matches!(kind, LaterKind::Concurrent(_)));
        }
    }
}

#[test]
fn one_record_orders_a_backup_of_an_earlier_release() {
    let old = backup("a", 90, 900, None);
    let new = backup("b", 2, 100, Some(&[&old]));
    let both = [store(&[&old, &new])];
    assert_eq!(both[0].catalog.backups[0].id, new.id);
    assert_eq!(kinds(&new, &both), []);
    assert_eq!(kinds(&old, &both), [LaterKind::Backup(new.id)]);
}

#[test]
fn without_records_the_clock_decides_and_a_higher_revision_is_a_doubt() {
    let newer = backup("b", 50, 200, None);
    for (revision, expected) in [(40, 0), (60, 1)] {
        let older = backup("a", revision, 100, None);
        let both = [store(&[&older, &newer])];
        assert_eq!(both[0].catalog.backups[0].id, newer.id);
        assert_eq!(kinds(&newer, &both), vec![LaterKind::Unordered(older.id); expected]);
    }
}

#[test]
fn a_writer_in_an_empty_store_is_not_outranked_by_a_longer_history_in_another() {
    let first = backup("a", 1, 100, Some(&[]));
    let second = backup("b", 2, 200, Some(&[&first]));
    let alone = backup("c", 3, 300, Some(&[]));
    assert_eq!(store(&[&first, &second, &alone]).catalog.backups[0].id, alone.id);
    let stores = [store(&[&alone]), store(&[&second])];
    assert_eq!(kinds(&alone, &stores), []);
    assert_eq!(kinds(&second, &stores), [LaterKind::Backup(alone.id)]);
}

#[test]
fn the_log_of_a_lost_store_is_a_doubt_only_if_its_time_or_its_revision_is_later() {
    let old = backup("a", 5, 100, Some(&[]));
    let new = backup("b", 1000, 500, Some(&[]));
    for (last, second, expected) in [
        (9, 200, None),
        (9, 900, Some(LaterKind::Log)),
        (1001, 200, Some(LaterKind::Unordered(old.id))),
    ] {
        let mut inventory = store(&[&old, &new]);
        add_log(&mut inventory, "a", last, second, Usability::Usable);
        assert_eq!(kinds(&new, &[inventory]), Vec::from_iter(expected), "{last} {second}");
    }
}

/// As after a rebuild from the copy, when the first store is new.
#[test]
fn a_log_that_the_writer_has_not_listed_is_later_only_by_its_time_or_its_revision() {
    let old = backup("a", 5, 100, Some(&[]));
    let mut new = backup("b", 1000, 500, Some(&[]));
    new.follows.as_mut().unwrap().add_copied_backup(&old.archive, old.id);
    for (last, second, expected) in [(9, 200, 0), (9, 900, 1), (1001, 200, 1), (5, 900, 0)] {
        let mut inventory = store(&[&old, &new]);
        add_log(&mut inventory, "a", last, second, Usability::Usable);
        assert_eq!(kinds(&new, &[inventory]), vec![LaterKind::Log; expected], "{last} {second}");
    }
}

#[test]
fn a_partly_listed_log_is_later_if_it_has_grown_since_the_backup_began() {
    let old = backup("a", 5, 100, Some(&[]));
    let mut new = backup("b", 1000, 500, None);
    let log = serde_json::json!({"run": RunId::new(at(100), 1), "revision": 7});
    let seen =
        serde_json::json!({"a": {"backup": old.id, "revision": 7, "log": log, "logUnknown": true}});
    new.follows = Some(serde_json::from_value(seen).unwrap());
    let mut held = Held::of_backup(&new);
    held.time = Some(at(900));
    for (second, expected) in [(400, 0), (600, 1)] {
        let mut inventory = store(&[&old, &new]);
        add_log(&mut inventory, "a", 9, second, Usability::Usable);
        assert_eq!(later(&held, &[inventory]).len(), expected, "{second}");
    }
}

/// A last write before a hibernation reaches the backup, but not the log.
#[test]
fn an_unlisted_log_that_lags_behind_its_backup_is_later_only_by_its_time() {
    let old = backup("a", 5, 100, Some(&[]));
    let mut new = backup("b", 1000, 500, Some(&[]));
    new.follows.as_mut().unwrap().add_copied_backup(&old.archive, old.id);
    for (second, expected) in [(90, 0), (110, 0), (900, 1)] {
        let mut inventory = store(&[&old, &new]);
        add_log(&mut inventory, "a", 4, second, Usability::Usable);
        assert_eq!(kinds(&new, &[inventory]).len(), expected, "{second}");
    }
}

#[test]
fn a_backup_into_a_store_with_both_archives_ends_the_doubt() {
    let old = backup("a", 90, 100, Some(&[]));
    let alone = backup("b", 2, 200, Some(&[]));
    assert_eq!(kinds(&alone, &[store(&[&old, &alone])]), [LaterKind::Unordered(old.id)]);
    let next = backup("b", 2, 300, Some(&[&old, &alone]));
    assert_eq!(kinds(&next, &[store(&[&old, &alone, &next])]), []);
}

/// Whether the last of these backups, each with its UID and time, has a concurrent cluster.
fn is_concurrent(writes: &[(&str, i64)]) -> bool {
    let mut written: Vec<Backup> = Vec::new();
    for (revision, (uid, second)) in (1..).zip(writes) {
        let seen: Vec<_> = written.iter().collect();
        let next = backup(uid, revision, *second, Some(&seen));
        written.push(next);
    }
    let inventory = store(&written.iter().collect::<Vec<_>>());
    matches!(kinds(written.last().unwrap(), &[inventory])[..], [LaterKind::Concurrent(_)])
}

#[test]
fn clusters_are_concurrent_only_while_both_keep_taking_backups() {
    assert!(!is_concurrent(&[("a", 0), ("b", 10)]));
    assert!(is_concurrent(&[("a", 0), ("b", 10), ("a", 20)]));
    assert!(!is_concurrent(&[("a", 0), ("b", 10), ("b", 90), ("a", 91), ("a", 92)]));
    let slower = |last| [("b", 0), ("a", 10), ("b", 100), ("a", 110), ("a", last)];
    assert!(is_concurrent(&slower(190)));
    assert!(!is_concurrent(&slower(310)));
}

/// The findings for the last of these backups. `p` is production, and `t` is another etcd that gets this UID and verdict.
fn after_a_test_restore(turns: &str, uid: &str, verdict: Verdict) -> usize {
    let (mut written, mut lineage) = (Vec::<Backup>::new(), None);
    for (second, turn) in (1..).zip(turns.chars()) {
        let seen: Vec<_> = written.iter().collect();
        let mut next = backup(if turn == 'p' { "production" } else { uid }, 7, second, Some(&seen));
        if turn == 't' {
            let last = written.last().unwrap().id;
            let lineage = lineage
                .get_or_insert_with(|| Lineage::first(last).next("production", last, next.id));
            lineage.add(0, verdict);
            next.lineage = Some(lineage.clone());
        }
        written.push(next);
    }
    kinds(written.last().unwrap(), &[store(&written.iter().collect::<Vec<_>>())]).len()
}

#[test]
fn one_backup_of_the_right_etcd_ends_the_doubt_unless_the_two_have_taken_turns() {
    for (turns, uid, verdict, findings) in [
        ("ptp", "etcd-1", Verdict::Concurrent, 0),
        ("ptp", "etcd-1", Verdict::Unrelated, 0),
        ("ptp", "chosen", Verdict::Concurrent, 0),
        ("pptttp", "etcd-1", Verdict::Concurrent, 0),
        ("pttp", "chosen", Verdict::Concurrent, 1),
        ("ptptp", "etcd-1", Verdict::Concurrent, 1),
        ("ptpttp", "etcd-1", Verdict::Concurrent, 1),
        // The other etcd has rightly replaced production, so the returning one may be the mistake.
        ("ptp", "etcd-1", Verdict::Restored, 1),
        ("ptp", "etcd-1", Verdict::Accepted, 1),
    ] {
        assert_eq!(
            after_a_test_restore(turns, uid, verdict),
            findings,
            "{turns} {uid} {verdict:?}"
        );
    }
}

#[test]
fn its_log_shows_whether_the_other_cluster_still_runs() {
    let first = backup("a", 1, 100, Some(&[]));
    let other = backup("b", 7, 200, Some(&[&first]));
    let again = backup("a", 2, 300, Some(&[&first, &other]));
    for (last, second, expected) in [
        (7, 250, None),
        (8, 250, Some(LaterKind::Log)),
        (7, 350, Some(LaterKind::Concurrent(other.id))),
    ] {
        let mut inventory = store(&[&first, &other, &again]);
        add_log(&mut inventory, "b", last, second, Usability::Usable);
        assert_eq!(kinds(&again, &[inventory]), Vec::from_iter(expected), "{last} {second}");
    }
}

#[test]
fn a_log_is_later_if_it_has_grown_since_the_backup_whatever_its_time() {
    let old = backup("a", 5, 100, None);
    let new = backup("b", 1000, 500, Some(&[&old]));
    for (uid, last, second, usability, expected) in [
        ("a", 5, 900, Usability::Usable, None),
        ("a", 6, 200, Usability::Usable, Some(LaterKind::Log)),
        ("b", 1001, 200, Usability::Usable, Some(LaterKind::Log)),
        ("b", 1000, 900, Usability::Unsigned, None),
        ("b", 1001, 200, Usability::Unsigned, Some(LaterKind::UnsignedLog(None))),
        ("c", 2, 200, Usability::Usable, Some(LaterKind::LogWithoutBackup)),
    ] {
        let mut inventory = store(&[&old, &new]);
        add_log(&mut inventory, uid, last, second, usability);
        assert_eq!(kinds(&new, &[inventory]), Vec::from_iter(expected), "{uid} {last}");
    }
}

#[test]
fn everything_of_the_name_is_later_than_an_empty_cluster() {
    let old = backup("a", 5, 100, None);
    let stores = [store(&[&old])];
    let found = later(&Held::nothing(&path("new")), &stores);
    assert!(found[0].to_string().ends_with("select it with --uid a"), "{found:?}");
    let other = ArchivePath::new("shop", "other", "new").unwrap();
    assert_eq!(later(&Held::nothing(&other), &stores), []);
}

#[test]
fn a_second_cluster_that_may_be_running_does_not_hide_its_later_changes() {
    let first = backup("a", 4, 10, Some(&[]));
    let other = backup("b", 10, 20, Some(&[&first]));
    let held = backup("a", 10, 30, Some(&[&first, &other]));
    let mut inventory = store(&[&first, &other, &held]);
    add_log(&mut inventory, "b", 12, 40, Usability::Usable);
    assert_eq!(kinds(&held, &[inventory]), [LaterKind::Log, LaterKind::Concurrent(other.id)]);
}

#[test]
fn an_etcd_with_lower_revisions_in_another_archive_is_later_unless_the_writer_has_seen_it() {
    let replaced = backup("served", 30, 10, Some(&[]));
    let lower = backup("served", 1, 20, Some(&[&replaced]));
    // Its clock is ahead, so only its record can tell.
    let before = backup("other", 40, 9000, Some(&[&replaced]));
    let after = backup("other", 40, 9000, Some(&[&replaced, &lower]));
    let with = |held: &Backup| {
        let mut inventory = store(&[&replaced, &lower, held]);
        inventory.archives.get_mut(&path("served")).unwrap().last_started = Some(lower.id);
        inventory
    };
    let found = [LaterKind::LowerRevisions(Some(lower.id))];
    assert_eq!(kinds(&before, &[with(&before)]), found);
    assert_eq!(kinds(&after, &[with(&after)]), []);
    // A change may be dated before its backup, whose ID must differ from the last one's.
    for second in [25, 19] {
        let mut logged = with(&after);
        add_log(&mut logged, "served", 2, second, Usability::Usable);
        assert_eq!(kinds(&after, &[logged]), found, "{second}");
    }
    for (revision, expected) in [(30, &found[..]), (40, &[])] {
        let mut idle = with(&after);
        add_log(&mut idle, "served", revision, 5, Usability::Usable);
        idle.archives.get_mut(&path("served")).unwrap().runs[0].run.pieces[0].name.first += 1;
        assert_eq!(kinds(&after, &[idle]), expected, "{revision}");
    }
}

#[test]
fn a_new_etcd_that_has_reached_exactly_the_seen_revision_is_later() {
    let replaced = backup("served", 3, 10, Some(&[]));
    let held = backup("other", 3, 20, Some(&[&replaced]));
    let lower = backup("served", 1, 30, Some(&[&replaced, &held]));
    let mut inventory = store(&[&replaced, &lower, &held]);
    inventory.archives.get_mut(&path("served")).unwrap().last_started = Some(lower.id);
    add_log(&mut inventory, "served", 3, 31, Usability::Usable);
    assert_eq!(kinds(&held, &[inventory]), [LaterKind::LowerRevisions(Some(lower.id))]);
}

#[test]
fn after_the_clock_went_back_a_lower_backup_is_later_if_its_writer_has_seen_the_held_one() {
    let replaced = backup("served", 3, 9000, Some(&[]));
    let held = backup("other", 3, 9010, Some(&[&replaced]));
    let with = |held: &Backup, others: &[&Backup]| {
        let mut inventory = store(&[&[&replaced, held], others].concat());
        // The backups of an archive are listed by revision.
        inventory.catalog.backups.sort_by_key(|one| std::cmp::Reverse(one.id));
        inventory.archives.get_mut(&path("served")).unwrap().last_started = Some(replaced.id);
        inventory
    };
    let earlier = backup("served", 1, 20, Some(&[]));
    assert_eq!(kinds(&held, &[with(&held, &[&earlier])]), []);

    let lower = backup("served", 1, 30, Some(&[&replaced, &held]));
    let mut inventory = with(&held, &[&earlier, &lower]);
    add_log(&mut inventory, "served", 3, 31, Usability::Usable);
    let found = later(&Held::of_backup(&held), &[inventory]);
    let found: Vec<_> = found.iter().map(|one| (one.kind, one.revision)).collect();
    assert_eq!(found, [(LaterKind::LowerRevisions(Some(lower.id)), 3)]);

    let emptied_again = backup("served", 0, 40, Some(&[&replaced, &held, &lower]));
    let found = kinds(&held, &[with(&held, &[&lower, &emptied_again])]);
    assert_eq!(found, [LaterKind::LowerRevisions(Some(emptied_again.id))]);

    // Its record names a higher ID than that of `last`, but one that is older.
    let last = backup("other", 2, 9020, Some(&[&replaced, &held, &lower]));
    let found = kinds(&last, &[with(&last, &[&held, &lower])]);
    assert!(!found.contains(&LaterKind::LowerRevisions(Some(lower.id))), "{found:?}");
}

#[test]
fn an_etcd_with_lower_revisions_in_the_own_archive_is_later_but_a_backup_from_the_future_is_not() {
    let with = |held: &Backup, last: &Backup| {
        let mut inventory = store(&[held, last]);
        inventory.archives.get_mut(&path("a")).unwrap().last_started = Some(last.id);
        inventory
    };
    let held = backup("a", 30, 10, Some(&[]));
    let lower = backup("a", 1, 20, Some(&[&held]));
    assert_eq!(kinds(&held, &[with(&held, &lower)]), [LaterKind::LowerRevisions(Some(lower.id))]);

    let future = backup("a", 1, 9000, Some(&[]));
    let held = backup("a", 30, 10, Some(&[&future]));
    assert_eq!(kinds(&held, &[with(&held, &future)]), []);
}

#[test]
fn without_a_record_the_own_log_must_be_both_higher_and_dated_later() {
    let held = backup("a", 30, 100, None);
    for (situation, last, second, expected) in [
        ("new changes", 31, 110, Some(LaterKind::Log)),
        ("a piece that lags behind the backup", 29, 110, None),
        ("the log from before a restore", 90, 50, None),
    ] {
        let mut inventory = store(&[&held]);
        add_log(&mut inventory, "a", last, second, Usability::Usable);
        assert_eq!(kinds(&held, &[inventory]), Vec::from_iter(expected), "{situation}");
    }
}

#[test]
fn a_merged_piece_with_the_highest_seen_revision_is_not_later() {
    let old = backup("a", 30, 10, Some(&[]));
    let held = backup("b", 40, 100, Some(&[&old]));
    let mut inventory = store(&[&old, &held]);
    add_log(&mut inventory, "a", 30, 200, Usability::Usable);
    assert_eq!(kinds(&held, &[inventory]), []);
}

#[test]
fn a_backup_without_a_manifest_is_later_by_its_start() {
    let held = backup("a", 30, 100, Some(&[]));
    for (second, expected) in [(90, None), (110, Some(LaterKind::Incomplete(at(110))))] {
        let mut inventory = store(&[&held]);
        inventory.archives.get_mut(&path("a")).unwrap().incomplete.extend([at(second)]);
        assert_eq!(kinds(&held, &[inventory]), Vec::from_iter(expected));
    }
}

#[test]
fn an_emptied_etcd_is_doubted_in_a_copy_that_lacks_the_history_just_before_it() {
    let original = backup("original", 5, 100, None);
    let restored = backup("restored", 9, 200, None).id;
    let mut emptied = backup("emptied", 2, 300, None);
    let mut lineage = Lineage::first(original.id).next("original", original.id, restored);
    lineage.add(0, Verdict::Restored);
    let mut lineage = lineage.next("restored", restored, emptied.id);
    lineage.add(1, Verdict::Unrelated);
    for (verdict, expected) in [(Verdict::Unrelated, Some(original.id)), (Verdict::Accepted, None)]
    {
        lineage.add(0, verdict);
        emptied.lineage = Some(lineage.clone());
        let found = store(&[&original, &emptied]).unsettled(&emptied).pop();
        assert_eq!(found.map(|it| it.backup), expected, "{verdict:?}");
    }
}

/// Two backups before a volume was reverted, and two after it, which begin at this revision.
fn around_a_revert(revision: u64) -> [Backup; 4] {
    let first = backup("a", 10, 100, Some(&[]));
    let abandoned = backup("a", 30, 200, Some(&[&first]));
    let mut reverted = backup("a", revision, 300, Some(&[&abandoned]));
    let mut present = backup("a", revision + 1, 400, Some(&[&abandoned, &reverted]));
    reverted.lineage = Some(Lineage::first(first.id).next("a", abandoned.id, reverted.id));
    present.lineage.clone_from(&reverted.lineage);
    [first, abandoned, reverted, present]
}

#[test]
fn a_reverted_volume_is_a_divergence_until_it_is_accepted_or_the_earlier_history_is_deleted() {
    let found = |backups: &[&Backup]| divergence(&store(backups).catalog.backups);
    for revision in [11, 40] {
        let [first, abandoned, reverted, mut present] = around_a_revert(revision);
        assert_eq!(found(&[&first, &abandoned]), None);

        let message = found(&[&first, &abandoned, &reverted, &present]).unwrap();
        for part in [
            format!("before {}", reverted.id.start()),
            format!("earlier timeline is backup {}", abandoned.id),
            format!("present one is backup {}", present.id),
        ] {
            assert!(message.contains(&part), "{message}");
        }

        assert_eq!(found(&[&reverted, &present]), None);
        present.lineage.as_mut().unwrap().add(0, Verdict::Accepted);
        assert_eq!(found(&[&first, &abandoned, &reverted, &present]), None);
    }
}

#[test]
fn keep_last_1_keeps_the_last_backup_of_both_histories_of_a_reverted_volume() {
    let rules = Rules::new(Policy { keep_last: Some(1), ..Policy::default() }, at(1_000_000));
    for revision in [11, 40] {
        let [first, abandoned, reverted, present] = around_a_revert(revision);
        let decision = store(&[&first, &abandoned, &reverted, &present]).decide(&rules);
        let kept = decision.verdicts.iter().filter(|(_, verdict)| verdict.fate == Fate::Keep);
        let mut kept: Vec<_> = kept.map(|(backup, _)| backup.id).collect();
        kept.sort_by_key(BackupId::start);
        assert_eq!(kept, [abandoned.id, present.id], "from revision {revision}");
    }
}

#[test]
fn writes_that_a_rehearsal_has_only_seen_are_reported_and_kept() {
    for (restored, expected) in [(5, vec![LaterKind::OtherBranch]), (9, vec![])] {
        let production = backup("a", 9, 100, Some(&[]));
        let mut rehearsal = backup("b", 1000, 200, Some(&[&production]));
        rehearsal.ancestry.get_or_insert_default().ancestors.raise("a", restored);
        let both = [store(&[&production, &rehearsal])];
        assert_eq!(kinds(&rehearsal, &both), expected);
        let policy = Policy { keep_last: Some(1), ..Policy::default() };
        assert_eq!(
            both[0].decide(&Rules::new(policy, at(1_000_000))).verdicts[1].1.fate,
            Fate::Keep
        );
    }
}

#[test]
fn a_later_backup_of_declined_data_is_not_reported() {
    let mut production = backup("a", 9, 100, Some(&[]));
    production.ancestry.get_or_insert_default().declined.raise("b", 1000);
    for (revision, findings) in [(1000, 0), (1001, 1)] {
        let rehearsal = backup("b", revision, 200, Some(&[&production]));
        assert_eq!(kinds(&production, &[store(&[&production, &rehearsal])]).len(), findings);
    }
}

#[test]
fn a_provisional_backup_never_stands_in_for_a_history_that_only_the_copy_has() {
    let real = backup("etcd", 9, 100, None);
    for second in [99, 100, 101] {
        let mut emptied = backup("etcd", 1, second, None);
        let mut provisional = Lineage::first(emptied.id);
        provisional.is_provisional = true;
        emptied.lineage = Some(provisional);
        let mut retried = backup("etcd-2", 1, 200, None);
        let mut complete = Lineage::first(real.id).next("etcd", real.id, retried.id);
        complete.earlier[0].is_in_copy = true;
        retried.lineage = Some(complete);

        let last =
            |stored: &[&Backup]| store(stored).last_of(&retried, "etcd", real.id).map(|it| it.id);
        assert_eq!(last(&[&emptied, &retried]), None, "{second}");
        assert_eq!(last(&[&real, &emptied, &retried]), Some(real.id), "{second}");
    }
}
