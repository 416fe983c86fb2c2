//! Every stored change of some keys: from the change log where it has them, and otherwise from backups.

use std::ops::RangeInclusive;
use std::path::Path;

use archive::choosing::timeline::{Snapshot, Timeline};
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Run};
use jiff::Timestamp;
use snapshot::Record;
use tokio::sync::mpsc::Sender;

use super::keyspace::Keyspace;
use super::scan::Wanted;
use crate::base::cluster_name::one_cluster;
use crate::base::error::{Error, Result, blocking};
use crate::base::key::Selection;
use crate::base::revision_jump::{has_jumped, never_existed};
use crate::listing::reader::Reader;
use crate::planning::inherited::Bounded;
use crate::planning::restore_plan::{RestorePlan, Target};
use crate::restoring::database::destination::Destination;
use crate::sources::{OnProgress, Row};

/// The bytes of changes that are sent together. Waking the receiver for each change would take longer than reading it.
const BATCH_SIZE: usize = 64 << 10;

/// What [`Reader::history`] reports, oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The next changes come from this source.
    Reading {
        /// Such as `the change log of shop/kv/0e1f`.
        source: String,
        /// The revisions that are read from it.
        revisions: RangeInclusive<u64>,
    },
    /// Changes of the selected keys without their values, each with its time if the change log has it.
    Changes(Vec<(Record, Option<Timestamp>)>),
    /// etcd had compacted these revisions before the backup, and no log has them. Only the changes that were still the
    /// last of their key are known, and no deletions.
    Compacted(RangeInclusive<u64>),
    /// Stored changes cannot be read.
    Damaged(String),
    /// The store does not return some of the revisions that were being read. They may be intact.
    Inaccessible(String),
    /// etcd was restored or replaced, so the next changes do not continue the earlier ones.
    Restored,
}

/// Where some revisions are read.
#[derive(Debug, PartialEq, Eq)]
enum Part<'a> {
    Log(RangeInclusive<u64>),
    Backup(&'a Snapshot, RangeInclusive<u64>),
    Lost(RangeInclusive<u64>),
}

impl Reader {
    /// Sends the changes after `from` and up to `to`. Without `from`, it starts with what the backup at the start of the
    /// oldest change log holds; without any log, with the oldest backup. `scratch` is a folder for temporary files.
    pub async fn history(
        &self,
        selection: &Selection,
        [from, to]: [Option<&RestorePlan>; 2],
        scratch: &Path,
        on_progress: OnProgress<'_>,
        events: Sender<Event>,
    ) -> Result<()> {
        let rows = self.rows().await?;
        one_cluster(rows.iter().map(Row::archive))?;
        let catalog = self.describe_all(rows).await?;
        let own = in_order(&self.histories(&catalog).await?, to);
        let mut bounds = from.iter().chain(&to);
        let starts_in_own = from.is_some() && bounds.all(|plan| self.source.selects(&plan.archive));
        let mut histories =
            if starts_in_own { Vec::new() } else { Box::pin(self.inherited_histories()).await? };
        histories.extend(own.into_iter().filter_map(|it| Bounded::whole(it, &catalog)));
        let place = |plan: &RestorePlan| {
            let index = histories.iter().position(|history| has_backup(&history.timeline, plan));
            let damaged =
                || format!("backup {} is damaged; run `list` for details", plan.manifest.id);
            index.map(|index| (index, plan.revision)).ok_or_else(|| Error::NoBackup(damaged()))
        };
        let (start, end) = (from.map(place).transpose()?, to.map(place).transpose()?);
        if start.zip(end).is_some_and(|(start, end)| start > end) {
            return Err(
                archive::Error::BadInput("--from is later than --to; swap them".into()).into()
            );
        }
        if histories.is_empty() {
            return Err(Error::NoBackup(format!("{} has no undamaged backup", self.source.name())));
        }
        let has_log = |history: &Bounded| log_start(runs(&history.timeline), 0).is_some();
        let oldest =
            start.map_or_else(|| histories.iter().position(has_log), |(index, _)| Some(index));
        let newest = end.map_or(usize::MAX, |(index, _)| index);
        // If `to` is before every log, backups answer.
        let oldest = oldest.filter(|oldest| *oldest <= newest).unwrap_or(0);
        let shown =
            || histories.iter().enumerate().filter(|(it, _)| (oldest..=newest).contains(it));
        let ends: Vec<_> =
            shown().map(|(_, it)| last_revision(&it.timeline).min(it.last)).collect();
        for (index, Bounded { archive, timeline: history, last }) in shown() {
            let revision =
                |place: Option<(usize, u64)>| place.filter(|it| it.0 == index).map(|it| it.1);
            if index > oldest {
                events.send(Event::Restored).await.map_err(|_| closed())?;
            }
            let inherited = inherited(history, &ends);
            for mut part in parts(history, revision(start), revision(end).unwrap_or(*last)) {
                if let Part::Backup(_, revisions) = &mut part {
                    *revisions = (inherited + 1).max(*revisions.start())..=*revisions.end();
                }
                let folder = tempfile::tempdir_in(scratch).map_err(Error::temporary)?;
                let to = Destination::new(folder.path(), true, on_progress);
                match Box::pin(self.read_part(archive, history, part, selection, &to, &events))
                    .await
                {
                    Err(Error::Store(error)) if error.is_inaccessible() => {
                        let event = Event::Inaccessible(error.to_string());
                        events.send(event).await.map_err(|_| closed())?;
                    }
                    read => read?,
                }
            }
        }
        Ok(())
    }

