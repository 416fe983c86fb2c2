//! Verifies a stored backup, and stores the result as an object beside its manifest. The backup itself does not change.

use std::fs::File;
use std::sync::Arc;

use archive::base::digest::Digest;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::verification::{Depth, Verification};
use archive::listing::catalogue;
use archive::restoring::attachments;
use archive::stores::Store;
use archive_reader::{Finding, OnProgress, Reader};

use crate::clock::now;

/// Like [`check`], for callers that rely on the stored result. If the result cannot be stored, a good backup counts as
/// [`Finding::Unknown`]. Damage is still reported, so that the caller does not trust the backup.
pub(crate) async fn run(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    id: BackupId,
    spool: Option<File>,
    on_progress: OnProgress<'_>,
) -> Finding {
    match check(store, archive, id, spool, on_progress).await {
        (finding @ Finding::Good { .. }, None) => {
            Box::pin(warn_of_attachments(&**store, archive, id)).await;
            finding
        }
        (finding, None) => finding,
        (Finding::Good { .. }, Some(error)) => Finding::Unknown(error),
        (finding, Some(error)) => {
            tracing::warn!(%error, "cannot store the result of the verification");
            finding
        }
    }
}

/// Warns if a backup's attachments cannot be read. The backup stays good, because its data can be restored.
async fn warn_of_attachments(store: &dyn Store, archive: &ArchivePath, id: BackupId) {
    // Attachments are encrypted, so they cannot be checked without a key.
    if store.keys().is_empty() {
        return;
    }
    let reading = async {
        let manifest = catalogue::read(store, archive, id).await?.manifest;
        attachments::read(store, &manifest).await
    };
    if let Err(error) = reading.await {
        tracing::warn!(backup = %id, "cannot verify the attachments: {error}");
    }
}

/// Reads and checks the whole backup, and stores the result if it is good or damaged. Returns the finding, and the
/// error if storing it has failed.
///
/// `spool` is a temporary file for the database. With it, the hash of `etcdutl snapshot status` is computed too.
pub(crate) async fn check(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    id: BackupId,
    spool: Option<File>,
    on_progress: OnProgress<'_>,
) -> (Finding, Option<archive::Error>) {
    let started = now();
    let reader = Reader::of_archive(store.clone(), archive);
    let (finding, digest) = reader.verify(archive, id, spool, on_progress).await;
    let (problem, hash) = match &finding {
        Finding::Good { hash } => (None, *hash),
        Finding::Damaged(problem) => (Some(problem.clone()), None),
        // The backup was deleted or could not be read completely, which says nothing about its bytes.
        _ => return (finding, None),
    };
    // A damaged manifest has no digest, but still needs a record, because readers without the encryption key cannot see
    // that it was altered. A placeholder is enough: they take the result from the record's name, not from its content.
    let digest = digest.unwrap_or_else(|| Digest::of(b""));
    let finished = now();
    let is_good = problem.is_none();
    let record = async {
        // `Structure` says that the snapshot was decompressed and checked, but no etcd was started on it.
        let result = Verification::new(id, digest, Depth::Structure, [started, finished], problem);
        let result = Verification { hash, ..result };
        let key = archive.verification(id, finished, is_good)?;
        let lock_until = None;
        // Another process may have verified the backup in the same second.
        store.put_if_absent(&key, result.to_bytes()?, lock_until).await
    };
    (finding, record.await.err())
}

#[cfg(test)]
mod tests {
    use archive::stores::objects::Objects;

    use super::*;
    use crate::scheduler::tests::failing_store::{FailingStore, Faults};
    use crate::scheduler::tests::world::{manifest, put};

    #[tokio::test]
    async fn one_in_an_archive_tier_is_not_marked_as_damaged() {
        for object in ["manifest-", "data.db"] {
            let faults = Faults { archived: vec![object.to_owned()].into(), ..Faults::default() };
            let store = FailingStore { store: Objects::memory().into(), hook: faults.into() };
            let store: Arc<dyn Store> = Arc::new(store);
            let archive = ArchivePath::new("shop", "kv", "u-1").unwrap();
            let time = "2026-11-24T03:00:00Z".parse().unwrap();
            let one = manifest(&archive, 7, time, time);
            put(&*store, &archive, &one, "plums".into()).await;

            let found = run(&store, &archive, one.id, None, &|_, _| {}).await;
            assert!(matches!(&found, Finding::Unknown(it) if it.is_inaccessible()), "{found:?}");
            assert_eq!(catalogue::list(&*store, &archive).await.unwrap()[0].damaged, None);
        }
    }

    /// Retention can delete a backup while `verify --all` reads for hours.
    #[tokio::test]
    async fn one_that_was_deleted_since_it_was_listed_is_not_called_damaged() {
        let store: Arc<dyn Store> = Arc::new(Objects::memory());
        let archive = ArchivePath::new("shop", "kv", "u-1").unwrap();
        let time = "2026-11-24T03:00:00Z".parse().unwrap();
        let one = manifest(&archive, 7, time, time);
        put(&*store, &archive, &one, "plums".into()).await;
        store.delete(&archive.manifest(one.id).unwrap()).await.unwrap();
        store.delete(&archive.data(one.id).unwrap()).await.unwrap();

        let found = run(&store, &archive, one.id, None, &|_, _| {}).await;
        assert!(matches!(found, Finding::Removed), "{found:?}");
        let left = catalogue::archives(&*store, None).await.unwrap();
        assert!(left.is_empty(), "nothing is recorded of it: {left:?}");
    }
}
