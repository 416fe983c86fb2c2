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

use super::packaging::{is_zip, unpack};
use crate::input::now;

/// A file may unpack to this size at any ratio. That takes about a second.
const HARMLESS_SIZE: u64 = 1 << 30;
/// The databases of the benchmarks compress by a factor of about 4, and deflate reaches 1,032.
const MAX_RATIO: u64 = 200;
/// This much of a pipe is copied before it is looked at. The two meta pages have at most 128 KiB.
const HEAD: u64 = 1 << 20;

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
        let members = || self.found.checked.contents.members.iter().map(|member| member.id);
        let mut file = ImportedFile::new(&name.to_string_lossy(), self.found.has_digest);
        file.has_corrupt_alarm = self.found.alarms.iter().any(|it| it.doubts_any_of(members()));
        file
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
    let uncopied = |error: io::Error| {
        format!(
            "cannot be copied to a temporary file ({error}); set TMPDIR to a folder with enough space"
        )
    };
    let mut file = tempfile::tempfile().map_err(uncopied)?;
    io::copy(&mut pipe.by_ref().take(HEAD), &mut file).map_err(uncopied)?;
    let limit = if is_zip(&file) { u64::MAX } else { max_packed_size(&file)? };
    // The check refuses a copy that was cut at the limit, because it is too long.
    io::copy(&mut pipe.take(limit), &mut file).map_err(uncopied)?;
    Ok(file)
}

/// Fails unless the file begins like a snapshot. gzip adds less than 1 % to data that it cannot compress.
fn max_packed_size(head: &File) -> Result<u64, String> {
    let size = unpack(head, |content| {
        Ok(FileReader::open(content).map_err(|error| explain(&error))?.max_file_size())
    })?;
    Ok(size.saturating_add(size / 100))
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
        // A long tail is not read to its end, so `found` may not be the file's size.
        Error::Size { expected, .. } => format!(
            "is damaged: other data follows the snapshot's {expected} bytes; copy it again, or use another snapshot"
        ),
        Error::TooShort { size } => {
            format!("is truncated: the snapshot ends after {size} bytes; copy it again")
        }
        error => format!("is damaged: {error}; copy it again, or use another snapshot"),
    }
}

#[cfg(test)]
mod tests {
    use snapshot::build::Builder;

    use super::*;

    /// Counts the bytes that are read.
    struct Counted<R>(R, u64);

    impl<R: Read> Read for Counted<R> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let length = self.0.read(buffer)?;
            self.1 += u64::try_from(length).unwrap();
            Ok(length)
        }
    }

    fn zeros() -> impl Read {
        io::repeat(0).take(100 << 20)
    }

    #[test]
    fn a_pipe_that_is_no_snapshot_is_refused_after_its_first_bytes() {
        let mut pipe = Counted(zeros(), 0);
        assert!(spool(&mut pipe).unwrap_err().starts_with("is not an etcd snapshot"));
        assert_eq!(pipe.1, HEAD);
    }

    #[test]
    fn a_long_tail_is_neither_copied_to_its_end_nor_given_a_wrong_size() {
        let snapshot = tempfile::NamedTempFile::new().unwrap();
        let mut builder = Builder::new(snapshot.reopen().unwrap(), 4096).unwrap();
        builder.bucket(b"key").unwrap();
        builder.bucket(b"meta").unwrap();
        let size = builder.finish().unwrap().size;
        let mut pipe = Counted(snapshot.reopen().unwrap().chain(zeros()), 0);

        let copy = spool(&mut pipe).unwrap();

        assert!(pipe.1 < 70 << 20, "{}", pipe.1);
        let checked = unpack(&copy, |content| {
            FileReader::open(content).unwrap().check().map_err(|error| explain(&error))
        });
        let error = checked.unwrap_err();
        assert!(
            error.contains(&format!("other data follows the snapshot's {size} bytes")),
            "{error}"
        );
    }
}
