//! Refuses a local file beside etcdbrctl's delta snapshots or etcd's write-ahead log, which the sidecar cannot see.
//!
//! This repeats `snapshot::Deltas`, because that crate does not compile for Windows.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::output;

/// The file's revision is taken from its name. With `allow_inexact`, this only warns.
pub(crate) fn check(file: &Path, allow_inexact: bool) -> Result<()> {
    // The file may be a link into another folder.
    let paths = [std::path::absolute(file), file.canonicalize()].into_iter().flatten();
    let paths: Vec<_> = paths.filter(|_| file != "-").collect();
    let revision = paths.iter().find_map(|path| last_revision(path, "Full-"));
    let entries = paths.iter().filter_map(|path| path.parent()?.read_dir().ok()).flatten();
    let all = entries.map_while(Result::ok).filter_map(|it| last_revision(&it.path(), "Incr-"));
    let deltas = all.max().filter(|last| Some(*last) > revision).map(|last| format!(
        "etcdbrctl's delta snapshots (Incr-…) beside the snapshot reach revision {last}, but are not applied; to \
         include their changes, run `etcdbrctl restore` and pass a tar of the data directory that it writes"
    ));
    let wal =
        "the write-ahead log may have later changes; to check it, pass a tar of the data directory";
    let has_wal =
        paths.iter().any(|it| it.ends_with("snap/db") && it.with_file_name("../wal").is_dir());
    if let Some(why) = deltas.as_deref().or(has_wal.then_some(wal)) {
        ensure!(allow_inexact, "{why}. To use the snapshot alone, pass --allow-inexact");
        output::warn(why);
    }
    Ok(())
}

/// A name is `KIND-FIRST-LAST-TIME`.
fn last_revision(path: &Path, kind: &str) -> Option<i64> {
    path.file_name()?.to_str()?.strip_prefix(kind)?.split('-').nth(1)?.parse().ok()
}
