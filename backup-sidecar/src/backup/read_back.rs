//! Reads a new backup back from the store.

use std::sync::Arc;

use archive::formats::layout::{ArchivePath, BackupId};
use archive::listing::catalogue;
use archive::stores::Store;
use archive_reader::Finding;
use jiff::Timestamp;

use super::job::Progress;
use super::verification;
use crate::error::BackupError;

/// Reads and checks every stored byte, and stores the result beside the backup. Gives the time of the check. A damaged
/// backup stays in the store, marked as damaged, and the next attempt takes another backup.
pub(super) async fn run(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    id: BackupId,
    progress: &Progress,
) -> Result<Timestamp, BackupError> {
    let find = async || {
        let listed = catalogue::list_in(&**store, archive, id.start()).await?;
        Ok::<_, BackupError>(listed.into_iter().find(|listed| listed.id == id))
    };
    let gone = || {
        let sentence = format!(
            "backup {id} was stored but has disappeared; check what else deletes objects in the store"
        );
        BackupError::new("NotFound", sentence)
    };
    let on_progress = |bytes, _total_bytes| {
        progress.set_read_back(bytes);
        // Show the scheduler that the backup is not stuck.
        progress.next_stage();
    };
    // The check streams the backup, and needs no temporary file.
    let spool = None;
    match verification::run(store, archive, id, spool, &on_progress).await {
        // `verified` is when a check last found the backup good. Use it, so that later listings show the same time.
        Finding::Good { .. } => find().await?.and_then(|it| it.verified).ok_or_else(gone),
        Finding::Damaged(problem) => Err(BackupError::new(
            "Damaged",
            format!("the backup was stored, but was damaged when it was read back: {problem}"),
        )),
        // The check could not be completed, or its result could not be stored.
        Finding::Unknown(error) => Err(error.into()),
        // The backup was deleted before or during the check.
        Finding::Removed => Err(gone()),
    }
}

#[cfg(test)]
mod tests {
    use archive::stores::objects::Objects;

    use super::*;
    use crate::scheduler::tests::world::{manifest, put};

    #[tokio::test]
    async fn what_cannot_be_read_back_as_it_was_sent_is_no_success() {
        let store: Arc<dyn Store> = Arc::new(Objects::memory());
        let archive = ArchivePath::new("shop", "kv", "u-1").unwrap();
        let time = "2026-11-24T03:00:00Z".parse().unwrap();
        let one = manifest(&archive, 7, time, time);
        let progress = Progress::default();

        let missing = run(&store, &archive, one.id, &progress).await.unwrap_err();
        assert_eq!(missing.reason, "NotFound", "{missing}");

        put(&*store, &archive, &one, "plums".into()).await;
        let damaged = run(&store, &archive, one.id, &progress).await.unwrap_err();
        assert_eq!((damaged.reason, damaged.is_final), ("Damaged", false), "{damaged}");
        let marked = catalogue::list(&*store, &archive).await.unwrap().remove(0);
        assert!(marked.damaged.is_some(), "{marked:?}");
    }
}
