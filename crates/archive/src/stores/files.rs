//! A folder of a file system, such as a mounted persistent volume.
//!
//! Files are written by `LocalFileSystem` of `object_store` with fsync: the content is durable before the name
//! appears, and the name and new folders are durable before the call returns. Names appear by hard links, which
//! only one of several processes can create. Files are deleted here, because that crate does not make deletions
//! durable. They are listed here too ([`walk`]), because that crate fails at the first name that it cannot represent.
//!
//! Only the owner can read the files ([`access`]).
//!
//! Unfinished uploads are files beside their target with `.unfinished-` or `#` in their names; lists leave them
//! out. On a full disk a call fails with [`Error::Full`] and leaves no files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use jiff::Timestamp;
use object_store::local::LocalFileSystem;
use tokio::sync::Semaphore;

use super::{
    interface::{Entry, Put, Span, Store, Timeouts, Unfinished, Upload, Uploaded},
    limits::with_timeout,
    moved::Moved,
    objects::{Commit, ObjectUpload, Objects, error::translate},
    reading::Reading,
};
use crate::{
    base::key::Key,
    error::{Error, Result},
};

mod access;
mod disk;
mod walk;

use access::Access;
use walk::Walk;

const PIECE: usize = 1 << 20;
/// How many calls of [`Store::put_idempotent`] may use the disk at a time, including abandoned ones.
const WRITERS: usize = 8;

/// A folder that keeps objects as files.
#[derive(Clone, Debug)]
pub struct Files {
    root: PathBuf,
    access: Access,
    objects: Objects,
    writers: Arc<Semaphore>,
}

impl Files {
    /// Fails if the folder does not exist: it may be a volume that is not mounted.
    pub async fn open(root: &Path, timeouts: Timeouts) -> Result<Self> {
        let name = format!("the folder {}", root.display());
        let (wanted, called) = (root.to_owned(), name.clone());
        let opening = blocking(move || open_folder(&wanted, &called));
        let opening = with_timeout(timeouts.call, || format!("opening {name}"), opening);
        let (root, access, inner) = opening.await?;
        let objects = Objects {
            inner: Arc::new(inner.with_fsync(true)),
            name,
            prefix: None,
            commit: Commit::Rename,
            part: PIECE,
            piece: u64::try_from(PIECE).ok(),
            timeouts,
            batch: None,
            date: None,
        };
        Ok(Self { root, access, objects, writers: Arc::new(Semaphore::new(WRITERS)) })
    }

    /// Fails if the folder is gone, so that an unmounted volume does not look like an empty store.
    async fn check_root(&self) -> Result<()> {
        let name = &self.objects.name;
        let exists = self.on_disk(format!("inspecting {name}"), |root| Ok(root.is_dir())).await?;
        if exists { Ok(()) } else { Err(Error::NoBucket(name.clone())) }
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        what: String,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (root, called) = (self.root.clone(), what.clone());
        let done = blocking(move || work(&root).map_err(|error| disk::error(&called, error)));
        with_timeout(self.objects.timeouts.call, || what, done).await
    }

    /// Walks in batches, each with a timeout.
    fn entries(self, walk: Walk, what: String) -> BoxStream<'static, Result<Entry>> {
        let batches = stream::try_unfold(walk, move |mut walk| {
            let (this, what) = (self.clone(), what.clone());
            async move {
                let next = move |_: &Path| Ok(walk.next_batch()?.map(|batch| (batch, walk)));
                this.on_disk(what, next).await
            }
        });
        batches.map_ok(stream::iter).try_flatten().boxed()
    }

    /// Removes the permissions of other users from a new file.
    async fn restrict(&self, file: PathBuf) {
        let (access, what) = (self.access, "restricting the permissions".to_owned());
        // Errors are ignored, see [`access`].
        drop(self.on_disk(what, move |root| access.restrict(root, &file)).await);
    }
}

/// Runs the work on its own thread: a network file system may block it for ever.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(task_failed(error)))
}

fn task_failed(error: tokio::task::JoinError) -> Error {
    disk::error("the file system", io::Error::other(error))
}

fn open_folder(root: &Path, name: &str) -> Result<(PathBuf, Access, LocalFileSystem)> {
    let missing = || Error::NoBucket(name.to_owned());
    let root = root.canonicalize().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => missing(),
        _ => disk::error(name, error),
    })?;
    let there = root.metadata().map_err(|error| disk::error(name, error))?;
    if !there.is_dir() {
        return Err(Error::BadInput(format!(
            "{name} is a file; specify the folder that holds the backups. For a snapshot file, use --file or \
             `import`, or --from without --cluster"
        )));
    }
    let files = LocalFileSystem::new_with_prefix(&root);
    let files = files.map_err(|error| translate(name, "opening", error))?;
    Ok((root, Access::of(&there), files))
}

#[async_trait]
impl Store for Files {
    fn name(&self) -> String {
        self.objects.name()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        self.check_root().await?;
        let put = self.objects.put_if_absent(key, bytes, lock_until).await?;
        if put == Put::Created {
            self.restrict(self.root.join(key.as_str())).await;
        }
        Ok(put)
    }

