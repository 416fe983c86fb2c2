//! Checks whether etcd has made the last changes of the stored change log.
//!
//! An etcd that was emptied or restored may pass the log's last revision before anything sees it. It then has other
//! changes under the same revision numbers.

use std::fmt::Display;

use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::{self, Position, Run, RunId};
use archive::listing::{catalogue, inventory::Usability};
use archive::stores::Store;
use etcd::{Error, MAX_BEHIND, WatchEnd};

use super::compare::{readable, why_behind_runs};
use crate::error::BackupError;
use crate::members::source::ReachableMember;
use last_changes::{LastChanges, first_to_compare};
use last_writes::LastWrites;
use resend::{DeliveryLimit, LoggedChanges, resends_compacted_deletions};

pub(crate) mod last_changes;
pub(crate) mod last_writes;
pub(crate) mod resend;

/// The start of the warnings about a comparison that is not possible.
const UNCHECKED: &str = "cannot check whether etcd still has the writes";

/// How etcd has left the change log.
pub(super) enum Departure {
    /// The text says by how much.
    Behind(String),
    OtherChanges {
        last_run: RunId,
    },
}

/// Compares the member with the log's last revision. If that is above `checked_until`, also compares the last changes.
///
/// `None` if they match, or cannot be compared for a reason that a retry would not change. It then warns, unless a
/// backup has these changes too.
pub(super) async fn departure(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
    member: &ReachableMember,
    checked_until: Option<u64>,
) -> Result<Option<Departure>, BackupError> {
    if let Some(why) = why_behind_runs(runs, member).await? {
        return Ok(Some(Departure::Behind(why)));
    }
    let Some(last) = runs.last().filter(|_| last_revision(runs) > checked_until) else {
        return Ok(None);
    };
    match compare(store, archive, runs, member).await? {
        Compared::NoDifference => {}
        Compared::Different => return Ok(Some(Departure::OtherChanges { last_run: last.id })),
        Compared::Impossible(obstacle) => {
            if let Some(revision) = end_without_backup(store, archive, runs).await? {
                warn_unchecked(store, archive, obstacle, revision);
            }
        }
        Compared::Unreadable(error) => {
            if end_without_backup(store, archive, runs).await?.is_some() {
                tracing::warn!(
                    "{UNCHECKED} at the end of the change log in {}: {error}",
                    store.name()
                );
            }
        }
    }
    Ok(None)
}

/// Warns that the log's changes up to `revision` were not compared with etcd, and that no backup has them.
pub(crate) fn warn_unchecked(
    store: &dyn Store,
    archive: &ArchivePath,
    obstacle: impl Display,
    revision: u64,
) {
    let (store, uid) = (store.name(), archive.uid());
    tracing::warn!(
        "{UNCHECKED} up to revision {revision}, because {obstacle}. This matters only if etcd was emptied or \
         restored: they are then in {store}, and can be read with --uid {uid} --at {revision}"
    );
}

/// The revision of the log's last change, if the last undamaged backup does not reach it. That backup is chosen by its
/// start time, because a higher revision may be from an earlier history.
async fn end_without_backup(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
) -> Result<Option<u64>, BackupError> {
    let backups = readable(catalogue::list(store, archive).await)?.unwrap_or_default();
    let no_expected_size = None;
    let undamaged = backups.iter().filter(|backup| backup.flaw(no_expected_size).is_none());
    let last = undamaged.map(|backup| backup.id).max_by_key(BackupId::start);
    Ok(last_revision(runs).filter(|logged| last.is_none_or(|id| id.revision() < *logged)))
}

/// The revision of the log's last change.
pub(super) fn last_revision(runs: &[Run]) -> Option<u64> {
    log::tip(runs).map(|tip| tip.piece.last)
}

/// How etcd relates to the log's last changes.
enum Compared {
    /// etcd has made them, or no restore would apply them to its backups.
    NoDifference,
    Different,
    /// Why etcd cannot resend them, as the end of a sentence.
    Impossible(&'static str),
    /// Why they cannot be read from the store.
    Unreadable(log::Error),
}

const COMPACTED: Compared = Compared::Impossible("etcd has compacted them");

async fn compare(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
    member: &ReachableMember,
) -> Result<Compared, BackupError> {
    let last = match LastChanges::read(store, archive, runs).await {
        Ok(Some(last)) => last,
        Ok(None) => return Ok(Compared::NoDifference),
        Err(error) => return unreadable(error),
    };
    let status = &member.status;
    // A restore never applies this log to another cluster's backups.
    if status.cluster_id.0 != last.cluster {
        return Ok(Compared::NoDifference);
    }
    if status.leader.is_none() {
        return Ok(Compared::Impossible("etcd has no leader"));
    }
    let too_far = Compared::Impossible("etcd is too many revisions ahead of the log");
    let present = status.revision.unsigned_abs();
    let before = first_to_compare(&last.positions, present).unwrap_or(last.before);
    // A watch that starts far back would slow etcd's writes down.
    if present.saturating_sub(before.revision) > MAX_BEHIND {
        return Ok(too_far);
    }
    let logged = LoggedChanges {
        before,
        end: last.end,
        positions: &last.positions,
        compares_compacted_end: resends_compacted_deletions(&status.version),
    };
    Ok(match Box::pin(logged.compare(&member.client, &mut DeliveryLimit::default())).await {
        // etcd has resent all of the last changes.
        Ok(Some(matched)) if matched.before == last.before => Compared::NoDifference,
        // The earlier ones are compacted or too far back, so compare the keys that they have changed.
        Ok(Some(_)) => Box::pin(compare_keys(store, archive, runs, last.end, member)).await?,
        Ok(None) => Compared::Different,
        Err(WatchEnd::Compacted { .. }) => COMPACTED,
        Err(WatchEnd::Behind { .. }) => too_far,
        Err(WatchEnd::TooLarge) => Compared::Impossible("a revision is too large to compare"),
        Err(WatchEnd::Missing { .. }) => Compared::Impossible("etcd has skipped revisions"),
        Err(WatchEnd::Failed(error)) => return Err(BackupError::new(error.reason(), error)),
    })
}

/// Compares the keys that the log's last changes have written with those that etcd has at the log's `end`.
async fn compare_keys(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
    end: Position,
    member: &ReachableMember,
) -> Result<Compared, BackupError> {
    let writes = match LastWrites::read(store, archive, runs, end).await {
        Ok(Some(writes)) => writes,
        Ok(None) => return Ok(Compared::Impossible("the log has changed meanwhile")),
        Err(error) => return unreadable(error),
    };
    match writes.differ_from(&member.client).await {
        Ok(true) => Ok(Compared::Different),
        Ok(false) => Ok(Compared::NoDifference),
        Err(Error::Compacted) => Ok(COMPACTED),
        Err(error) => Err(BackupError::new(error.reason(), error)),
    }
}

/// Turns a lasting failure to read the log into a result. One that a retry may fix stays an error.
fn unreadable(error: log::Error) -> Result<Compared, BackupError> {
    match error {
        // `Usability::of` classifies only the lasting errors.
        log::Error::Store(error) if Usability::of(&error).is_none() => Err(error.into()),
        error => Ok(Compared::Unreadable(error)),
    }
}
