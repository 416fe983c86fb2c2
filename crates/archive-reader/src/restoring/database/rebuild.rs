//! Brings the downloaded snapshot to another revision: appends the log to it, or rebuilds it.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use archive::base::digest::Digest;
use archive::formats::manifest::Raw;
use archive::restoring::{pieces::Pieces, rebuild, users::OtherUsers};
use snapshot::{
    Database, ReadAt,
    build::{self, Options},
};

use super::destination::{Destination, create};
use super::file::DatabaseFile;
use crate::base::error::{Error, Result, blocking};
use crate::planning::restore_plan::RestorePlan;
use crate::restoring::manifest_match::damaged;

/// The length of the SHA-256 behind a snapshot.
const DIGEST: u64 = 32;

/// The size, the number of unknown leases, and how the users differ.
type Built = (u64, u64, Option<OtherUsers>);

/// Changes or replaces `file`. Damage in the log may leave it as it is.
pub(super) async fn up_to_damage(
    plan: &mut RestorePlan,
    pieces: Result<Pieces>,
    to: &Destination<'_>,
    file: &mut DatabaseFile,
) -> Result<()> {
    let pieces = match pieces {
        Ok(pieces) => pieces,
        Err(error) => return cut(plan, error),
    };
    while plan.revision != plan.manifest.revision {
        match build(plan, pieces.clone(), to).await {
            Ok(built) => {
                (file.size, file.unknown_leases, file.other_users) = built;
                break;
            }
            Err(error) => cut(plan, error)?,
        }
    }
    Ok(())
}

/// Only damage justifies restoring less of the log.
fn cut(plan: &mut RestorePlan, error: Error) -> Result<()> {
    match error {
        Error::Log { problem, nearest, .. }
            if plan.target.or_earlier && nearest < plan.revision =>
        {
            plan.cut(nearest, &problem);
            Ok(())
        }
        error => Err(error),
    }
}

async fn build(plan: &RestorePlan, pieces: Pieces, to: &Destination<'_>) -> Result<Built> {
    let (backup, revision) = (plan.manifest.id, plan.revision);
    // Most of a log that is larger than its backup is superseded, and a rebuild writes none of that.
    let is_worth_appending = to.keep_revisions || pieces.stored_size() < plan.manifest.raw.size;
    let is_later = revision > plan.manifest.revision;
    let work = Work {
        folder: to.folder.into(),
        size: plan.manifest.raw.size,
        pieces: pieces.clone(),
        revision,
        options: Options { keep_revisions: to.keep_revisions },
        append_up_to: to.append_up_to.filter(|_| is_later && is_worth_appending),
        reads: Arc::default(),
    };
    let reads = work.reads.clone();
    let built = tokio::select! {
        built = blocking(move || work.run()) => built?,
        error = until_stalled(&reads, to.stall_timeout.0) => return Err(error),
    };
    let path = to.folder.join(Destination::SNAPSHOT);
    match built {
        Ok(built) => Ok(built),
        Err(build::Error::Write(error)) => {
            Err(Error::disk(format!("writing the database in {}", to.folder.display()))(error))
        }
        Err(build::Error::Snapshot(error)) => {
            let (reading, raw) =
                (format!("reading {} back", path.display()), plan.manifest.raw.clone());
            let read = to.stall_timeout.wait(blocking(move || read_back(&path, &raw))).await??;
            read.map_err(Error::disk(reading))?;
            Err(damaged(&plan.manifest, error).into())
        }
        Err(error) => {
            let nearest = blocking(move || pieces.nearest(backup.revision(), revision)).await?;
            Err(Error::Log { backup, revision, problem: error.to_string(), nearest })
        }
    }
}

/// Runs `work` on another thread, with a database that was already checked. So each error is one of the disk.
pub(super) async fn read_watched<T: Send + 'static>(
    file: File,
    to: &Destination<'_>,
    work: impl FnOnce(&Database<Counted<'_>>) -> build::Result<T> + Send + 'static,
) -> Result<T> {
    let reads = Arc::new(AtomicU64::new(0));
    let watched = reads.clone();
    let working = blocking(move || {
        work(&Database::open(Counted { file: &file, reads: &reads }, file.metadata()?.len())?)
    });
    let result = tokio::select! {
        result = working => result?,
        error = until_stalled(&watched, to.stall_timeout.0) => return Err(error),
    };
    let result = result.map_err(|error| match error {
        build::Error::Write(error) => error,
        error => io::Error::new(io::ErrorKind::InvalidData, error),
    });
    result.map_err(Error::disk(format!("writing the database in {}", to.folder.display())))
}

