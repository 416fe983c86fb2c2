//! Downloads pieces of a change log into a folder, and converts their entries to database rows.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::{StreamExt, TryStreamExt, stream};
use snapshot::build::{self, LogError};
use tokio::io::AsyncWriteExt;

use super::{
    prefetch::{Entries, Outbox, Stop, prefetch},
    users::Noted,
};
use crate::{
    base::retry::retry,
    error::{Error, Result},
    formats::{
        cluster::EtcdId,
        log::{self, Entry, Opened, PieceReader, Position, Reader, Step, Threads},
    },
    listing::log::source::Source,
};

/// There may be hundreds of small pieces before a merge. A sidecar serves eight streams at a time, shared by all
/// clients.
const CONCURRENT_READS: usize = 4;

/// The pieces that follow a backup, as files. The caller removes the folder.
#[derive(Clone, Debug, Default)]
pub struct Pieces {
    folder: PathBuf,
    steps: Vec<Step>,
    /// The pieces that were too large to download, with the reason. The pieces before them can still be used.
    refused: Vec<(Step, String)>,
    etcd_cluster: Option<EtcdId>,
    joint: Option<Position>,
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
                Err(Error::Damaged { problem, .. }) => Ok(Some((step, problem.to_string()))),
                fetched => fetched.map(|()| None),
            }
        };
        let all: Vec<_> = steps.iter().copied().map(one).collect();
        let all: Vec<_> =
            stream::iter(all).buffer_unordered(CONCURRENT_READS).try_collect().await?;
        let (folder, refused) = (folder.to_owned(), all.into_iter().flatten().collect());
        Ok(Self { folder, steps, refused, etcd_cluster: Some(etcd_cluster), joint: None })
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
        PieceReader::open(run, name, bytes)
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
            for entry in log::read_again(threads, format!("{run}/{name}"), bytes) {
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

fn path(folder: &Path, step: &Step) -> PathBuf {
    folder.join(format!("{}-{}", step.run, step.piece))
}

fn failed(path: &Path, error: &std::io::Error) -> Error {
    Error::Disk { path: path.display().to_string(), kind: error.kind(), detail: error.to_string() }
}

async fn fetch(source: &dyn Source, step: &Step, path: &Path) -> Result<()> {
    let failed = |error: std::io::Error| failed(path, &error);
    let mut stream = source.piece(step).await?;
    // A piece holds the values of Secrets.
    let mut new = tokio::fs::File::options();
    new.write(true).create(true).truncate(true).mode(0o600);
    let mut file = new.open(path).await.map_err(failed)?;
    while let Some(bytes) = stream.try_next().await? {
        file.write_all(&bytes).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)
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
                value: row.value.to_vec(),
            }))?;
            self.sub += 1;
        }
        Ok(())
    }
}
