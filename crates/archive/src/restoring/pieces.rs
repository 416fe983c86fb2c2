//! Downloads pieces of a change log into a folder, and converts their entries to database rows.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::{StreamExt, TryStreamExt, stream};
use snapshot::build::{self, LogError};
use tokio::task::spawn_blocking;

use super::{
    prefetch::{Entries, Outbox, Stop, prefetch},
    users::Noted,
};
use crate::{
    base::retry::retry,
    error::{Error, Result},
    formats::{
        cluster::EtcdId,
        gzip::{Buffers, Threads},
        log::{self, Entry, Opened, PieceReader, Position, Reader, Step},
    },
    listing::log::source::Source,
};

/// There may be hundreds of small pieces before a merge. A sidecar serves eight streams at a time, shared by all
/// clients.
const CONCURRENT_READS: usize = 4;
/// Bytes that are collected before a thread is woken to write them.
const WRITE_SIZE: usize = 256 << 10;

/// The pieces that follow a backup, as files. The caller removes the folder.
#[derive(Clone, Debug, Default)]
pub struct Pieces {
    folder: PathBuf,
    steps: Vec<Step>,
    /// The pieces that were too large to download, with the reason. The pieces before them can still be used.
    refused: Vec<(Step, String)>,
    etcd_cluster: Option<EtcdId>,
    joint: Option<Position>,
    stored_size: u64,
    buffers: Buffers,
}

impl Pieces {
    /// Downloads the pieces unchanged into an existing folder. `etcd_cluster` is the backup's etcd cluster ID.
    pub async fn download(
        source: &dyn Source,
        steps: Vec<Step>,
        folder: &Path,
        etcd_cluster: EtcdId,
    ) -> Result<Self> {
        let one = |step: Step| async move {
            let path = path(folder, &step);
            match retry(|| fetch(source, &step, &path)).await {
                Err(Error::Damaged { problem, .. }) => Ok((0, Some((step, problem.to_string())))),
                fetched => fetched.map(|size| (size, None)),
            }
        };
        let all: Vec<_> = steps.iter().copied().map(one).collect();
        let all: Vec<_> =
            stream::iter(all).buffer_unordered(CONCURRENT_READS).try_collect().await?;
        Ok(Self {
            folder: folder.to_owned(),
            steps,
            stored_size: all.iter().map(|(size, _)| size).sum(),
            refused: all.into_iter().filter_map(|(_, refused)| refused).collect(),
            etcd_cluster: Some(etcd_cluster),
            ..Self::default()
        })
    }

    /// The bytes of all pieces, compressed.
    pub fn stored_size(&self) -> u64 {
        self.stored_size
    }

    /// Requires the pieces to pass through [`Choice::joint`](crate::choosing::timeline::Choice::joint). Otherwise a rebuild
    /// fails.
    #[must_use]
    pub fn through(self, joint: Option<Position>) -> Self {
        Self { joint, ..self }
    }

    /// The last revision before the first damaged piece, or `until` if no piece is damaged. A damaged piece is ignored
    /// completely, because a piece is verified only at its end.
    pub fn sound_until(&self, until: u64) -> u64 {
        let mut unread = self.steps.iter();
        let files = unread.by_ref().map(|step| self.file(step));
        if Reader::new(files, self.after(until), None, until).all(|entry| entry.is_ok()) {
            return until;
        }
        // The reader opens the next piece only after it has verified the previous one.
        let opened = self.steps.len() - unread.len();
        match self.steps.get(..opened) {
            Some([.., verified, _failed]) => verified.piece.last,
            _ => 0,
        }
    }

    /// The revision to suggest if `wanted` cannot be rebuilt from the backup at revision `backup`. This is the last
    /// revision before the damage, or `backup` if the pieces are undamaged but do not match the backup.
    pub fn nearest(&self, backup: u64, wanted: u64) -> u64 {
        let sound = self.sound_until(wanted);
        if sound < wanted { sound.max(backup) } else { backup }
    }

    /// Reads the pieces up to `until` as a rebuild does, and returns the first error.
    pub fn check(&self, until: u64) -> Result<(), LogError> {
        self.entries(until, Arc::default()).try_for_each(|entry| entry.map(drop))
    }

    /// Opens one of the pieces.
    pub fn open(&self, step: &Step) -> log::Result<PieceReader<File>> {
        let Opened { run, name, bytes } = self.file(step)?;
        PieceReader::open_on(Threads::One, self.buffers.clone(), run, name, bytes)
    }

    fn file(&self, step: &Step) -> log::Result<Opened<File>> {
        if let Some((_, problem)) = self.refused.iter().find(|(refused, _)| refused == step) {
            let piece = format!("{}/{}", step.run, step.piece);
            return Err(log::Error::Damaged { piece, problem: problem.clone() });
        }
        let path = path(&self.folder, step);
        let bytes = File::open(&path).map_err(|error| failed(&path, &error))?;
        Ok(Opened { run: step.run, name: step.piece, bytes })
    }

