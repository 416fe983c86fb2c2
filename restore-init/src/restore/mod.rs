//! Restores a backup into a new etcd data directory.
//!
//! ```text
//!  check the data dir ── has the marker of this restore ──> done
//!          │ free              (anything else: refused)
//!  find etcdutl and the backup ─> are the versions compatible? ─> is there space?
//!          │
//!  download, stored digest ───────> <data dir>.restoring/snapshot.db
//!          ├────────────────────────> check: raw digest, structure
//!  etcdutl snapshot restore ──────> <data dir>.restoring/data
//!          ├<──────────────────────── the snapshot is good
//!  remove outdated alarms ─> marker, fsync ─> rename to <data dir> ─> remove <data dir>.restoring
//! ```
//!
//! To restore another revision than the backup's last, the snapshot is rebuilt from its own history and the change log.
//! The snapshot is checked during the rebuild.
//!
//! etcdutl reads the end of the snapshot first, so it cannot begin before the download ends. The check of the snapshot
//! runs at the same time as etcdutl.
//!
//! The data directory appears only when it is complete, because of the rename. After a failure the working folder is
//! removed; after a kill the next run removes it and starts over. If a large backup is damaged, a note about the damage
//! stays beside the data directory ([`refused`]).

pub(crate) mod args;
mod check;
mod compatibility;
mod config;
mod download;
mod rebuild;
mod refused;
mod report;
mod sidecar;
mod source;

use std::time::Instant;

use futures::future::OptionFuture;
use tokio::task::spawn_blocking;

pub(crate) use report::Outcome;

use self::{args::RunArgs, config::Config, report::Report, source::SelectedBackup};
use crate::data_dir::marker::{self, State};
use crate::data_dir::{alarms, etcdutl::Etcdutl, fsync, workspace::Workspace};
use crate::{
    output::print, problem::Problem, stall_timeout::with_stall_timeout, stop_signals::StopSignals,
};

pub(crate) async fn run(args: RunArgs) -> Outcome {
    let (start, mut report) = (Instant::now(), Report::default());
    let result = match Config::try_from(args) {
        Ok(config) => Box::pin(restore(&config, &mut report)).await,
        Err(problem) => Err(problem),
    };
    report.finish(result, start.elapsed())
}

async fn restore(config: &Config, report: &mut Report) -> Result<(), Problem> {
    let mut signals = StopSignals::new()?;
    if let State::Restored(earlier, remarks) = marker::check(&config.data_dir, &config.restore_id)?
    {
        Workspace::remove_leftover(&config.data_dir)?;
        refused::forget(&config.data_dir);
        report.was_restored_before(*earlier, remarks);
        return Ok(());
    }
    let (etcdutl, backup) = tokio::select! {
        biased;
        problem = signals.next() => return Err(problem),
        prepared = Box::pin(prepare(config, report)) => prepared?,
    };
    let workspace = Workspace::create(&config.data_dir)?;
    let (made, backup) =
        restore_up_to_damage(config, &workspace, &etcdutl, backup, report, &mut signals).await;
    // Remove the folder after a failure too, to free a full disk. If the disk hangs or a second signal arrives, the
    // next run removes the folder.
    let removed = tokio::select! {
        removed = with_stall_timeout(spawn_blocking(move || workspace.remove())) => removed,
        problem = signals.next() => Err(problem),
    };
    let removed = removed.and_then(|it| it.map_err(|error| Problem::Other(error.into()))?);
    match &made {
        Ok(()) => refused::forget(&config.data_dir),
        Err(problem) => refused::note(&config.data_dir, &backup, problem, source::now()).await,
    }
    if let (Err(_), Err(left)) = (&made, &removed) {
        eprintln!("the next run removes the working folder: {left}");
    }
    made.and(removed)
}

/// Finds the backup and etcdutl, and checks them. Changes nothing.
async fn prepare(
    config: &Config,
    report: &mut Report,
) -> Result<(Etcdutl, SelectedBackup), Problem> {
    // Concurrently, because each takes at least a tenth of a second.
    let (etcdutl, backup) =
        tokio::try_join!(Etcdutl::find(config.etcdutl.as_deref()), source::select(config))?;
    let bump = etcdutl.bump(config.bump);
    report.backup_selected(&backup, bump)?;
    compatibility::check(&backup.manifest, &etcdutl.version)?;
    refused::check(&config.data_dir, &backup, source::now()).await?;
    Ok((etcdutl, backup))
}