    async fn read_part(
        &self,
        archive: &ArchivePath,
        history: &Timeline,
        part: Part<'_>,
        selection: &Selection,
        to: &Destination<'_>,
        events: &Sender<Event>,
    ) -> Result<()> {
        let selection = selection.clone();
        let mut batch = Batch { changes: Vec::new(), size: 0, events: events.clone() };
        let send = |event| async move { events.send(event).await.map_err(|_| closed()) };
        match part {
            Part::Lost(revisions) => {
                let (first, last) = revisions.into_inner();
                let problem = format!("no change log or backup has revisions {first} to {last}");
                send(Event::Damaged(problem)).await
            }
            Part::Log(revisions) => {
                let Some(etcd) = history.snapshots.first().and_then(|it| it.etcd_cluster) else {
                    return Ok(());
                };
                let source = format!("the change log of {archive}");
                send(Event::Reading { source, revisions: revisions.clone() }).await?;
                let scan = self.scan(archive, etcd, runs(history), revisions, to.folder).await?;
                let wanted = Wanted { selection, with_values: false };
                let reading = blocking(move || {
                    let damaged =
                        scan.run(&wanted, |record, time| batch.add(record, Some(time)))?;
                    batch.send().map(|()| damaged)
                });
                for damage in reading.await?? {
                    send(Event::Damaged(damage.problem)).await?;
                }
                Ok(())
            }
            Part::Backup(snapshot, revisions) => {
                let source = format!("backup {} of {archive}", snapshot.id);
                send(Event::Reading { source, revisions: revisions.clone() }).await?;
                let compacted =
                    *revisions.start()..=snapshot.compact_revision.min(*revisions.end());
                if !compacted.is_empty() && !never_existed(&compacted) {
                    send(Event::Compacted(compacted)).await?;
                }
                let committed = self.source.manifest(archive, snapshot.id).await?;
                let mut plan = RestorePlan::alone(Target::default(), archive.clone(), committed);
                let file = self.write_database(&mut plan, to).await?;
                blocking(move || {
                    Keyspace::open(&file)?.records(&selection, |record| {
                        if !revisions.contains(&record.mod_revision) {
                            return Ok(());
                        }
                        batch.add(Record { value: Vec::new(), ..record }, None)
                    })?;
                    batch.send()
                })
                .await?
            }
        }
    }
}

/// The changes that are not sent yet. All methods block.
struct Batch {
    changes: Vec<(Record, Option<Timestamp>)>,
    size: usize,
    events: Sender<Event>,
}

impl Batch {
    fn add(&mut self, record: Record, time: Option<Timestamp>) -> Result<()> {
        self.size += size_of::<Record>() + record.key.len();
        self.changes.push((record, time));
        if self.size < BATCH_SIZE { Ok(()) } else { self.send() }
    }

    fn send(&mut self) -> Result<()> {
        self.size = 0;
        let changes = Event::Changes(std::mem::take(&mut self.changes));
        self.events.blocking_send(changes).map_err(|_| closed())
    }
}

/// The histories, oldest first. If a restore was abandoned, an older one is the current one. It comes last, unless the
/// reading ends in another.
fn in_order(timeline: &Timeline, to: Option<&RestorePlan>) -> Vec<Timeline> {
    let newest = timeline.snapshots.iter().find(|it| it.is_sound);
    let mut histories = timeline.by_history();
    histories.sort_by_key(|history| {
        let is_current = newest.is_some_and(|newest| history.snapshots.contains(newest));
        let is_last = is_current && to.is_none_or(|plan| has_backup(history, plan));
        (is_last, history.snapshots.iter().map(|it| it.id.start()).min())
    });
    histories
}

fn has_backup(history: &Timeline, plan: &RestorePlan) -> bool {
    history.snapshots.iter().any(|it| it.id == plan.manifest.id && it.uid == plan.archive.uid())
}

fn last_revision(history: &Timeline) -> u64 {
    let logged = runs(history).iter().flat_map(|run| &run.pieces).map(|listed| listed.name.last);
    history.snapshots.iter().map(|it| it.id.revision()).chain(logged).max().unwrap_or(0)
}

/// A restored etcd keeps the revisions of its keys, so its backups repeat changes of the history that it came from.
/// Returns the revision up to which they do. `ends` are the last revisions of the histories that are shown.
fn inherited(history: &Timeline, ends: &[u64]) -> u64 {
    let restored = history.snapshots.iter().map(|it| it.compact_revision).min().unwrap_or(0);
    ends.iter().copied().filter(|end| has_jumped(*end, restored)).max().unwrap_or(0)
}

fn closed() -> Error {
    Error::Stopped("the history is no longer read".to_owned())
}

