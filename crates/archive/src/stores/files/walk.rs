//! Lists the objects below a folder. Files and folders whose names are no [`Key`] belong to others and are skipped.

use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, Metadata, ReadDir};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use jiff::Timestamp;

use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{interface::Entry, objects::is_unfinished},
};

/// The names that one batch looks at.
const BATCH: usize = 1024;
/// How often a folder is read again because it has changed meanwhile.
const MAX_REREADS: u8 = 3;

/// A listing in progress. It follows symbolic links.
pub(super) struct Walk {
    root: PathBuf,
    /// The listed folder, until it is opened.
    start: Option<Key>,
    /// The folder that is being read, after those above it.
    open: Vec<Folder>,
}

struct Folder {
    key: Key,
    /// Its device and inode.
    identity: (u64, u64),
    entries: ReadDir,
    /// When it had last changed before `entries` was opened.
    modified: SystemTime,
    seen: HashSet<OsString>,
    rereads: u8,
}

impl Walk {
    /// Does not touch the disk yet.
    pub(super) fn new(root: &Path, folder: &Key) -> Self {
        Self { root: root.to_owned(), start: Some(folder.clone()), open: Vec::new() }
    }

    /// Some more objects, possibly none, with an error for each folder that this user may not read. `None` at the end.
    pub(super) fn next_batch(&mut self) -> io::Result<Option<Vec<Result<Entry>>>> {
        // A file in place of the folder has no objects below it.
        if let Some(start) = self.start.take()
            && let Some(Err(denied)) = self.try_visit(start)?
        {
            return Ok(Some(vec![Err(denied)]));
        }
        if self.open.is_empty() {
            return Ok(None);
        }
        let mut batch = Vec::new();
        for _ in 0..BATCH {
            let Some(folder) = self.open.last_mut() else { break };
            let Some(entry) = folder.entries.next().transpose()? else {
                if !folder.reopen_if_changed(&self.root)? {
                    self.open.pop();
                }
                continue;
            };
            if folder.seen.insert(entry.file_name())
                && let Some(key) =
                    entry.file_name().to_str().and_then(|it| folder.key.join(it).ok())
            {
                batch.extend(self.try_visit(key)?);
            }
        }
        Ok(Some(batch))
    }

    fn try_visit(&mut self, key: Key) -> io::Result<Option<Result<Entry>>> {
        let error = match self.visit(key.clone()) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => error,
            visited => return Ok(visited?.map(Ok)),
        };
        // A folder that can be read but not searched shows only names, so the fault is its own.
        let is_searchable = fs::symlink_metadata(self.root.join(key.as_str())).is_ok();
        let folder = self.open.pop_if(|_| !is_searchable).map_or(key, |above| above.key);
        Ok(Some(Err(Error::folder_denied(folder.to_string(), &error))))
    }

    /// Opens a folder, or returns the object in a file.
    fn visit(&mut self, key: Key) -> io::Result<Option<Entry>> {
        let path = self.root.join(key.as_str());
        let Some(there) = if_there(&path, fs::metadata(&path))? else { return Ok(None) };
        if !there.is_dir() {
            return object(key, &there);
        }
        let identity = (there.dev(), there.ino());
        let is_loop = self.open.iter().any(|above| above.identity == identity);
        if !is_loop && let Some(entries) = if_there(&path, fs::read_dir(&path))? {
            let (modified, seen) = (there.modified()?, HashSet::new());
            self.open.push(Folder { key, identity, entries, modified, seen, rereads: 0 });
        }
        Ok(None)
    }
}

impl Folder {
    /// If pieces of a change log are merged while their folder is read, one pass can miss both them and the merged piece.
    fn reopen_if_changed(&mut self, root: &Path) -> io::Result<bool> {
        let path = root.join(self.key.as_str());
        if self.rereads < MAX_REREADS
            && let Some(modified) =
                if_there(&path, fs::metadata(&path).and_then(|it| it.modified()))?
            && modified != self.modified
            && let Some(entries) = if_there(&path, fs::read_dir(&path))?
        {
            (self.entries, self.modified, self.rereads) = (entries, modified, self.rereads + 1);
            return Ok(true);
        }
        Ok(false)
    }
}

/// The object with this key, if there is one.
pub(super) fn file(root: &Path, key: Key) -> io::Result<Option<Entry>> {
    let path = root.join(key.as_str());
    let Some(there) = if_there(&path, fs::metadata(&path))? else { return Ok(None) };
    object(key, &there)
}

fn object(key: Key, there: &Metadata) -> io::Result<Option<Entry>> {
    if !there.is_file() || is_unfinished(&key) {
        return Ok(None);
    }
    // In milliseconds, as other stores report it.
    let modified = Timestamp::try_from(there.modified()?)
        .and_then(|time| Timestamp::from_millisecond(time.as_millisecond()));
    Ok(modified.ok().map(|modified| Entry { key, size: there.len(), modified }))
}

/// `None` for a file that was deleted meanwhile, and for a link that leads nowhere.
fn if_there<T>(path: &Path, result: io::Result<T>) -> io::Result<Option<T>> {
    let is_gone = |error: &io::Error| {
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
            || error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error())
    };
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if is_gone(&error) => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", path.display()))),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::{
        ffi::OsStrExt,
        fs::{PermissionsExt, symlink},
    };

    use futures::TryStreamExt;

    use super::*;
    use crate::stores::files::Files;
    use crate::stores::{Store, Timeouts};

    #[tokio::test]
    async fn a_file_that_cannot_be_read_still_has_a_size() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("plum");
        fs::write(&path, "stone").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o000)).unwrap();
        let store = Files::open(root.path(), Timeouts::default()).await.unwrap();
        assert_eq!(store.head(&"plum".parse().unwrap()).await.unwrap().size, 5);
    }

    #[test]
    fn objects_that_replace_others_during_a_listing_are_listed_once() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("v1");
        fs::create_dir(&folder).unwrap();
        for number in 0..=BATCH {
            fs::write(folder.join(format!("small-{number}")), "").unwrap();
        }
        fs::File::open(&folder).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let mut walk = Walk::new(root.path(), &"v1".parse().unwrap());
        let mut listed = walk.next_batch().unwrap().unwrap();
        for number in 0..20 {
            fs::write(folder.join(format!("merged-{number}")), "").unwrap();
        }
        while let Some(batch) = walk.next_batch().unwrap() {
            listed.extend(batch);
        }
        assert_eq!(listed.len(), BATCH + 1 + 20);
    }

    #[tokio::test]
    async fn foreign_names_and_odd_links_hide_no_object() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("v1/a");
        fs::create_dir_all(folder.join("Icon\r.d")).unwrap();
        let foreign: [&[u8]; 6] =
            [b"Icon\r", b"Icon\r.d/x", b"\xff", b".DS_Store", b"x#1", b"x.unfinished-07"];
        for name in foreign {
            fs::write(folder.join(OsStr::from_bytes(name)), "").unwrap();
        }
        for (name, target) in [("up", ".."), ("nowhere", "gone"), ("itself", "itself")] {
            symlink(target, folder.join(name)).unwrap();
        }
        for number in 0..=BATCH {
            fs::write(folder.join(format!("x{number}")), "plum").unwrap();
        }
        let store = Files::open(root.path(), Timeouts::default()).await.unwrap();

        let listed: Vec<_> = store.list(&"v1".parse().unwrap()).try_collect().await.unwrap();

        assert_eq!(listed.len(), BATCH + 1);
        assert_eq!(listed[0], store.head(&listed[0].key).await.unwrap());
    }
}
