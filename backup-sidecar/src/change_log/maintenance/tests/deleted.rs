//! Something else has deleted objects of the log.

use super::*;

#[tokio::test]
async fn only_a_new_backup_that_reaches_the_end_of_the_log_makes_another_one_unnecessary() {
    // The log has revisions 1 to 40 in the store.
    for (situation, revision, age, written, is_stored, expected) in [
        ("the log continues a new backup", 30, 10, 40, true, true),
        ("a new backup has everything", 40, 0, 40, true, true),
        ("the backup is old", 30, 600, 40, true, false),
        ("the last pieces are deleted", 30, 10, 42, true, false),
        ("the backup is deleted too", 30, 10, 40, false, false),
    ] {
        let store = Arc::new(Objects::memory());
        let run = write(&*store, 40).await;
        back_up(&*store, revision, age).await;
        let (maintenance, _orders) = maintenance(&store, SignedDuration::from_hours(1));
        maintenance.state.stored(run, written, now(), 1);
        assert!(!maintenance.has_new_backup_that_reaches_the_end().await, "without a scheduler");

        let stored = catalogue::list(&*store, &archive()).await.unwrap()[0].id;
        let newest = if is_stored { stored } else { BackupId::new(35, now()) };
        maintenance.state.set_newest_backup(Some(newest));
        let found = maintenance.has_new_backup_that_reaches_the_end().await;
        assert_eq!(found, expected, "{situation}");
        assert!(!found || maintenance.state.status().since.is_some(), "{situation}");
    }
}