/// Restores the backup and its change log. If the log is damaged and no exact revision was asked for, restores up to
/// the damage, or the backup alone.
async fn restore_up_to_damage(
    config: &Config,
    workspace: &Workspace,
    etcdutl: &Etcdutl,
    mut backup: SelectedBackup,
    report: &mut Report,
    signals: &mut StopSignals,
) -> (Result<(), Problem>, SelectedBackup) {
    loop {
        let made = make(config, workspace, etcdutl, &backup, report, signals).await;
        let Err(problem @ Problem::RebuildFailed { nearest, .. }) = &made else {
            return (made, backup);
        };
        if backup.is_exact {
            return (made, backup);
        }
        backup = backup.up_to(*nearest, problem);
        let prepared = report.log_shortened(&backup).and_then(|()| workspace.empty());
        if let Err(problem) = prepared {
            return (Err(problem), backup);
        }
    }
}

async fn make(
    config: &Config,
    workspace: &Workspace,
    etcdutl: &Etcdutl,
    backup: &SelectedBackup,
    report: &mut Report,
    signals: &mut StopSignals,
) -> Result<(), Problem> {
    fault::point("workspace");
    let Ready { size, unchecked } = snapshot(workspace, backup, report, signals).await?;
    let machine = rustix::system::uname();
    let host = machine.nodename().to_string_lossy();
    let member = config.member.member(&backup.manifest.members, &host);
    print(format_args!("for the member {} with the peer URLs {}", member.name, member.peer_urls));
    let restoring = etcdutl.restore(&member, workspace, report.bump(), size, signals);
    match unchecked {
        Some(written) => {
            check::run_with(restoring, &backup.manifest, workspace.snapshot(), written).await?;
        }
        None => restoring.await?,
    }
    fault::point("restored");
    report.add_remarks(alarms::remove_outdated(&workspace.data(), config.quota, &backup.manifest)?);
    marker::mark(&workspace.data(), &config.restore_id, report.known(), report.remarks())?;
    fsync::sync_tree(&workspace.data())?;
    fault::point("marked");
    fsync::rename(&workspace.data(), &config.data_dir)?;
    fault::point("renamed");
    Ok(())
}

/// The snapshot that etcdutl takes.
struct Ready {
    size: u64,
    /// The CRC-32 of the written bytes, if they are still to be checked.
    unchecked: Option<u32>,
}

/// Downloads the snapshot. If another revision is wanted, rebuilds it.
async fn snapshot(
    workspace: &Workspace,
    backup: &SelectedBackup,
    report: &mut Report,
    signals: &mut StopSignals,
) -> Result<Ready, Problem> {
    let manifest = &backup.manifest;
    workspace.check_space(manifest.raw.size)?;
    let work = async {
        backup.check_passwords().await?;
        let is_other = backup.revision != manifest.revision;
        let log = if is_other { Some(workspace.log()?) } else { None };
        // Download the pieces now, not after the snapshot: the sidecar may merge them in the meantime.
        let pieces = async {
            OptionFuture::from(log.as_ref().map(|log| backup.pieces(log))).await.transpose()
        };
        let written = async {
            let written = download::run(backup, &workspace.snapshot()).await;
            written.map_err(|problem| problem.while_reading(&manifest.id.to_string()))
        };
        let (pieces, written) = tokio::try_join!(Box::pin(pieces), Box::pin(written))?;
        fault::point("downloaded");
        let Some(pieces) = pieces else {
            return Ok(Ready { size: manifest.raw.size, unchecked: Some(written) });
        };
        let made = rebuild::run(workspace, backup, pieces, written).await?;
        report.add_remarks(made.remarks);
        Ok(Ready { size: made.database.checked.size, unchecked: None })
    };
    tokio::select! {
        biased;
        problem = signals.next() => Err(problem),
        ready = work => ready,
    }
}
