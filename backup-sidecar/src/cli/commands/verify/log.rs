//! Verifies the change log that leads to a backup, and the one after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::choosing::timeline::Timeline;
use archive::formats::{layout::ArchivePath, log::damage};
use archive_reader::{Backup, Catalog, Error, LogFinding};
use jiff::Timestamp;
use serde::Serialize;

use super::unrecorded::warn_of_unrecorded;
use crate::cli::commands::history::is_stale;
use crate::reading::opened::{OpenStore, temporary_folder};
use crate::terminal::output;
use crate::terminal::progress::Bar;

/// How often the log after a backup is read while merging and retention keep changing it.
const MAX_ATTEMPTS: u32 = 10;

/// What the flags ask of the check.
#[derive(Clone, Copy)]
pub(super) struct Depth {
    /// Whether the other backups are verified too.
    pub(super) is_one_of_all: bool,
    pub(super) rebuilds: bool,
}

/// The result for a part of the change log.
#[derive(Clone, Debug, Serialize)]
pub(super) struct LogResult {
    pub(super) found: LogState,
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum LogState {
    Good,
    None,
    Failed,
    Unknown,
}

impl From<anyhow::Error> for LogResult {
    fn from(error: anyhow::Error) -> Self {
        match error.downcast_ref() {
            Some(Error::Log { .. }) => Self { found: LogState::Failed, message: error.to_string() },
            _ => Self {
                found: LogState::Unknown,
                message: format!("the change log was not checked: {error:#}"),
            },
        }
    }
}

/// The start of the newest good backup of this backup's name, if another UID has taken it.
pub(super) fn replaced_at(backup: &Backup, newest_first: &[Arc<Backup>]) -> Option<Timestamp> {
    let own = &backup.archive;
    let has_same_name =
        |it: &ArchivePath| it.namespace() == own.namespace() && it.cluster() == own.cluster();
    let newest = newest_first.iter().find(|it| it.is_good() && has_same_name(&it.archive))?;
    (newest.archive != *own).then_some(newest.id.start())
}

/// The results for the log that leads to a good backup, and for the log after it.
pub(super) async fn log_of(
    opened: &OpenStore,
    backup: &Backup,
    replaced: Option<Timestamp>,
    depth: Depth,
    timelines: &mut BTreeMap<ArchivePath, Timeline>,
) -> (Option<LogResult>, Option<LogResult>) {
    let bar = Bar::new("reading the change log", opened.is_quiet);
    let (mut attempts, mut failed) = (0, None);
    loop {
        // A backup that was marked as damaged has just been found good, so it is listed again.
        if !timelines.contains_key(&backup.archive) || !backup.is_good() {
            match timeline(opened, &backup.archive).await {
                Ok(timeline) => drop(timelines.insert(backup.archive.clone(), timeline)),
                Err(error) => return (None, Some(anyhow::Error::from(error).into())),
            }
        }
        let Some(timeline) = timelines.get(&backup.archive) else { return (None, None) };
        // A listing during a merge can miss pieces, so a failure counts only once it has happened twice, and no merge or
        // deletion can explain it.
        if let Some((earlier, results)) = failed.take()
            && attempts > 1
            && objects(timeline).is_superset(&earlier)
        {
            return results;
        }
        let before =
            if depth.rebuilds { Some(before(opened, timeline, backup, &bar).await) } else { None };
        let after = after(opened, timeline, backup, replaced, depth, &bar).await.transpose();
        let [before, after] =
            [before, after].map(|it| it.map(|it| it.unwrap_or_else(LogResult::from)));
        attempts += 1;
        let mut found = before.iter().chain(&after).map(|it| it.found);
        if attempts == MAX_ATTEMPTS || found.all(|it| matches!(it, LogState::Good | LogState::None))
        {
            return (before, after);
        }
        failed = Some((objects(timeline), (before, after)));
        timelines.remove(&backup.archive);
    }
}

/// The names of the backups and pieces.
fn objects(timeline: &Timeline) -> BTreeSet<String> {
    let pieces = timeline.logs.iter().flat_map(|log| &log.runs).flat_map(|run| &run.pieces);
    let backups = timeline.snapshots.iter().map(|it| it.id.to_string());
    pieces.map(|it| it.name.to_string()).chain(backups).collect()
}

async fn timeline(opened: &OpenStore, archive: &ArchivePath) -> archive::Result<Timeline> {
    let mut catalog: Catalog = opened.reader.catalog().await?;
    catalog.backups.retain(|backup| backup.archive == *archive);
    opened.reader.histories(&catalog).await
}

async fn before(
    opened: &OpenStore,
    timeline: &Timeline,
    backup: &Backup,
    bar: &Bar,
) -> anyhow::Result<LogResult> {
    let (one, other, on_progress) =
        (temporary_folder()?, temporary_folder()?, |done, all| bar.bytes(done, all));
    let compared =
        opened.reader.compare_with_log(timeline, backup, [one.path(), other.path()], &on_progress);
    Ok(match compared.await? {
        Some(id) => LogResult {
            found: LogState::Good,
            message: format!("the change log leads to it from {id}"),
        },
        None => {
            LogResult { found: LogState::None, message: "no change log leads to it".to_owned() }
        }
    })
}

async fn after(
    opened: &OpenStore,
    timeline: &Timeline,
    backup: &Backup,
    replaced: Option<Timestamp>,
    depth: Depth,
    bar: &Bar,
) -> anyhow::Result<Option<LogResult>> {
    if timeline.logs.iter().all(|log| log.runs.is_empty()) {
        return Ok(None);
    }
    let reader = &opened.reader;
    let Some(found) = reader
        .verify_log(timeline, backup, depth.is_one_of_all, temporary_folder()?.path())
        .await?
    else {
        return Ok(None);
    };
    record(opened, &backup.archive, &found).await;
    let until = found.until;
    if let Some(problem) = found.problem {
        let message = format!(
            "the change log after it is DAMAGED, and good only up to revision {until}: {problem}"
        );
        return Ok(Some(LogResult { found: LogState::Failed, message }));
    }
    // Up to the next backup, that one's comparison rebuilds the log.
    if depth.rebuilds && !found.ends_at_backup {
        reader
            .rebuild_to_end(timeline, backup, temporary_folder()?.path(), &|done, all| {
                bar.bytes(done, all);
            })
            .await?;
    }
    // The log of a cluster that another has replaced is expected to end.
    let is_expected = |end: Timestamp| replaced.is_some_and(|it| it.as_second() >= end.as_second());
    if let Some(time) = found.ends_at.filter(|time| is_stale(*time) && !is_expected(*time)) {
        output::warn(format!(
            "the change log of {} ends at {}; unless it was stopped then, its last pieces are lost or late. A new \
             backup ends this warning",
            backup.archive,
            output::time(time)
        ));
    }
    let message = format!("the change log after it is good up to revision {until}");
    Ok(Some(LogResult { found: LogState::Good, message }))
}

/// Stores which pieces are damaged, for `list`. The damage is reported even if that fails.
async fn record(opened: &OpenStore, archive: &ArchivePath, found: &LogFinding) {
    let store = &*opened.store;
    let work = async {
        for step in &found.damaged {
            damage::record(store, archive, step).await?;
        }
        for step in damage::list(store, archive).await?.intersection(&found.good) {
            damage::forget(store, archive, step).await?;
        }
        Ok::<_, archive::Error>(())
    };
    if let Err(error) = work.await {
        warn_of_unrecorded(&error);
    }
}
