//! Verifies a stored backup, and stores the result as an object beside its manifest. The backup itself does not change.

use std::fs::File;
use std::sync::Arc;

use archive::{
    layout::{ArchivePath, BackupId},
    store::Store,
    verification::{Depth, Verification},
};
use archive_reader::{Finding, OnProgress, Reader};

use crate::clock::now;

/// With `spool`, the hash of `etcdutl snapshot status` is computed too. A good backup whose result cannot be stored
/// counts as [`Finding::Unknown`].
pub(crate) async fn run(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    id: BackupId,
    spool: Option<File>,
    on_progress: OnProgress<'_>,
) -> Finding {
    let (started, reader) = (now(), Reader::of_archive(store.clone(), archive));
    let (finding, digest) = reader.verify(archive, id, spool, on_progress).await;
    // Every list shows a damaged manifest anyway.
    let (digest, problem, hash) = match (digest, &finding) {
        (Some(digest), Finding::Good { hash }) => (digest, None, *hash),
        (Some(digest), Finding::Damaged(problem)) => (digest, Some(problem.clone()), None),
        _ => return finding,
    };
    let (finished, is_good) = (now(), problem.is_none());
    let record = async {
        let found = Verification::new(id, digest, Depth::Structure, [started, finished], problem);
        let (key, found) =
            (archive.verification(id, finished, is_good)?, Verification { hash, ..found });
        // Another process may have verified the backup in the same second.
        store.put_if_absent(&key, found.to_bytes()?, None).await
    };
    match record.await {
        Ok(_) => finding,
        Err(error) if is_good => Finding::Unknown(error),
        Err(error) => {
            tracing::warn!(%error, "cannot store the result of the verification");
            finding
        }
    }
}

#[cfg(test)]
mod tests {
    use archive::{catalogue, store::objects::Objects};

    use super::*;
    use crate::scheduler::tests::world::{manifest, put};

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
