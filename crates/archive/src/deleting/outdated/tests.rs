//! A backup's folder does not grow with its age, and what a listing says about the backup stays the same.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use futures::TryStreamExt;

use super::*;
use crate::base::key::Key;
use crate::deleting::{abandoned, keep};
use crate::fixture::{self, archive, at};
use crate::formats::layout::{BackupId, ObjectPath, clock_probe};
use crate::listing::catalogue::{self, Listed};
use crate::stores::Timeouts;
use crate::stores::files::Files;

/// One record of each kind.
fn records(id: BackupId, time: Timestamp) -> [Key; 6] {
    let keys = [
        archive().verification(id, time, true),
        archive().verification(id, time, false),
        archive().drill(id, time, true),
        archive().drill(id, time, false),
        archive().wanted(id, time),
        clock_probe(&archive().backup(id.start()).unwrap(), time),
    ];
    keys.map(Result::unwrap)
}

fn write_at(root: &Path, key: &Key, time: Timestamp) {
    File::create(root.join(key.as_str())).unwrap().set_modified(time.into()).unwrap();
}

#[tokio::test]
async fn a_backup_that_is_checked_every_month_has_as_many_objects_after_a_year() {
    let root = tempfile::tempdir().unwrap();
    let store = Files::open(root.path(), Timeouts::default()).await.unwrap();
    let id = fixture::store(&store, 7, "10:00:00").await;
    keep::begin(&store, &archive(), id).await.unwrap();
    let folder = archive().folder().unwrap();

    for month in 1..=12 {
        let now = id.start() + SignedDuration::from_hours(24 * 30 * month);
        for key in records(id, now) {
            write_at(root.path(), &key, now);
        }
        let found = abandoned::find(&store, &folder, now).await.unwrap();
        assert!(found.is_empty(), "records do not count as abandoned uploads");
        assert_eq!(abandoned::remove(&store, &found).await, Ok(0));

        let left: Vec<Key> = store.list(&folder).map_ok(|it| it.key).try_collect().await.unwrap();
        assert!(records(id, now).iter().all(|key| left.contains(key)), "{left:?}");
        // The others are the attempt, the data, the manifest and the mark of `keep`.
        assert_eq!(left.len(), 6 + 4, "{left:?}");
    }
    assert!(catalogue::list(&store, &archive()).await.unwrap()[0].is_kept);
}

fn folder_of(entries: &[Entry]) -> Folder {
    let with_kind = |entry: &Entry| (ObjectPath::parse(&entry.key).unwrap().kind, entry.clone());
    Folder { entries: entries.iter().map(with_kind).collect() }
}

/// What a listing says about the backup, and whether it has ever passed a drill.
fn state(id: BackupId, entries: &[Entry]) -> (Listed, bool) {
    let folders = BTreeMap::from([((archive(), id.start()), folder_of(entries))]);
    let listed = catalogue::backups_in(folders).remove(0);
    let has_passed = listed.drills().any(|(_, has_passed)| has_passed);
    (Listed { others: Vec::new(), ..listed }, has_passed)
}

#[test]
fn no_deletion_changes_the_state_of_a_backup_whatever_the_clocks_say() {
    let (mut random, mut deleted) = (fastrand::Rng::with_seed(1), 0);
    let id = BackupId::new(7, at("10:00:00"));
    let entry = |key, modified| Entry { key, size: 3, modified };
    for _ in 0..200 {
        let mut entries = vec![entry(archive().manifest(id).unwrap(), id.start())];
        if random.bool() {
            entries.push(entry(archive().wanted(id, FOR_GOOD).unwrap(), id.start()));
        }
        for _ in 0..random.usize(..30) {
            let mut time = || id.start() + SignedDuration::from_hours(random.i64(0..200));
            let (named, modified) = (time(), time());
            let key = random.choice(records(id, named)).unwrap();
            if entries.iter().all(|other| other.key != key) {
                entries.push(entry(key, modified));
            }
        }
        let before = state(id, &entries);

        let outdated = find(&folder_of(&entries));

        entries.retain(|entry| !outdated.contains(entry));
        assert_eq!(state(id, &entries), before, "without {outdated:?}");
        deleted += outdated.len();
    }
    assert!(deleted > 100, "only {deleted} records were outdated");
}
