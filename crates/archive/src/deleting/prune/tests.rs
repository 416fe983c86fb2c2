//! Which backups are deleted, in which order, and what a crash leaves behind.

use std::sync::Mutex;

use super::*;
use crate::deleting::abandoned;
use crate::fixture;
use crate::hooked::{Call, Hook, Hooked};
use crate::stores::objects::Objects;

/// Refuses some deletions and records the names of all objects to delete.
#[derive(Debug)]
struct Stubborn {
    refuses: Mutex<Vec<(&'static str, Error)>>,
    asked: Mutex<Vec<String>>,
}

impl Stubborn {
    fn store(refuses: Vec<(&'static str, Error)>) -> Hooked<Self> {
        Hooked::new(Self { refuses: Mutex::new(refuses), asked: Mutex::default() })
    }

    fn refusal(&self, name: &str) -> Option<Error> {
        let mut refuses = self.refuses.lock().unwrap();
        let at = refuses.iter().position(|(part, _)| name.contains(part))?;
        Some(refuses.remove(at).1)
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }
}

impl Hook for Stubborn {
    fn before(&self, call: Call<'_>) -> Result<()> {
        let Call::Delete(key) = call else { return Ok(()) };
        let name = key.as_str().rsplit('/').next().unwrap();
        self.asked.lock().unwrap().push(name.to_owned());
        self.refusal(name).map_or(Ok(()), Err)
    }
}

fn down() -> Error {
    Error::Unavailable("down".to_owned())
}

async fn listed(store: &dyn Store) -> Vec<Listed> {
    catalogue::list(store, &fixture::archive()).await.unwrap()
}

async fn objects(store: &dyn Store) -> usize {
    store.list(&fixture::archive().folder().unwrap()).count().await
}

#[tokio::test]
async fn the_manifest_goes_first_and_everything_else_with_it() {
    let store = Stubborn::store(Vec::new());
    let [gone, stays] =
        [fixture::store(&store, 5, "10:00:00").await, fixture::store(&store, 9, "11:00:00").await];
    let verified = fixture::archive().verification(gone, fixture::at("12:00:00"), true).unwrap();
    fixture::put(&store, verified, "{}").await;

    delete(&store, &fixture::archive(), gone).await.unwrap();

    assert_eq!(store.asked()[0], "manifest-0000000000000005.json");
    assert_eq!(store.asked().len(), 4);
    assert_eq!(listed(&store).await.iter().map(|one| one.id).collect::<Vec<_>>(), [stays]);
    assert_eq!(objects(&store).await, 3);
}

#[tokio::test]
async fn what_a_broken_deletion_leaves_is_in_no_list_and_found_as_abandoned() {
    let store = Stubborn::store(vec![("data", down())]);
    let id = fixture::store(&store, 5, "10:00:00").await;
    let all = listed(&store).await;

    let pruned = delete_all(&store, &all.iter().collect::<Vec<_>>()).await;

    assert_eq!(pruned.failed, [(id, down())]);
    assert_eq!(listed(&store).await, []);
    let late = "2099-01-01T00:00:00Z".parse().unwrap();
    let found = abandoned::find(&store, &fixture::archive().folder().unwrap(), late).await.unwrap();
    assert!(found.objects().any(|key| key.as_str().ends_with("data.db.gz")), "{found:?}");
    abandoned::remove_as_of(&store, &found, late).await.unwrap();
    assert_eq!(objects(&store).await, 0);
}

#[tokio::test]
async fn a_locked_backup_stays_whole_for_later_and_holds_up_no_other() {
    let store = Stubborn::store(vec![("0009.json", Error::Locked("plum".to_owned()))]);
    let free = fixture::store(&store, 5, "10:00:00").await;
    let locked = fixture::store(&store, 9, "11:00:00").await;
    let all = listed(&store).await;

    let pruned = delete_all(&store, &all.iter().collect::<Vec<_>>()).await;

    assert_eq!((pruned.deleted, pruned.later), (vec![free], vec![locked]));
    assert_eq!(listed(&store).await, all[..1]);
    assert_eq!(objects(&store).await, 3);
}

#[tokio::test]
async fn a_backup_that_a_reader_has_opened_since_the_list_is_kept() {
    let store = Objects::memory();
    let [read, gone] =
        [fixture::store(&store, 5, "10:00:00").await, fixture::store(&store, 9, "11:00:00").await];
    let all = listed(&store).await;
    catalogue::pin(&store, &fixture::archive(), read, fixture::at("12:00:00")).await.unwrap();

    let pruned = delete_all(&store, &all.iter().collect::<Vec<_>>()).await;

    assert_eq!((pruned.deleted, pruned.later), (vec![gone], vec![read]));
    assert_eq!(objects(&store).await, 4);
}

/// The time of a file can be changed, so this test uses the store's real clock. The local one is years ahead.
#[tokio::test]
async fn a_recent_read_is_judged_by_the_clock_of_the_store_and_not_by_that_of_the_sidecar() {
    let folder = tempfile::tempdir().unwrap();
    let timeouts = crate::stores::Timeouts::default();
    let store = crate::stores::files::Files::open(folder.path(), timeouts).await.unwrap();
    let [forgotten, read] =
        [fixture::store(&store, 5, "10:00:00").await, fixture::store(&store, 9, "11:00:00").await];
    let (asked, ahead) = (fixture::at("12:00:00"), "2099-01-01T00:00:00Z".parse().unwrap());
    for id in [forgotten, read] {
        catalogue::pin(&store, &fixture::archive(), id, asked).await.unwrap();
    }
    let note = fixture::archive().wanted(forgotten, asked).unwrap();
    let file =
        std::fs::File::options().write(true).open(folder.path().join(note.as_str())).unwrap();
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    let before = objects(&store).await;

    // According to their names both notes are old at one of the times and new at the other.
    for now in [ahead, asked] {
        let all = listed(&store).await;
        let store_time = super::now(&store, &all[0], now).await.unwrap();
        assert_eq!(crate::deleting::retention::pinned(&all, store_time), [read].into(), "{now}");
    }
    assert_eq!(objects(&store).await, before, "the note for the time is gone");
}

#[tokio::test]
async fn more_backups_than_go_at_once_go_all_and_each_error_is_its_own() {
    let name = "manifest-0000000000000003.json";
    let store = Stubborn::store(vec![(name, down()), ("0004.json", Error::Locked("plum".into()))]);
    let second = |second: i64| fixture::at("10:00:00") + jiff::SignedDuration::from_secs(second);
    for revision in 0..250 {
        let id = BackupId::new(revision, second(i64::try_from(revision).unwrap()));
        fixture::put(&store, fixture::archive().data(id).unwrap(), "plums").await;
        fixture::put(&store, fixture::archive().manifest(id).unwrap(), "{}").await;
    }
    let all = listed(&store).await;

    let pruned = delete_all(&store, &all.iter().collect::<Vec<_>>()).await;

    let [failed, later] = [3_i64, 4].map(|n| BackupId::new(n.unsigned_abs(), second(n)));
    assert_eq!((pruned.failed, pruned.later), (vec![(failed, down())], vec![later]));
    assert_eq!((pruned.deleted.len(), objects(&store).await), (248, 4));
}

#[tokio::test]
async fn data_that_another_manifest_speaks_of_stays() {
    let store = Stubborn::store(Vec::new());
    let id = fixture::store(&store, 5, "10:00:00").await;
    let copy = BackupId::new(6, id.start());
    fixture::put(&store, fixture::archive().manifest(copy).unwrap(), "{}").await;

    delete(&store, &fixture::archive(), copy).await.unwrap();

    assert_eq!(store.asked(), ["manifest-0000000000000006.json"]);
    assert_eq!(listed(&store).await[0].id, id);
}

#[tokio::test]
async fn a_backup_that_is_not_there_is_said_so() {
    let store = Objects::memory();
    let id = BackupId::new(5, fixture::at("10:00:00"));
    let error = delete(&store, &fixture::archive(), id).await.unwrap_err();
    assert_eq!(error.reason(), "NotFound");
}

#[tokio::test]
async fn a_whole_archive_goes_with_all_that_lies_in_it_and_no_other() {
    let store = Stubborn::store(Vec::new());
    fixture::store(&store, 5, "10:00:00").await;
    let stray = fixture::archive().folder().unwrap().join("notes.txt").unwrap();
    fixture::put(&store, stray, "mine").await;
    let other = ArchivePath::new("prod", "orders", "other").unwrap();
    let kept = other.manifest(BackupId::new(1, fixture::at("10:00:00"))).unwrap();
    fixture::put(&store, kept.clone(), "{}").await;

    delete_archive(&store, &fixture::archive()).await.unwrap();

    assert_eq!(objects(&store).await, 0);
    assert!(store.head(&kept).await.is_ok());
}
