//! Verifies the change log that follows a backup.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Choice, Snapshot, Timeline};
use archive::formats::log::{self, Step};
use archive::restoring::pieces::Pieces;
use jiff::Timestamp;
use snapshot::Database;

use crate::base::error::{Error, Result, blocking};
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact;
use crate::planning::restore_plan::{RestorePlan, Target};
use crate::restoring::database::destination::Destination;
use crate::restoring::database::log_error;
use crate::sources::OnProgress;

/// The result of reading the change log after a backup.
#[derive(Debug, Default)]
pub struct LogFinding {
    /// The last revision that was read, or that can be restored if there is a problem.
    pub until: u64,
    /// Whether the reading stopped at the next backup, and not at the end of the log.
    pub ends_at_backup: bool,
    /// When etcd was last seen at that revision, if the backup is the newest of its archive.
    pub ends_at: Option<Timestamp>,
    /// Why a restore would lack changes that were stored.
    pub problem: Option<String>,
    /// The pieces that were read to their end.
    pub good: BTreeSet<Step>,
    /// The pieces that cannot be read.
    pub damaged: BTreeSet<Step>,
}

impl Reader {
    /// The histories of one archive, for [`Self::verify_log`]. `catalog` has the backups of that archive.
    pub async fn histories(&self, catalog: &Catalog) -> archive::Result<Timeline> {
        self.timeline(catalog, &catalog.archives(), Moment::Latest).await
    }

    /// Reads every piece that a restore from this backup could read: to the end of the log, or with `up_to_next` only
    /// to the next good backup. `None` if no log follows the backup. `folder` is an empty folder for the pieces.
    pub async fn verify_log(
        &self,
        timeline: &Timeline,
        backup: &Backup,
        up_to_next: bool,
        folder: &Path,
    ) -> Result<Option<LogFinding>> {
        let Some(snapshot) = good(timeline, backup).cloned() else { return Ok(None) };
        let histories = timeline.by_history();
        let own = histories.iter().find(|history| history.snapshots.contains(&snapshot));
        let later = own.iter().flat_map(|own| &own.snapshots).filter(|it| it.id > snapshot.id);
        let next = later.min_by_key(|it| it.id);
        let is_newest = timeline.snapshots.iter().find(|it| it.is_sound) == Some(&snapshot);
        let alone = Timeline { snapshots: vec![snapshot], logs: timeline.logs.clone() };
        let Ok(choice) = alone.choose(Moment::Latest) else { return Ok(None) };
        let end = next.map(|it| it.id).filter(|_| up_to_next);
        let until = end.map_or(choice.revision, |next| next.revision().min(choice.revision));
        let since = alone.since(choice.snapshot);
        let ends_at = is_newest.then(|| inexact::end_time(&choice, &since));
        let lost = match ends_at {
            Some(time) => {
                inexact::latest(&alone, &choice, time, backup.follows.as_ref(), &BTreeSet::new())
            }
            None => lost(&alone, &choice, &since)
                .or_else(|| lost_at_end(&alone, &choice, next?))
                .filter(|_| end.is_none_or(|it| it.revision() > until)),
        };
        let path: Vec<_> =
            choice.pieces.iter().filter(|it| it.piece.first <= until).copied().collect();
        // Restores by time also read the pieces that have only marks.
        let marks = since.into_iter().filter(|step| {
            step.piece.is_empty() && end.is_none_or(|next| step.piece.time <= next.start())
        });
        let marks: Vec<_> = marks.collect();
        if path.is_empty() && marks.is_empty() && lost.is_none() {
            return Ok(None);
        }
        let (log, etcd) = (self.source.log(&backup.archive), choice.snapshot.etcd_cluster);
        let Some(etcd) = etcd else { return Ok(None) };
        let pieces =
            Pieces::download(&*log, path.clone(), folder, etcd).await.map_err(log_error)?;
        Pieces::download(&*log, marks.clone(), folder, etcd).await.map_err(log_error)?;
        let (pieces, first) = (pieces.through(choice.joint), backup.id.revision());
        let found = blocking(move || read(&pieces, path, marks, first, until)).await?;
        let ends_at_backup = end.is_some_and(|next| next.revision() == until);
        Ok(Some(LogFinding { problem: found.problem.or(lost), ends_at_backup, ends_at, ..found }))
    }

    /// Reads the backup and the pieces of a plan, without writing its database. `folder` is an empty folder for the
    /// pieces.
    pub async fn verify_plan(&self, plan: &RestorePlan, folder: &Path) -> Result<()> {
        let (backup, revision) = (plan.manifest.id, plan.revision);
        if revision > plan.manifest.revision {
            let pieces = self.pieces(plan, folder).await?;
            let checking = blocking(move || {
                pieces.check(revision).map_err(|error| {
                    let nearest = pieces.nearest(backup.revision(), revision);
                    Error::Log { backup, revision, problem: error.to_string(), nearest }
                })
            });
            checking.await??;
        }
        self.read_back(&plan.archive, &plan.manifest, None, &|_, _| {}).await?;
        Ok(())
    }

