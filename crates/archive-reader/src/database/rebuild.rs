//! Rebuilds the downloaded snapshot as it was at another revision.

use std::{
    fs::{self, File},
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use archive::timeline::{self, OtherUsers, Pieces};
use snapshot::{
    ReadAt,
    build::{self, Options, Rebuilt},
};

use super::destination::{Destination, create};
use crate::check::damaged;
use crate::error::{Error, Result, blocking};
use crate::plan::RestorePlan;

/// Writes [`Destination::REBUILT`]. Returns `None` if damage has left only the backup itself.
pub(super) async fn up_to_damage(
    plan: &mut RestorePlan,
    pieces: Result<Pieces>,
    to: &Destination<'_>,
) -> Result<Option<(Rebuilt, Option<OtherUsers>)>> {
    let pieces = match pieces {
        Ok(pieces) => pieces,
        Err(error) => return cut(plan, error).map(|()| None),
    };
    while plan.revision != plan.manifest.revision {
        match rebuild(plan, pieces.clone(), to).await {
            Ok(rebuilt) => return Ok(Some(rebuilt)),
            Err(error) => cut(plan, error)?,
        }
        let new = to.folder.join(Destination::REBUILT);
        fs::remove_file(&new).map_err(Error::disk(format!("removing {}", new.display())))?;
    }
    Ok(None)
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

async fn rebuild(
    plan: &RestorePlan,
    pieces: Pieces,
    to: &Destination<'_>,
) -> Result<(Rebuilt, Option<OtherUsers>)> {
    let path = to.folder.join(Destination::REBUILT);
    let doing = format!("writing {}", path.display());
    let file = File::open(to.folder.join(Destination::SNAPSHOT)).map_err(Error::disk(&doing))?;
    let new = create(&path).map_err(Error::disk(&doing))?;
    let reads = Arc::new(AtomicU64::new(0));
    let file = Counted { file, reads: reads.clone() };
    let (backup, size, revision) = (plan.manifest.id, plan.manifest.raw.size, plan.revision);
    let (options, read) = (Options { keep_revisions: to.keep_revisions }, pieces.clone());
    let building = blocking(move || timeline::rebuild(file, size, &read, revision, options, new));
    let built = tokio::select! {
        built = building => built?,
        error = until_stalled(&reads, to.stall_timeout.0) => return Err(error),
    };
    match built {
        Ok(rebuilt) => Ok(rebuilt),
        Err(build::Error::Write(error)) => Err(Error::disk(doing)(error)),
        Err(build::Error::Snapshot(error)) => Err(damaged(&plan.manifest, error).into()),
        Err(error) => {
            let nearest = blocking(move || pieces.nearest(backup.revision(), revision)).await?;
            Err(Error::Log { backup, revision, problem: error.to_string(), nearest })
        }
    }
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

struct Counted {
    file: File,
    reads: Arc<AtomicU64>,
}

impl ReadAt for Counted {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.file.read_at(offset, buf)
    }
}