struct Work {
    folder: Box<Path>,
    /// Of the snapshot.
    size: u64,
    pieces: Pieces,
    revision: u64,
    options: Options,
    append_up_to: Option<u64>,
    reads: Arc<AtomicU64>,
}

impl Work {
    fn run(&self) -> build::Result<Built> {
        let Self { size, ref pieces, revision, .. } = *self;
        let [old, new] =
            [Destination::SNAPSHOT, Destination::REBUILT].map(|it| self.folder.join(it));
        let file = File::options().read(true).write(true).open(&old)?;
        let snapshot = Counted { file: &file, reads: &self.reads };
        if let Some(max_size) = self.append_up_to {
            let own = file.try_clone()?;
            match rebuild::append(&snapshot, size, pieces, revision, max_size, own) {
                Ok(Some((it, users))) => return Ok((it.size, it.unknown_leases, users)),
                // Frees the space of the pages that were appended in vain.
                unchanged => {
                    file.set_len(size)?;
                    unchanged?;
                }
            }
        }
        match rebuild::rebuild(&snapshot, size, pieces, revision, self.options, create(&new)?) {
            Ok((rebuilt, users)) => {
                fs::rename(&new, &old)?;
                Ok((rebuilt.checked.size, rebuilt.unknown_leases, users))
            }
            Err(error) => {
                fs::remove_file(&new)?;
                Err(error)
            }
        }
    }
}

/// Fails if the file no longer has the pages that were downloaded. Then the disk is at fault, and the backup is good.
fn read_back(path: &Path, raw: &Raw) -> io::Result<()> {
    let mut pages = File::open(path)?.take(raw.size.saturating_sub(DIGEST));
    let (mut sha256, mut chunk) = (snapshot::Hasher::new(), vec![0; 256 << 10]);
    while let length @ 1.. = pages.read(&mut chunk)? {
        sha256.update(chunk.get(..length).unwrap_or_default());
    }
    // The digest behind the pages may be overwritten by now.
    sha256.update(&sha256.clone().finish());
    if Digest::from(sha256) == raw.sha256 {
        return Ok(());
    }
    let other = "the disk returned different bytes than were written; check this node's disk";
    Err(io::Error::new(io::ErrorKind::InvalidData, other))
}

/// Returns when the rebuild has neither read the snapshot nor used CPU time for the length of `limit`.
async fn until_stalled(reads: &AtomicU64, limit: Duration) -> Error {
    let mut seen = None;
    loop {
        let now = Some((reads.load(Ordering::Relaxed), cpu_seconds()));
        if now == seen {
            return Error::Stalled(limit.as_secs());
        }
        seen = now;
        tokio::time::sleep(limit).await;
    }
}

/// The user CPU time. `utime` in `proc_pid_stat(5)` counts hundredths of a second.
fn cpu_seconds() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let used: Option<u64> = after_name.split(' ').nth(11).and_then(|used| used.parse().ok());
    used.unwrap_or_default() / 100
}

pub(super) struct Counted<'a> {
    file: &'a File,
    reads: &'a AtomicU64,
}

impl ReadAt for Counted<'_> {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.file.read_at(offset, buf)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_a_disk_changed_say_nothing_about_the_backup() {
        let (file, pages) = (tempfile::NamedTempFile::new().unwrap(), vec![7; 400_000]);
        let mut bytes = [&pages[..], Digest::of(&pages).as_bytes()].concat();
        let raw =
            Raw { size: 400_032, sha256: Digest::of(&bytes), unknown: serde_json::Map::new() };
        for (changed, is_same) in [(400_001, true), (399_999, false)] {
            bytes[changed] ^= 1;
            fs::write(&file, &bytes).unwrap();
            assert_eq!(read_back(file.path(), &raw).is_ok(), is_same);
        }
    }
}