    /// The revision before the first piece.
    fn after(&self, until: u64) -> u64 {
        self.steps.first().map_or(until, |step| step.piece.first.saturating_sub(1))
    }

    /// All entries up to `until`, from the start of the first piece. Changes that the backup also has are included for
    /// comparison. The log's authentication states are recorded in `users`.
    pub(super) fn entries(&self, until: u64, users: Arc<Mutex<Noted>>) -> Entries {
        let pieces = self.clone();
        prefetch(move |threads, outbox| pieces.read_checked(until, &users, threads, outbox))
    }

    /// The same changes, after [`Self::entries`] has read all of them without an error.
    pub(super) fn entries_again(&self, until: u64) -> Entries {
        let pieces = self.clone();
        prefetch(move |threads, outbox| pieces.read_unchecked(until, threads, outbox))
    }

    fn read_checked(
        &self,
        until: u64,
        users: &Mutex<Noted>,
        threads: Threads,
        outbox: &mut Outbox,
    ) -> Result<(), Stop> {
        let files = self.steps.iter().map(|step| self.file(step));
        let mut reader =
            Reader::new(files, self.after(until), None, until).through(self.joint).on(threads);
        let mut rows = Rows::default();
        while let Some(entry) = reader.next().transpose()? {
            if reader.etcd_cluster() != self.etcd_cluster.map(|id| id.0) {
                let problem = "it belongs to a different etcd cluster than the backup";
                return Err(Stop::Failed(problem.into()));
            }
            if matches!(entry, Entry::Mark(_) | Entry::Auth(_)) {
                users.lock().unwrap_or_else(PoisonError::into_inner).add(&entry, until);
            }
            rows.send(entry, outbox)?;
        }
        Ok(())
    }

    fn read_unchecked(
        &self,
        until: u64,
        threads: Threads,
        outbox: &mut Outbox,
    ) -> Result<(), Stop> {
        let mut rows = Rows::default();
        let mut last_read = self.after(until);
        for step in &self.steps {
            // Pieces may overlap.
            let wanted = last_read.saturating_add(1)..=until;
            if wanted.is_empty() {
                break;
            }
            let Opened { run, name, bytes } = self.file(step)?;
            let what = format!("{run}/{name}");
            for entry in log::read_again(threads, self.buffers.clone(), what, bytes) {
                match entry? {
                    Entry::Change(change) if !wanted.contains(&change.revision) => {}
                    entry => rows.send(entry, outbox)?,
                }
            }
            last_read = last_read.max(step.piece.last);
        }
        Ok(())
    }
}

/// The file of a downloaded piece.
pub fn path(folder: &Path, step: &Step) -> PathBuf {
    folder.join(format!("{}-{}", step.run, step.piece))
}

fn failed(path: &Path, error: &io::Error) -> Error {
    Error::Disk { path: path.display().to_string(), kind: error.kind(), detail: error.to_string() }
}

/// Returns the size of the piece.
async fn fetch(source: &dyn Source, step: &Step, path: &Path) -> Result<u64> {
    let mut stream = source.piece(step).await?;
    let (mut file, mut total) = (None, 0);
    loop {
        let (mut chunks, mut size) = (Vec::new(), 0);
        while size < WRITE_SIZE
            && let Some(chunk) = stream.try_next().await?
        {
            size += chunk.len();
            chunks.push(chunk);
        }
        let own_path = path.to_owned();
        let writing = spawn_blocking(move || {
            let mut file = file.map_or_else(|| create(&own_path), Ok)?;
            chunks.iter().try_for_each(|chunk| file.write_all(chunk)).map(|()| file)
        });
        let written = writing.await.map_err(io::Error::other).flatten();
        file = Some(written.map_err(|error| failed(path, &error))?);
        total += u64::try_from(size).unwrap_or_default();
        if size < WRITE_SIZE {
            return Ok(total);
        }
    }
}

/// Only the owner may read it, because a piece holds the values of Secrets.
fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Converts entries to database rows, which are numbered within their revision.
#[derive(Default)]
struct Rows {
    /// The revision of the last change.
    revision: u64,
    /// The number of the next row in that revision.
    sub: u64,
}

impl Rows {
    fn send(&mut self, entry: Entry, outbox: &mut Outbox) -> Result<(), Stop> {
        match entry {
            Entry::Change(change) => self.send_change(change, outbox),
            Entry::Lease(log::Lease { id, ttl }) => outbox.push(build::Entry::Lease { id, ttl }),
            Entry::Mark(_) | Entry::Auth(_) => Ok(()),
        }
    }

    fn send_change(&mut self, change: log::Change, outbox: &mut Outbox) -> Result<(), Stop> {
        if change.revision != self.revision {
            *self = Self { revision: change.revision, sub: 0 };
        }
        for row in change.rows {
            outbox.push(build::Entry::Change(build::Change {
                revision: self.revision,
                sub: self.sub,
                deletes: row.deletes,
                value: row.value,
            }))?;
            self.sub += 1;
        }
        Ok(())
    }
}