    /// Rebuilds `backup` from the good backup before it and the change log, and compares the two row by row. Only this
    /// detects that a watch has lost the last change of a key within a revision.
    ///
    /// Returns the earlier backup, or `None` if no log connects the two. Fails with [`Error::Log`] if they differ.
    /// `folders` are empty.
    pub async fn compare_with_log(
        &self,
        timeline: &Timeline,
        backup: &Backup,
        folders: [&Path; 2],
        on_progress: OnProgress<'_>,
    ) -> Result<Option<archive::formats::layout::BackupId>> {
        let (revision, histories) = (backup.id.revision(), timeline.by_history());
        let Some(own) = good(timeline, backup).cloned() else { return Ok(None) };
        let Some(history) = histories.iter().find(|it| it.snapshots.contains(&own)) else {
            return Ok(None);
        };
        let earlier = history.snapshots.iter().filter(|it| it.id.revision() < revision);
        let Some(before) = earlier.max_by_key(|it| it.id) else { return Ok(None) };
        let alone = Timeline { snapshots: vec![before.clone()], logs: history.logs.clone() };
        let Ok(choice) = alone.choose(Moment::Revision(revision)) else { return Ok(None) };
        let [one, other] = folders;
        let rebuilt = self.rebuilt(backup, &choice, one, on_progress).await?;
        let taken = Choice { snapshot: &own, pieces: Vec::new(), joint: None, revision };
        let taken = self.rebuilt(backup, &taken, other, on_progress).await?;
        let compacted = own.compact_revision.max(before.compact_revision);
        let differs = blocking(move || taken.difference(&rebuilt, compacted)).await?;
        let Some(differs) = differs.map_err(|error| Error::Stopped(error.to_string()))? else {
            return Ok(Some(before.id));
        };
        let (id, member) = (backup.id, backup.source_member.map_or(0, |member| member.0));
        let problem = format!(
            "backup {id} differs from the result of the change log, first at revision {differs}. The log or member \
             {member:x} may be corrupt; `diff` shows the keys"
        );
        let nearest = differs.saturating_sub(1).max(before.id.revision());
        Err(Error::Log { backup: before.id, revision, problem, nearest })
    }

    /// Rebuilds the database at the end of the log, as a restore of `latest` from this backup would.
    pub async fn rebuild_to_end(
        &self,
        timeline: &Timeline,
        backup: &Backup,
        folder: &Path,
        on_progress: OnProgress<'_>,
    ) -> Result<()> {
        let snapshots = good(timeline, backup).cloned().into_iter().collect();
        let alone = Timeline { snapshots, logs: timeline.logs.clone() };
        match alone.choose(Moment::Latest) {
            Ok(choice) if !choice.pieces.is_empty() => {
                self.rebuilt(backup, &choice, folder, on_progress).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// A verification pins nothing, or retention would never delete what is verified daily.
    async fn rebuilt(
        &self,
        of: &Backup,
        choice: &Choice<'_>,
        folder: &Path,
        on_progress: OnProgress<'_>,
    ) -> Result<Database<File>> {
        let committed = self.source.manifest(&of.archive, choice.snapshot.id).await?;
        let mut plan = RestorePlan::alone(Target::default(), of.archive.clone(), committed);
        (plan.revision, plan.joint) = (choice.revision, choice.joint);
        plan.pieces.clone_from(&choice.pieces);
        let to = Destination { pins: false, ..Destination::new(folder, true, on_progress) };
        let written = self.write_database(&mut plan, &to).await?;
        let file = File::open(&written.path).map_err(Error::temporary)?;
        Database::open(file, written.size).map_err(|error| Error::Stopped(error.to_string()))
    }
}

/// The timeline may be newer than `backup`.
fn good<'a>(timeline: &'a Timeline, backup: &Backup) -> Option<&'a Snapshot> {
    timeline.snapshots.iter().find(|it| it.id == backup.id && it.is_sound)
}

/// A gap within one chain of runs means that a piece is lost. Other gaps are those that a later backup closes: the log
/// started again, or its beginning has expired.
fn lost(timeline: &Timeline, choice: &Choice<'_>, since: &[Step]) -> Option<String> {
    let runs = timeline.runs(choice.snapshot);
    let origin_of = log::origins(&runs);
    let origin = origin_of(choice.pieces.last()?.run);
    let behind = since.iter().filter(|step| step.piece.last > choice.revision);
    let behind = behind.filter(|step| origin_of(step.run) == origin);
    let last = behind.map(|step| step.piece.first.saturating_sub(1)).min()?;
    missing(choice, last)
}

/// The next backup's manifest says how far the log was stored then. Pieces expire from the beginning, so those up to
/// there are lost if the same chain still has a piece before them.
fn lost_at_end(timeline: &Timeline, choice: &Choice<'_>, next: &Snapshot) -> Option<String> {
    let runs = timeline.runs(choice.snapshot);
    let origin_of = log::origins(&runs);
    let origin = origin_of(next.run?);
    let chain = runs.iter().filter(|run| origin_of(run.id) == origin);
    chain.flat_map(|run| &run.pieces).find(|listed| listed.name.last == choice.revision)?;
    missing(choice, next.position?.revision)
}

fn missing(choice: &Choice<'_>, last: u64) -> Option<String> {
    let first = choice.revision.saturating_add(1);
    (first <= last).then(|| format!("the pieces with the revisions {first} to {last} are missing"))
}

fn read(pieces: &Pieces, path: Vec<Step>, marks: Vec<Step>, backup: u64, until: u64) -> LogFinding {
    let mut found = LogFinding { until, ..LogFinding::default() };
    let mut unread = marks;
    match pieces.check(until) {
        Ok(()) => found.good.extend(path),
        Err(error) => {
            (found.problem, found.until) = (Some(error.to_string()), pieces.nearest(backup, until));
            unread.extend(path);
        }
    }
    for step in unread {
        let whole = pieces.open(&step).and_then(|mut piece| {
            while piece.next()?.is_some() {}
            Ok(())
        });
        let Err(error) = whole else {
            found.good.insert(step);
            continue;
        };
        found.problem.get_or_insert_with(|| error.to_string());
        if matches!(error, log::Error::Damaged { .. }) {
            found.damaged.insert(step);
        }
    }
    found
}
