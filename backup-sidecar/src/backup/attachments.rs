//! Reads the attachments, and decides when a change in them needs a new backup.
//!
//! They are the files from `--attach`, the cluster's Secrets, and the Cluster's spec. [`Files`] has their present
//! content, and [`Attached`] is a manifest's list of them.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::attachments::{SECRETS, SPEC};
use archive::formats::attachments::{Attached, Files, MAX_SIZE, Name};
use archive::formats::manifest::Manifest;
use archive::restoring::attachments;
use archive::stores::Store;
use encryption::Keys;
use futures::future::join_all;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::secrets;

/// The files are small and local, but their mount may hang.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The least time between backups for changed files. Otherwise files that keep changing could use up the number of
/// backups that retention keeps.
const SHORTEST_INTERVAL: Duration = Duration::from_mins(5);

/// One file to attach.
#[derive(Debug)]
pub(crate) struct Attachment {
    pub(crate) name: Name,
    path: PathBuf,
    /// Whether the file need not exist.
    is_optional: bool,
    reader: BlockingReader,
}

impl Attachment {
    pub(crate) fn new(name: Name, path: PathBuf, is_optional: bool) -> Self {
        Self { name, path, is_optional, reader: BlockingReader::default() }
    }

    async fn read(&self) -> io::Result<Vec<u8>> {
        let path = self.path.clone();
        self.reader.run(move || read_file(&path)).await
    }
}

/// Runs blocking reads one at a time, so that a mount that hangs blocks only one thread for each file.
#[derive(Clone, Debug, Default)]
struct BlockingReader(Arc<Mutex<()>>);

impl BlockingReader {
    /// Runs `read` on a thread, with a timeout. The thread keeps the lock even after the timeout.
    async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let reading = async {
            let guard = self.0.clone().lock_owned().await;
            spawn_blocking(move || {
                let _guard = guard;
                read()
            })
            .await?
        };
        timeout(READ_TIMEOUT, reading).await?
    }
}

/// Reads a file up to [`MAX_SIZE`]. [`Files::insert`] rejects a file that was cut off there, because its limit includes
/// the overhead of tar and encryption.
fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut content = Vec::new();
    File::open(path)?.take(MAX_SIZE).read_to_end(&mut content)?;
    Ok(content)
}

/// The files that every backup gets. The default has none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attachments {
    files: Arc<[Attachment]>,
    /// The folder with the cluster's Secrets.
    secrets: Option<(PathBuf, BlockingReader)>,
}

impl Attachments {
    pub(crate) fn new(all: Vec<Attachment>) -> Self {
        Self { files: all.into(), secrets: None }
    }

    pub(crate) fn of_secrets(folder: PathBuf) -> Self {
        Self { secrets: Some((folder, BlockingReader::default())), ..Self::default() }
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty() && self.secrets.is_none()
    }

    /// The files as they are now. Those that cannot be read are left out, with the reason.
    pub(crate) async fn read(&self) -> Files {
        let reads: Vec<_> = self.files.iter().map(Attachment::read).collect();
        let mut files = self.read_secrets().await;
        for (file, read) in self.files.iter().zip(join_all(reads).await) {
            match read {
                Ok(content) => files.insert(file.name.clone(), content.into()),
                Err(error) if file.is_optional && error.kind() == io::ErrorKind::NotFound => {}
                // Without the path, which may be a secret that was passed by mistake.
                Err(error) => files.leave_out(&file.name, &error.to_string()),
            }
        }
        files
    }

    /// Reads the mounted Secrets. If the whole folder fails, the reason is recorded under the name [`SECRETS`].
    async fn read_secrets(&self) -> Files {
        let Some((folder, reader)) = self.secrets.clone() else { return Files::default() };
        reader.run(move || secrets::read(&folder, read_file)).await.unwrap_or_else(|error| {
            let mut files = Files::default();
            if let Ok(name) = SECRETS.parse() {
                files.leave_out(&name, &error.to_string());
            }
            files
        })
    }
}

