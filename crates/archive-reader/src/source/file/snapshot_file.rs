//! Opens and checks a snapshot file, and streams its database.

use std::fs::{File, TryLockError};
use std::io::{self, IsTerminal, Read};
use std::path::Path;
use std::sync::Arc;

use archive::{Error, Result, download::Origin, manifest::ImportedFile};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream, stream::BoxStream};
use jiff::Timestamp;
use snapshot::{CheckedFile, FileReader, MetaFlaw};
use tokio::sync::mpsc::{Sender, channel};

use super::packaging::unpack;
use crate::input::now;

/// A file may unpack to this size at any ratio. That takes about a second.
const HARMLESS_SIZE: u64 = 1 << 30;
/// The databases of the benchmarks compress by a factor of about 4, and deflate reaches 1,032.
const MAX_RATIO: u64 = 200;

/// A snapshot file that was checked.
#[derive(Clone, Debug)]
pub(super) struct SnapshotFile {
    file: Arc<File>,
    /// As the user has written it.
    pub(super) name: String,
    pub(super) modified: Timestamp,
    pub(super) found: CheckedFile,
}

impl SnapshotFile {
    /// Blocks until the whole file is read.
    pub(super) fn check(path: &Path) -> Result<Self> {
        let is_input = path == Path::new("-");
        let name = if is_input { "standard input".to_owned() } else { path.display().to_string() };
        let refuse = |problem: String| Error::BadInput(format!("{name} {problem}"));
        let file = if is_input { standard_input() } else { open(path) }.map_err(refuse)?;
        let metadata = file.metadata().map_err(|it| refuse(format!("cannot be read: {it}")))?;
        let checked = unpack(&file, |content| {
            let reader = FileReader::open(content).map_err(|error| explain(&error))?;
            let (size, packed) = (reader.size(), metadata.len());
            if size > HARMLESS_SIZE && size / MAX_RATIO > packed {
                return Err(format!(
                    "has {packed} bytes, but claims a database of {size}, so it is truncated or a zip bomb; if you \
                     trust it, unpack it yourself"
                ));
            }
            reader.check().map_err(|error| explain(&error))
        });
        let found = checked.map_err(refuse)?;
        let modified = metadata.modified().ok().and_then(|time| Timestamp::try_from(time).ok());
        let modified = modified.filter(|time| time.as_second() > 0).unwrap_or(now()).min(now());
        Ok(Self { file: Arc::new(file), name, modified, found })
    }

    pub(super) fn description(&self) -> ImportedFile {
        let name = Path::new(&self.name).file_name().unwrap_or_default();
        ImportedFile::new(&name.to_string_lossy(), self.found.has_digest)
    }

    /// Ends without an error if the receiver is gone.
    fn send(&self, blocks: &Sender<Result<Bytes>>) -> Result<(), String> {
        unpack(&self.file, |content| {
            let mut reader = FileReader::open(content).map_err(|error| explain(&error))?;
            while let Some(block) = reader.next_block().map_err(|error| explain(&error))? {
                if blocks.blocking_send(Ok(block.into())).is_err() {
                    return Ok(());
                }
            }
            drop(blocks.blocking_send(Ok(Bytes::copy_from_slice(&self.found.digest))));
            Ok(())
        })
    }
}

/// The digest is the one from the check, so the receiver notices a file that has changed since.
#[async_trait]
impl Origin for SnapshotFile {
    async fn read(&self, from: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        if from > 0 {
            return Err(Error::BadInput(format!("{} has changed while it was read", self.name)));
        }
        let (file, (send, mut blocks)) = (self.clone(), channel(2));
        tokio::task::spawn_blocking(move || {
            if let Err(problem) = file.send(&send) {
                drop(send.blocking_send(Err(Error::BadInput(format!("{} {problem}", file.name)))));
            }
        });
        Ok(stream::poll_fn(move |context| blocks.poll_recv(context)).boxed())
    }

    fn is_raw(&self) -> bool {
        true
    }
}

fn open(path: &Path) -> Result<File, String> {
    let opened = File::open(path).and_then(|file| Ok((file.metadata()?.file_type(), file)));
    let (kind, file) = opened.map_err(|error| format!("cannot be opened: {error}"))?;
    if kind.is_dir() {
        return Err("is a folder; pass a snapshot file, or the file member/snap/db".to_owned());
    }
    if !kind.is_file() {
        return spool(file);
    }
    // etcd holds an exclusive lock on its database.
    if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return Err("is in use by a running etcd; stop it, or take a backup with `once`".to_owned());
    }
    // A file system without locks fails both calls.
    drop(file.unlock());
    Ok(file)
}

fn standard_input() -> Result<File, String> {
    if io::stdin().is_terminal() {
        return Err("is a terminal; redirect a snapshot file to it".to_owned());
    }
    spool(io::stdin().lock())
}

/// The file is read twice, and a zip file from its end, which a pipe does not allow.
fn spool(mut pipe: impl Read) -> Result<File, String> {
    let copied =
        tempfile::tempfile().and_then(|mut file| io::copy(&mut pipe, &mut file).map(|_| file));
    copied.map_err(|error| {
        format!("cannot be copied to a temporary file ({error}); set TMPDIR to a folder with enough space")
    })
}

fn explain(error: &snapshot::Error) -> String {
    use snapshot::Error;
    match error {
        Error::Meta { page: 0, flaw: MetaFlaw::Magic } => {
            "is not an etcd snapshot; pass the output of `etcdctl snapshot save` or a copy of member/snap/db, either \
             plain or in gzip or zip"
                .to_owned()
        }
        Error::Read { source, .. } if source.raw_os_error().is_some() => {
            format!("cannot be read: {source}")
        }
        Error::Read { source, .. } => format!("is truncated or damaged ({source}); copy it again"),
        Error::Size { expected, found } if found < expected => {
            format!("is truncated: the snapshot ends after {found} of {expected} bytes; copy it again")
        }
        Error::TooShort { size } => {
            format!("is truncated: the snapshot ends after {size} bytes; copy it again")
        }
        error => format!("is damaged: {error}; copy it again, or use another snapshot"),
    }
}
