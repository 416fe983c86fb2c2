//! Compares the restored keys that have leases with the later changes, or leaves them out.

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Log, Snapshot, Timeline};
use archive::formats::layout::BackupId;
use archive::formats::log::{self, Entry, Step};
use archive::restoring::pieces::Pieces;
use snapshot::{Database, build};
use tokio::time::timeout;

use super::destination::{Destination, create};
use super::file::{DatabaseFile, MovedLocks};
use super::holders::Holders;
use super::rebuild::{Counted, read_watched};
use crate::base::cluster_name::has_same_name;
use crate::base::error::{Error, Result, blocking};
use crate::inventory::later_data::{Held, LaterKind, later};
use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;
use crate::sources::{RELISTS, Row};

/// A restore does not wait for a day's change log, so it stops after this many stored bytes, or this many pieces.
const MAX_LOG_BYTES: u64 = 16 << 20;
const MAX_PIECES: usize = 500;
/// For the listings, and again for the pieces.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// What is stored beyond a plan and its backup.
struct LaterChanges {
    /// The first pieces of the change log.
    pieces: Vec<Step>,
    /// `u64::MAX` if it is unknown how far the later changes go.
    last_revision: u64,
    /// The newest backup of the plan's archive.
    newest_backup: Option<BackupId>,
}

/// Replaces the database by one without leases and their keys.
pub(super) async fn skip(
    revision: u64,
    to: &Destination<'_>,
    file: &mut DatabaseFile,
) -> Result<()> {
    let (path, rebuilt) = (file.path.clone(), to.folder.join(Destination::REBUILT));
    let copying = read_watched(open(&path)?, to, move |database| {
        let copied = build::without_leases(database, revision, create(&rebuilt)?)?;
        fs::rename(rebuilt, path)?;
        Ok(copied)
    });
    let (checked, keys) = copying.await?;
    (file.size, file.unknown_leases, file.skipped_leased) = (checked.size, 0, Some(keys));
    Ok(())
}

pub(super) fn open(path: &Path) -> Result<File> {
    File::open(path).map_err(Error::disk(format!("reading {}", path.display())))
}

impl Reader {
    /// See [`DatabaseFile::moved_locks`]. `uncut` is the backup's database, if that goes beyond the plan. Only the disk
    /// can make this fail.
    pub(super) async fn moved_locks(
        &self,
        plan: &RestorePlan,
        to: &Destination<'_>,
        file: &DatabaseFile,
        uncut: Option<File>,
    ) -> Result<Option<MovedLocks>> {
        if plan.target.is_latest() && plan.inexact.is_none() && plan.later().next().is_none() {
            return Ok(None);
        }
        if !read_watched(open(&file.path)?, to, |database| Ok(database.has_leases()?)).await? {
            return Ok(None);
        }
        let restored = plan.revision;
        let mut seen = restored.max(plan.manifest.revision);
        let look_ahead = async |after: u64| match timeout(
            STORE_TIMEOUT,
            self.later_changes(plan, after),
        )
        .await
        {
            Ok(Ok(later)) => later,
            _ => LaterChanges { pieces: Vec::new(), last_revision: u64::MAX, newest_backup: None },
        };
        let mut later = Box::pin(look_ahead(seen)).await;
        if later.last_revision == restored {
            return Ok(None);
        }
        let mut holders = read_watched(open(&file.path)?, to, holders_in).await?;
        if holders.is_empty() {
            return Ok(None);
        }
        if let Some(uncut) = uncut {
            holders = add_rows(holders, uncut, restored, to).await?;
        }
        let folder = tempfile::tempdir_in(to.folder);
        let folder = folder.map_err(Error::disk(format!("writing in {}", to.folder.display())))?;
        let (log, etcd) = (self.source.log(&plan.archive), plan.manifest.cluster.etcd_cluster_id);
        let mut relists = 0..RELISTS;
        let pieces = loop {
            let download = Pieces::download(&*log, later.pieces.clone(), folder.path(), etcd);
            match timeout(STORE_TIMEOUT, download).await {
                Ok(Err(archive::Error::NotFound(_))) if relists.next().is_some() => {
                    later = Box::pin(look_ahead(seen)).await;
                }
                pieces => break pieces,
            }
        };
        let (last_revision, newest) = (later.last_revision, later.newest_backup);
        let adding = blocking(move || {
            if let Ok(Ok(pieces)) = pieces {
                for step in &later.pieces {
                    let Some(last) = add_piece(&mut holders, &pieces, step, seen) else { break };
                    seen = last;
                }
            }
            (holders, seen)
        });
        let (mut holders, seen) = adding.await?;
        // A backup shows the later holders, but etcd may have compacted how they came to be. So it rules nothing out.
        if let Some(id) = newest.filter(|id| {
            id.revision() > seen && holders.moved(None).is_none_or(|it| !it.is_certain)
        }) && let Ok(committed) = self.source.manifest(&plan.archive, id).await
            && let backup = RestorePlan::alone(plan.target, plan.archive.clone(), committed)
            && let Ok(file) =
                self.download(&backup, &Destination::new(folder.path(), true, &|_, _| {})).await
        {
            holders = add_rows(holders, open(&file.path)?, seen, to).await?;
        }
        Ok(holders.moved((seen < last_revision).then_some(seen)))
    }