pub(super) fn runs(history: &Timeline) -> &[Run] {
    history.logs.first().map_or(&[], |log| &log.runs)
}

/// The revisions up to `last` that the change log has, oldest first.
pub(super) fn logged(history: &Timeline, last: u64) -> Vec<RangeInclusive<u64>> {
    let of_log = |part| if let Part::Log(revisions) = part { Some(revisions) } else { None };
    parts(history, None, last).into_iter().filter_map(of_log).collect()
}

/// The first revision after `after` that a piece has.
fn log_start(runs: &[Run], after: u64) -> Option<u64> {
    let names = runs.iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
    let later = names.filter(|name| !name.is_empty() && name.last > after);
    later.map(|name| name.first.max(after.saturating_add(1))).min()
}

/// Covers the revisions after `from` up to `until` with as few backups as possible.
fn parts(history: &Timeline, from: Option<u64>, until: u64) -> Vec<Part<'_>> {
    let (runs, mut parts, mut done) = (runs(history), Vec::new(), from.unwrap_or(0));
    while done < until {
        let (next, logged) = (done.saturating_add(1), log_start(runs, done));
        if logged == Some(next) {
            let end = match log::path(runs, done, until) {
                Err(log::Error::Gap { first, .. }) => first.saturating_sub(1),
                _ => until,
            };
            done = end.max(next);
            parts.push(Part::Log(next..=done));
            continue;
        }
        let last = logged.map_or(until, |first| until.min(first.saturating_sub(1)));
        let later = || history.snapshots.iter().filter(|it| it.id.revision() > done);
        let reaching = later().filter(|it| it.id.revision() >= last).min_by_key(|it| it.id);
        // Backups from before the log are read only if they are asked for.
        let skips_older = from.is_none() && done == 0 && logged.is_some();
        let whole = later().filter(|it| it.compact_revision <= done).max_by_key(|it| it.id);
        let backup = reaching.filter(|it| skips_older || it.compact_revision <= done);
        match backup.or(whole).or_else(|| later().min_by_key(|it| it.id)) {
            Some(backup) => {
                done = last.min(backup.id.revision());
                parts.push(Part::Backup(backup, next..=done));
            }
            None if logged.is_some() => {
                done = last;
                parts.push(Part::Lost(next..=done));
            }
            None => break,
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use archive::choosing::timeline::Log;
    use archive::formats::layout::BackupId;
    use archive::formats::log::{Listed, PieceName, RunId};
    use jiff::Timestamp;

    use super::*;

    /// Backups as (compacted, revision), and pieces as (first, last).
    fn covered(backups: &[(u64, u64)], pieces: &[(u64, u64)], from: Option<u64>) -> Vec<String> {
        let time = Timestamp::UNIX_EPOCH;
        let snapshot = |&(compact_revision, revision): &(u64, u64)| Snapshot {
            id: BackupId::new(revision, time),
            uid: String::new(),
            etcd_cluster: None,
            compact_revision,
            run: None,
            position: None,
            users_changed: None,
            auth_enabled: false,
            is_sound: true,
        };
        let piece = |&(first, last): &(u64, u64)| Listed {
            name: PieceName { first, last, time },
            size: 1,
            modified: time,
        };
        let run =
            Run { id: RunId::new(time, 1), info: None, pieces: pieces.iter().map(piece).collect() };
        let logs = vec![Log::new(String::new(), vec![run])];
        let history = Timeline { snapshots: backups.iter().map(snapshot).collect(), logs };
        let text = |part| match part {
            Part::Log(revisions) => format!("log {revisions:?}"),
            Part::Lost(revisions) => format!("lost {revisions:?}"),
            Part::Backup(backup, revisions) => {
                format!("backup {} {revisions:?}", backup.id.revision())
            }
        };
        parts(&history, from, u64::MAX).into_iter().map(text).collect()
    }

    #[test]
    fn backups_fill_what_the_log_lacks() {
        let backups = [(0, 10), (15, 20), (25, 30), (35, 50)];
        let pieces = [(31, 35), (36, 40), (51, 60)];
        let logged = ["log 31..=40", "backup 50 41..=50", "log 51..=60"];
        assert_eq!(covered(&backups, &pieces, None), [&["backup 30 1..=30"], &logged[..]].concat());
        let older = ["backup 10 6..=10", "backup 20 11..=20", "backup 30 21..=30"];
        assert_eq!(covered(&backups, &pieces, Some(5)), [older, logged].concat());
        assert_eq!(covered(&backups, &pieces, Some(55)), ["log 56..=60"]);
        let lost = ["log 31..=40", "lost 41..=50", "log 51..=60"];
        assert_eq!(covered(&backups[..3], &pieces, Some(30)), lost);
    }

    #[test]
    fn without_a_log_a_backup_is_read_only_if_a_later_one_has_compacted_its_changes() {
        let backups = [(0, 10), (0, 20), (15, 30), (20, 40), (45, 50)];
        let read = ["backup 20 1..=20", "backup 40 21..=40", "backup 50 41..=50"];
        assert_eq!(covered(&backups, &[], None), read);
    }
}
