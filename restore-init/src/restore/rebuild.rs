//! Rebuilds the downloaded snapshot as it was at another revision, while it is being checked.

use std::{
    fs::{self, File},
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use archive::timeline::{self, OtherUsers, Pieces};
use snapshot::{
    ReadAt,
    build::{self, Options, Rebuilt},
};
use tokio::{task::spawn_blocking, time::sleep};

use super::check;
use super::source::SelectedBackup;
use crate::data_dir::workspace::Workspace;
use crate::output::print;
use crate::problem::Problem;
use crate::stall_timeout;

/// The result of a rebuild.
pub(crate) struct Made {
    pub(crate) database: Rebuilt,
    /// Remarks for the user.
    pub(crate) remarks: Vec<String>,
}

/// Replaces the snapshot in the workspace. `written` is the CRC-32 of the bytes that were written.
pub(crate) async fn run(
    workspace: &Workspace,
    backup: &SelectedBackup,
    pieces: Pieces,
    written: u32,
) -> Result<Made, Problem> {
    let (snapshot, new) = (workspace.snapshot(), workspace.rebuilt());
    let id = backup.manifest.id;
    let mut made = None;
    let making = async {
        made = Some(make(&snapshot, &new, pieces.clone(), backup).await?);
        Ok(())
    };
    check::run_with(making, &backup.manifest, snapshot.clone(), written).await?;
    let made = made.ok_or_else(|| Problem::Other(anyhow::anyhow!("nothing was made of {id}")))?;
    let (database, other_users) = match made {
        // Not `RebuildFailed`: that error retries with less of the log, which would also lack passwords and have less data.
        Ok((_, Some(OtherUsers::Opened))) if !backup.allows_missing_passwords => {
            return Err(Problem::WithoutPasswords(id.to_string()));
        }
        Ok(made) => made,
        Err(build::Error::Snapshot(source)) => {
            return Err(Problem::Snapshot { backup: id.to_string(), source });
        }
        Err(error) => {
            let revision = backup.revision;
            let sound = spawn_blocking(move || pieces.nearest(id.revision(), revision)).await;
            return Err(backup.rebuild_failed(error, sound.unwrap_or_default()));
        }
    };
    fault::point("mid-build");
    fs::rename(&new, &snapshot).map_err(Problem::disk("renaming the new database"))?;
    workspace.remove_log()?;
    print(format_args!("rebuilt it as it was at revision {}", backup.revision));
    let mut remarks = leases(&database);
    remarks.extend(other_users.map(|other| other.to_string()));
    Ok(Made { database, remarks })
}

/// Rebuilds the database. The outer error is for disk failures. The snapshot check reports a damaged snapshot.
async fn make(
    from: &Path,
    to: &Path,
    pieces: Pieces,
    backup: &SelectedBackup,
) -> Result<build::Result<(Rebuilt, Option<OtherUsers>)>, Problem> {
    let doing = format!("writing {}", to.display());
    let file = File::open(from).map_err(Problem::disk(&doing))?;
    let size = file.metadata().map_err(Problem::disk(&doing))?.len();
    let new = File::options().read(true).write(true).create_new(true).open(to);
    let new = new.map_err(Problem::disk(&doing))?;
    let reads = Arc::new(AtomicU64::new(0));
    let file = Counted { file, reads: reads.clone() };
    let (revision, keep_revisions) = (backup.revision, backup.keep_revisions);
    let building = spawn_blocking(move || {
        timeline::rebuild(file, size, &pieces, revision, Options { keep_revisions }, new)
    });
    tokio::select! {
        built = building => match built.map_err(|error| Problem::Other(error.into()))? {
            Err(build::Error::Write(error)) => Err(Problem::disk(doing)(error)),
            built => Ok(built),
        },
        problem = until_stalled(&reads) => Err(problem),
    }
}

/// Returns when the rebuild has neither read the snapshot nor used CPU time for the length of the stall timeout.
async fn until_stalled(reads: &AtomicU64) -> Problem {
    let limit = stall_timeout::limit();
    let mut seen = None;
    loop {
        let now = Some((reads.load(Ordering::Relaxed), processor_seconds()));
        if now == seen {
            return Problem::DiskStalled(limit.as_secs());
        }
        seen = now;
        sleep(limit).await;
    }
}

/// The user CPU time in seconds. `utime` in `proc_pid_stat(5)` counts hundredths of a second.
fn processor_seconds() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let used: Option<u64> = after_name.split(' ').nth(11).and_then(|used| used.parse().ok());
    used.unwrap_or_default() / 100
}

/// A remark about the leases whose TTL is unknown, if there are any.
fn leases(made: &Rebuilt) -> Vec<String> {
    let number = made.unknown_leases;
    let words = format!(
        "{number} leases of its keys ended between that revision and the backup; they end an hour after etcd starts"
    );
    if number > 0 { vec![words] } else { Vec::new() }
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