    async fn later_changes(&self, plan: &RestorePlan, after: u64) -> archive::Result<LaterChanges> {
        let (source, uid) = (self.source.log(&plan.archive), plan.archive.uid().to_owned());
        let (log, backups) =
            tokio::try_join!(Log::read(&*source, uid, Moment::Latest), self.source.list())?;
        let timeline =
            Timeline { snapshots: vec![Snapshot::from(&plan.manifest)], logs: vec![log] };
        let newer = backups.iter().filter(|it| {
            has_same_name(it.archive(), &plan.archive)
                && it.id().start() >= plan.manifest.id.start()
        });
        let mut last_revision = newer.map(|it| it.id().revision()).fold(after, u64::max);
        let (mut pieces, mut bytes) = (Vec::new(), 0);
        if let Ok(latest) = timeline.choose(Moment::Latest) {
            let end = timeline.behind_hole(&latest).unwrap_or(latest.revision);
            last_revision = last_revision.max(end);
            for step in latest.pieces.iter().filter(|it| it.piece.last > after).take(MAX_PIECES) {
                if bytes >= MAX_LOG_BYTES {
                    break;
                }
                bytes += stored_size(&timeline, step);
                pieces.push(*step);
            }
        }
        if Box::pin(self.has_later_data_elsewhere(plan)).await? {
            last_revision = u64::MAX;
        }
        let newest_backup =
            backups.iter().filter(|it| *it.archive() == plan.archive).map(Row::id).max();
        Ok(LaterChanges { pieces, last_revision, newest_backup })
    }

    /// Whether another UID, or an etcd that has replaced the plan's, has stored later data. Its changes are not read,
    /// because they do not continue the plan's change log.
    async fn has_later_data_elsewhere(&self, plan: &RestorePlan) -> archive::Result<bool> {
        let found = later(&Held::of_plan(plan), &[self.overview().await?]);
        // For a sidecar, only the plan knows of other UIDs.
        Ok(found.iter().chain(plan.later()).any(|data| match data.kind {
            // That cluster has its own locks.
            LaterKind::Concurrent(_) => false,
            LaterKind::LowerRevisions(_) => true,
            _ => data.archive != plan.archive,
        }))
    }
}

/// Adds the changes that a database has after a revision.
async fn add_rows(
    mut holders: Holders,
    file: File,
    after: u64,
    to: &Destination<'_>,
) -> Result<Holders> {
    let reading = read_watched(file, to, move |database| {
        database.records(|record| {
            if record.mod_revision > after {
                holders.add_later(&record);
            }
        })?;
        Ok(holders)
    });
    reading.await
}

fn holders_in(database: &Database<Counted<'_>>) -> build::Result<Holders> {
    let mut holders = Holders::default();
    database.record_leases(|key, value, lease| holders.add_restored(key, value, lease))?;
    holders.find_queues();
    Ok(holders)
}

fn stored_size(timeline: &Timeline, step: &Step) -> u64 {
    let runs = timeline.logs.iter().flat_map(|log| &log.runs).filter(|run| run.id == step.run);
    runs.flat_map(|run| &run.pieces).find(|it| it.name == step.piece).map_or(0, |it| it.size)
}

/// Adds the changes after a revision. Returns the piece's last revision, or `None` if it is damaged.
fn add_piece(holders: &mut Holders, pieces: &Pieces, step: &Step, after: u64) -> Option<u64> {
    let mut reader = pieces.open(step).ok()?;
    while let Some(entry) = reader.next().ok()? {
        if let Entry::Change(log::Change { revision, rows, .. }) = entry
            && revision > after
        {
            for log::Row { deletes, value } in rows {
                let change = build::Change { revision, sub: 0, deletes, value };
                holders.add_later(&change.record()?);
            }
        }
    }
    Some(step.piece.last)
}