/// The files, and the spec of the Cluster if there is one.
pub(super) fn with_spec(files: &Files, spec: Option<&Value>) -> Files {
    let mut files = files.clone();
    if let (Ok(name), Some(spec)) = (SPEC.parse(), spec) {
        files.insert(name, spec.to_string().into());
    }
    files
}

/// Whether the Cluster's spec must be attached. That is so if the store has encryption keys, because the manifest of an
/// encrypted backup omits the spec.
pub(super) fn include_spec(store: &dyn Store) -> bool {
    !store.keys().is_empty()
}

/// Whether `backup`, whose manifest lists `attached`, already has these `files` and can return them intact. Files that
/// only the backup has are no reason for a new one.
///
/// With `needs_spec`, the backup must also have tried to attach a spec. The spec's content is not compared, because
/// most changes of it are not worth a backup of an idle cluster.
pub(super) async fn are_stored(
    store: &dyn Store,
    backup: &Manifest,
    attached: Option<&Attached>,
    files: &Files,
    needs_spec: bool,
) -> bool {
    // `names` and `differ_from` ignore files that were left out, so an unreadable file causes no new backup.
    if files.names().next().is_none() && !needs_spec {
        return true;
    }
    // `missing` lists the files that could not be attached. It counts too, or a spec that can never be attached would
    // cause a new backup every time.
    let has_spec = |it: &Attached| it.files.contains_key(SPEC) || it.missing.contains_key(SPEC);
    let lacks_spec = needs_spec && !attached.is_some_and(has_spec);
    if lacks_spec || files.differ_from(attached, &store.keys()) {
        return false;
    }
    attachments::read(store, backup).await.is_ok()
}

/// Limits how often changed files cause a backup.
#[derive(Debug, Default)]
pub(crate) struct Renewal {
    /// When a backup was last due.
    last: Option<Instant>,
    /// Which files could not be attached at the last call, and why.
    problem: Option<String>,
}

impl Renewal {
    /// Whether to take a backup now, because the newest one lacks these files. Also logs which files cannot be
    /// attached, whenever that changes.
    pub(crate) fn is_due(&mut self, files: &Files, newest: Option<&Attached>, keys: &Keys) -> bool {
        let problem = files.problem();
        if let Some(new) = problem.as_ref().filter(|_| problem != self.problem) {
            tracing::warn!("{new}");
        }
        self.problem = problem;
        let is_early = self.last.is_some_and(|last| last.elapsed() < SHORTEST_INTERVAL);
        // The manifest lists each file with a fingerprint that depends on `keys`, so a new key counts as a change.
        if is_early || !files.differ_from(newest, keys) {
            return false;
        }
        self.last = Some(Instant::now());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_optional_file_that_does_not_exist_is_no_problem() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("small"), "plum").unwrap();
        fs::write(folder.path().join("large"), vec![0; 2 << 20]).unwrap();
        fs::create_dir(folder.path().join("folder")).unwrap();
        let all =
            [("large", true), ("small", true), ("absent", true), ("folder", true), ("gone", false)];
        let all = all.map(|(name, is_optional)| {
            Attachment::new(name.parse().unwrap(), folder.path().join(name), is_optional)
        });
        let files = Attachments::new(all.into()).read().await;
        assert_eq!(files.names().collect::<Vec<_>>(), ["small"]);
        assert_eq!(
            files.problem().unwrap(),
            "cannot attach folder: it is not a regular file; cannot attach gone: No such file or directory (os error \
             2); cannot attach large: the attachments would exceed 1 MiB"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn changed_files_are_due_at_once_and_then_every_five_minutes() {
        let keys = Keys::parse("the key file", Keys::generate().as_bytes()).unwrap();
        let mut renewal = Renewal::default();
        let mut files = Files::default();
        assert!(!renewal.is_due(&files, None, &keys));
        files.insert("token".parse().unwrap(), "plum".into());
        assert!(renewal.is_due(&files, None, &keys));
        tokio::time::advance(Duration::from_mins(4)).await;
        assert!(!renewal.is_due(&files, None, &keys));
        tokio::time::advance(Duration::from_mins(1)).await;
        assert!(renewal.is_due(&files, None, &keys));
    }
}
