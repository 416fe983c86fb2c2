//! Recognizes the delta snapshots of etcdbrctl by their names, so that none is left out unnoticed.
//!
//! A name is `Incr-FIRST-LAST-TIME` and an optional suffix, where FIRST and LAST are revisions. Source:
//! `GenerateSnapshotName` in gardener's etcd-backup-restore.

use std::path::Path;

/// How far the delta snapshots in a folder or an archive reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deltas {
    /// The last revision of any of them, or `None` if there are none.
    pub last: Option<u64>,
}

impl Deltas {
    /// The file at this path, if it is a delta snapshot.
    pub fn named(path: &Path) -> Self {
        Self { last: last_revision(path) }
    }

    /// Those in a folder. A folder that cannot be listed has none.
    pub fn within(folder: &Path) -> Self {
        let entries = folder.read_dir().into_iter().flatten().map_while(Result::ok);
        Self { last: entries.filter_map(|entry| last_revision(&entry.path())).max() }
    }

    /// Those in the folder of a file. For a link, also those in the folder of its target.
    pub fn beside(file: &Path) -> Self {
        let target = file.is_symlink().then(|| file.canonicalize());
        let paths = [std::path::absolute(file)].into_iter().chain(target).flatten();
        Self { last: paths.filter_map(|path| Self::within(path.parent()?).last).max() }
    }

    /// These and the others.
    #[must_use]
    pub fn and(self, others: Self) -> Self {
        Self { last: self.last.max(others.last) }
    }

    /// What a snapshot lacks that ends at `revision`.
    pub fn problem(self, revision: u64) -> Option<String> {
        let last = self.last.filter(|last| *last > revision)?;
        Some(format!(
            "etcdbrctl's delta snapshots (Incr-…) beside the snapshot reach revision {last}, but are not applied; to \
             include their changes, run `etcdbrctl restore` and use the member/snap/db that it writes"
        ))
    }
}

fn last_revision(path: &Path) -> Option<u64> {
    let mut fields = path.file_name()?.to_str()?.strip_prefix("Incr-")?.split('-');
    fields.next()?.parse::<u64>().ok()?;
    fields.next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_last_revision_beside_a_file_or_its_target_counts() {
        let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let full = folder.path().join("Full-00000000-00000004-1798000000.gz");
        let link = elsewhere.path().join("latest");
        std::fs::write(&full, "").unwrap();
        std::os::unix::fs::symlink(&full, &link).unwrap();
        assert_eq!(Deltas::beside(&full).last, None);
        for name in ["Incr-00000005-99999999-1", "Incr-100000000-100000007-2.gz", "Incr-x-9-3"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }

        for deltas in [Deltas::beside(&full), Deltas::beside(&link)] {
            assert!(deltas.problem(4).unwrap().contains("reach revision 100000007,"));
            assert_eq!(deltas.problem(100_000_007), None);
        }
    }
}
