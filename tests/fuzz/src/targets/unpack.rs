//! Snapshot files in any packaging: gzip, zlib, zstd, tar and zip, also within one another.

use archive_reader::{FileOptions, FileSource};
use futures::TryStreamExt;
use snapshot::Checker;

/// A file that is accepted must yield a valid snapshot.
pub(super) fn run(input: &[u8]) {
    // A folder of its own, because the reader looks for delta snapshots beside the file.
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("input");
    std::fs::write(&path, input).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        let Ok(file) = FileSource::open(&path, FileOptions::new(None, true)).await else {
            return;
        };
        let mut blocks = file.database().await.unwrap();
        let mut checker = Checker::new();
        while let Some(block) = blocks.try_next().await.unwrap() {
            checker.push(&block).unwrap();
        }
        checker.finish().unwrap();
    });
}
