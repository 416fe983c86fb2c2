//! Warns of etcdbrctl's delta snapshots beside a local file, which the sidecar cannot see.
//!
//! This repeats `snapshot::Deltas`, because that crate does not compile for Windows.

use std::path::Path;

use crate::output;

/// `revision` is that of the file, or 0 if it is not known.
pub(crate) fn warn(file: &Path, revision: i64) {
    if file == "-" {
        return;
    }
    // The file may be a link into another folder.
    let paths = [std::path::absolute(file), file.canonicalize()].into_iter().flatten();
    let entries = paths.filter_map(|path| path.parent()?.read_dir().ok()).flatten();
    let names = entries.map_while(Result::ok).map(|entry| entry.file_name());
    let last = names.filter_map(|name| last_revision(name.to_str()?)).max();
    if let Some(last) = last.filter(|last| *last > revision) {
        output::warn(&format!(
            "etcdbrctl's delta snapshots (Incr-…) beside the snapshot reach revision {last}, but are not applied; to \
             include their changes, run `etcdbrctl restore` and use the member/snap/db that it writes"
        ));
    }
}

/// A name is `Incr-FIRST-LAST-TIME`.
fn last_revision(name: &str) -> Option<i64> {
    name.strip_prefix("Incr-")?.split('-').nth(1)?.parse().ok()
}