    /// The change log repeats this call for as long as a volume hangs. A blocked thread cannot be cancelled and holds
    /// its bytes, so a write keeps its permit until it has really ended.
    async fn put_idempotent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        let (mut this, target) = (self.clone(), key.clone());
        this.objects.timeouts.call = Duration::MAX;
        let writing = async move {
            let permit = Arc::clone(&this.writers).acquire_owned().await;
            let task = tokio::spawn(async move {
                let put = this.put_if_absent(&target, bytes, lock_until).await;
                drop(permit);
                put
            });
            task.await.unwrap_or_else(|error| Err(task_failed(error)))
        };
        with_timeout(self.objects.timeouts.call, || format!("writing {key}"), writing).await
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        self.check_root().await?;
        if lock_until.is_some() {
            return self.objects.begin_upload(key, lock_until).await;
        }
        let upload = ObjectUpload::begin(&self.objects, key).await?;
        let left = disk::left_by(&self.root.join(upload.staged()));
        // Restrict the file's permissions before it has any content.
        if let Some(first) = left.first() {
            self.restrict(first.clone()).await;
        }
        Ok(Box::new(FileUpload { store: self.clone(), upload: Some(Box::new(upload)), left }))
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        let reading = self.objects.get(key, span).await;
        if reading.is_err() {
            self.check_root().await?;
        }
        reading
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.check_root().await?;
        // `object_store` opens the file, and fails if it is unreadable.
        let wanted = key.clone();
        let found = self.on_disk(format!("looking at {key}"), move |root| walk::file(root, wanted));
        found.await?.ok_or_else(|| Error::NotFound(key.to_string()))
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let (this, folder) = (self.clone(), folder.clone());
        let walk = async move {
            this.check_root().await?;
            let walk = Walk::new(&this.root, &folder);
            Ok::<_, Error>(this.entries(walk, format!("listing {folder}")))
        };
        stream::once(walk).try_flatten().boxed()
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.check_root().await?;
        let file = key.to_string();
        self.on_disk(format!("deleting {key}"), move |root| disk::remove(root, &file)).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.check_root().await?;
        let below = folder.to_string();
        let what = format!("listing {folder}");
        self.on_disk(what, move |root| disk::unfinished(root, &root.join(below))).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.check_root().await?;
        let file = upload.upload.clone();
        let what = format!("removing an unfinished upload of {}", upload.key);
        self.on_disk(what, move |root| disk::remove(root, &file)).await
    }
}

/// Removes its files if it fails.
#[derive(Debug)]
struct FileUpload {
    store: Files,
    /// `None` after the end of the upload.
    upload: Option<Box<ObjectUpload>>,
    /// The files to remove after a failure.
    left: Vec<PathBuf>,
}

impl FileUpload {
    fn take(&mut self) -> Result<Box<ObjectUpload>> {
        // Never happens: `finish` and `abort` consume the upload.
        self.upload
            .take()
            .ok_or_else(|| Error::BadInput("the upload has already finished".to_owned()))
    }

    async fn clear(&mut self) -> Result<()> {
        let left = std::mem::take(&mut self.left);
        let what = "removing the leftovers of an upload".to_owned();
        self.store.on_disk(what, move |root| disk::remove_all(root, &left)).await
    }
}

#[async_trait]
impl Upload for FileUpload {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        match &mut self.upload {
            Some(upload) => upload.write(bytes).await,
            None => self.take().map(drop),
        }
    }

    fn moved(&self) -> Moved {
        self.upload.as_ref().map_or_default(|upload| upload.moved())
    }

    async fn finish(mut self: Box<Self>) -> Result<Uploaded> {
        let done = self.take()?.finish().await;
        match &done {
            Ok(_) => self.left.clear(),
            // The first error is returned. Files that cannot be removed now are hidden, and removed after a day.
            Err(_) => drop(self.clear().await),
        }
        done
    }

    async fn abort(mut self: Box<Self>) -> Result<()> {
        self.take()?.abort().await?;
        self.clear().await
    }
}

impl Drop for FileUpload {
    fn drop(&mut self) {
        let (root, left) = (self.store.root.clone(), std::mem::take(&mut self.left));
        if left.is_empty() {
            return;
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // If this fails, `Store::unfinished` finds the files.
            drop(runtime.spawn_blocking(move || disk::remove_all(&root, &left)));
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::fs::{CWD, Mode, mkfifoat};
    use tokio::{runtime::Builder, time::timeout};

    use super::*;

    #[test]
    fn writes_that_hang_and_are_abandoned_leave_threads_for_other_work() {
        let root = tempfile::tempdir().unwrap();
        let (hung, other): (Key, Key) = ("pipe".parse().unwrap(), "other".parse().unwrap());
        let pipe = root.path().join("pipe");
        let runtime =
            Builder::new_current_thread().enable_all().max_blocking_threads(WRITERS + 2).build();
        let runtime = runtime.unwrap();
        let (listed, written) = runtime.block_on(async {
            // Opening a named pipe blocks until its other end is open.
            mkfifoat(CWD, &pipe, Mode::RWXU).unwrap();
            let store = Files::open(root.path(), Timeouts::default()).await.unwrap();
            let put = |key| store.put_idempotent(key, Bytes::from_static(b"plums"), None);
            for _ in 0..WRITERS * 4 {
                assert!(timeout(Duration::from_millis(30), put(&hung)).await.is_err());
            }
            let listed = store.list(&other).try_collect::<Vec<_>>().await;
            let _other_end = std::fs::File::options().read(true).write(true).open(&pipe).unwrap();
            (listed, put(&other).await)
        });
        runtime.shutdown_background();
        assert_eq!(listed.unwrap().len(), 0);
        assert_eq!(written.unwrap(), Put::Created);
    }
}
