//! What the listing alone says about a cluster's past: its backups, and which revisions were logged when.
//!
//! Times are whole seconds since 1970, as in the names of pieces.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Choice, Timeline};
use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Run, Step};
use archive::formats::manifest::EtcdId;
use archive::restoring::pieces::Pieces;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use snapshot::Record;

use super::history::{logged, runs};
use super::scan::{Damage, Scan, Wanted, steps};
use crate::base::cluster_name::one_cluster;
use crate::base::error::{Error, Result, blocking};
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::inherited::Bounded;
use crate::planning::restore_plan::Target;
use crate::queries::scratch::Scratch;
use crate::restoring::database::log_error;
use crate::sources::Row;

/// The backups and change logs of one cluster name. No piece is read for it.
#[derive(Debug)]
pub struct Outline {
    /// The backups.
    pub catalog: Catalog,
    /// What is stored but cannot be shown, and why.
    pub warnings: Vec<String>,
    /// Oldest first.
    pub(super) histories: Vec<History>,
}

/// A revision in one history. After a restore, a revision number alone may stand for two changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// The name of the history, which stays the same in later outlines.
    pub history: String,
    /// The revision.
    pub revision: u64,
}

impl Point {
    /// A point with these values.
    pub fn new(history: &str, revision: u64) -> Self {
        Self { history: history.to_owned(), revision }
    }
}

/// Revisions of one history that are read together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub(super) history: String,
    pub(super) revisions: RangeInclusive<u64>,
    /// The first revision from which the log leads here without a gap.
    pub(super) since: u64,
}

impl Span {
    pub(super) fn with_revisions(&self, revisions: RangeInclusive<u64>) -> Self {
        Self { history: self.history.clone(), revisions, since: self.since }
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        self.history == other.history
            && self.revisions.start() <= other.revisions.start()
            && other.revisions.end() <= self.revisions.end()
    }
}

pub(super) fn revision_count(revisions: &RangeInclusive<u64>) -> u64 {
    revisions.end().saturating_add(1).saturating_sub(*revisions.start())
}

/// The time between two restores.
#[derive(Debug)]
pub(super) struct History {
    pub name: String,
    pub archive: ArchivePath,
    pub etcd: EtcdId,
    pub timeline: Timeline,
    /// The pieces with changes, in groups without a gap.
    pub stretches: Vec<Vec<Piece>>,
}

/// A piece, without the revisions that an earlier one has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Piece {
    pub revisions: RangeInclusive<u64>,
    /// Its changes were made at about these times.
    pub seconds: RangeInclusive<i64>,
    pub size: u64,
}

impl Reader {
    /// Lists the source. An empty one has an empty outline.
    pub async fn outline(&self) -> Result<Outline> {
        let rows = self.source.list().await?;
        one_cluster(rows.iter().map(Row::archive))?;
        let catalog = self.describe_all(rows).await?;
        let mut warnings = Vec::new();
        if catalog.backups.is_empty() {
            warnings.push(self.source.why_empty().await);
        }
        let unread = catalog.backups.iter().find(|backup| backup.stored.is_unread);
        warnings.extend(unread.and_then(|backup| backup.stored.damaged.clone()));
        let timeline = match self.histories(&catalog).await {
            // The backups can still be shown.
            Err(error) if error.is_unread() => {
                warnings.push(format!("the change log cannot be read: {error}"));
                Timeline::default()
            }
            timeline => timeline?,
        };
        let own = timeline.by_history().into_iter().filter_map(|it| Bounded::whole(it, &catalog));
        let mut histories: Vec<_> = own.filter_map(History::new).collect();
        histories.sort_by_key(History::start);
        let stored = timeline.logs.iter().flat_map(|log| &log.runs);
        let shown = histories.iter().flat_map(History::runs);
        let has_pieces = |run: &&Run| !run.pieces.is_empty();
        if stored.filter(has_pieces).count() > shown.filter(has_pieces).count() {
            let problem = "a part of the change log is not shown, because it belongs to no usable backup; run \
                           `list` for details";
            warnings.push(problem.to_owned());
        }
        match Box::pin(self.inherited_histories()).await {
            Ok(earlier) => {
                drop(histories.splice(..0, earlier.into_iter().filter_map(History::new)));
            }
            Err(error) => {
                warnings.push(format!("the time before the restore is not shown: {error}"));
            }
        }
        Ok(Outline { catalog, warnings, histories })
    }

    /// The target that restores exactly this point. It names a backup only if the revision alone is ambiguous.
    pub async fn target(&self, outline: &Outline, point: &Point) -> Result<Target> {
        let history = outline.history(&point.history)?;
        let backup = history.choose(point.revision)?.snapshot.id;
        let moment = Some(Moment::Revision(point.revision));
        let plain = self.plan(Target::new(None, moment)).await;
        let is_clear = plain.is_ok_and(|plan| {
            plan.inexact.is_none() && plan.manifest.id == backup && plan.archive == history.archive
        });
        Ok(Target::new((!is_clear).then_some(backup), moment))
    }

    /// Calls `add` on another thread with each wanted change in a span.
    pub(super) async fn fold<T: Send + 'static>(
        &self,
        outline: &Outline,
        span: &Span,
        wanted: Wanted,
        scratch: &Scratch,
        mut state: T,
        add: fn(&mut T, Record, Timestamp),
    ) -> Result<(T, Vec<Damage>)> {
        let (history, revisions) = (outline.history(&span.history)?, span.revisions.clone());
        if !history.has(&revisions) {
            return Err(expired());
        }
        let folder = tempfile::tempdir_in(scratch.path()).map_err(Error::temporary)?;
        let steps = steps(history.runs(), &revisions);
        let (own, all, into) = (scratch.clone(), steps.clone(), folder.path().to_owned());
        let missing = blocking(move || own.lend(all, &into)).await?;
        let log = self.source.log(&history.archive);
        let pieces = Pieces::download(&*log, missing.clone(), folder.path(), history.etcd);
        let downloaded =
            Scan { pieces: pieces.await.map_err(log_error)?, steps, wanted: revisions };
        let scratch = scratch.clone();
        blocking(move || {
            let damaged = downloaded.run(&wanted, |record, time| {
                add(&mut state, record, time);
                Ok(())
            })?;
            // The store may get a repaired piece.
            if damaged.is_empty() {
                scratch.keep(&missing, folder.path());
            }
            Ok((state, damaged))
        })
        .await?
    }
}

fn expired() -> Error {
    Error::NoBackup("this part of the history is no longer stored; reload the page".to_owned())
}

impl Outline {
    /// The first and the last second for which a change log was written.
    pub fn logged(&self) -> Option<[i64; 2]> {
        let all = self.histories.iter().flat_map(History::written);
        all.reduce(|[from, to], [start, end]| [from.min(start), to.max(end)])
    }

    /// The seconds at which a history begins that does not continue the one before.
    pub fn restores(&self) -> Vec<i64> {
        self.histories.iter().skip(1).map(History::start).collect()
    }

    /// The archive that has this point.
    pub fn archive_of(&self, point: &Point) -> Result<&ArchivePath> {
        Ok(&self.history(&point.history)?.archive)
    }

    pub(super) fn history(&self, name: &str) -> Result<&History> {
        self.histories.iter().find(|history| history.name == name).ok_or_else(expired)
    }
}

impl History {
    pub fn new(history: Bounded) -> Option<Self> {
        let etcd = history.timeline.snapshots.first()?.etcd_cluster?;
        Some(Self::of(history, etcd))
    }

    pub fn of(Bounded { archive, timeline, last }: Bounded, etcd: EtcdId) -> Self {
        let begins = |run: &&Run| run.info.as_ref().is_some_and(|info| info.is_other_history);
        let run = runs(&timeline).iter().find(begins).map(|run| run.id.to_string());
        let name = format!("{}/{}/{}", archive.uid(), String::from(etcd), run.unwrap_or_default());
        let stretches = logged(&timeline, last).iter().map(|it| pieces(&timeline, it)).collect();
        Self { name, archive, etcd, timeline, stretches }
    }

    pub fn runs(&self) -> &[Run] {
        runs(&self.timeline)
    }

    /// The longest spans that the log has without a gap, each with its pieces. Oldest first.
    pub fn gapless_spans(&self) -> impl Iterator<Item = (Span, &[Piece])> {
        self.stretches.iter().filter_map(|pieces| {
            let since = *pieces.first()?.revisions.start();
            let revisions = since..=*pieces.last()?.revisions.end();
            Some((Span { history: self.name.clone(), revisions, since }, pieces.as_slice()))
        })
    }

    /// Whether the log has these revisions without a gap.
    pub fn has(&self, revisions: &RangeInclusive<u64>) -> bool {
        log::path(self.runs(), revisions.start().saturating_sub(1), *revisions.end()).is_ok()
    }

    pub fn choose(&self, revision: u64) -> Result<Choice<'_>> {
        let choice = self.timeline.choose(Moment::Revision(revision));
        choice.map_err(|refusal| Error::NoBackup(refusal.to_string()))
    }

    /// The first and the last second of each run's stored pieces.
    pub fn written(&self) -> impl Iterator<Item = [i64; 2]> {
        self.runs().iter().filter_map(|run| {
            let first = Step { piece: run.pieces.first()?.name, run: run.id };
            let end = run.pieces.iter().map(|listed| listed.name.time).max()?;
            let start = self.idle_since(&first).unwrap_or_else(|| began(&self.timeline, &first));
            Some([start, end.as_second()])
        })
    }

    /// For an empty piece, the second of the piece before it at that revision. Nothing is missing between the two,
    /// although the runs of that time may have expired.
    fn idle_since(&self, Step { piece, .. }: &Step) -> Option<i64> {
        let names = self.runs().iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
        let earlier =
            names.filter(|it| piece.is_empty() && it.last == piece.last && it.time < piece.time);
        earlier.map(|name| name.time.as_second()).max()
    }

    fn start(&self) -> i64 {
        let backups = self.timeline.snapshots.iter().map(|it| it.id.start().as_second());
        backups.chain(self.written().map(|[start, _]| start)).min().unwrap_or_default()
    }
}

fn pieces(timeline: &Timeline, revisions: &RangeInclusive<u64>) -> Vec<Piece> {
    let (runs, mut first, mut before) = (runs(timeline), *revisions.start(), None);
    let listed = runs.iter().flat_map(|run| run.pieces.iter().map(|it| (run.id, it)));
    let sizes: BTreeMap<_, _> =
        listed.map(|(run, it)| (Step { piece: it.name, run }, it.size)).collect();
    let piece = |step: Step| {
        let to = step.piece.time.as_second();
        let from = before.replace(to).unwrap_or_else(|| began(timeline, &step)).min(to);
        let revisions = first..=step.piece.last;
        first = step.piece.last.saturating_add(1);
        Piece { revisions, seconds: from..=to, size: sizes.get(&step).copied().unwrap_or(0) }
    };
    let steps = log::path(runs, revisions.start().saturating_sub(1), *revisions.end());
    steps.unwrap_or_default().into_iter().map(piece).collect()
}

/// The last known second before a piece. Its name has only its end, and its run may have begun weeks ago.
fn began(timeline: &Timeline, Step { piece, run }: &Step) -> i64 {
    let backups = timeline.snapshots.iter().map(|it| (it.id.revision(), it.id.start()));
    let names = runs(timeline).iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
    let others = names.filter(|name| name != piece).map(|name| (name.last, name.time));
    let earlier = backups.chain(others).filter(|it| it.0 < piece.first && it.1 <= piece.time);
    let time = earlier.map(|(_, time)| time).fold(run.start(), Timestamp::max);
    time.min(piece.time).as_second()
}

#[cfg(test)]
pub(super) mod fixture {
    use archive::choosing::timeline::{Log, Snapshot};
    use archive::formats::layout::BackupId;
    use archive::formats::log::{Listed, PieceName, RunId};

    use super::*;

    /// A run as its first second and its pieces, each as (first revision, last revision, second).
    pub type TestRun<'a> = (i64, &'a [(u64, u64, i64)]);

    /// One history. Backups are (revision, second), and each piece has 20 MiB.
    pub fn outline(backups: &[(u64, i64)], runs: &[TestRun<'_>]) -> Outline {
        let at = |second| Timestamp::from_second(second).unwrap();
        let snapshot = |&(revision, second): &(u64, i64)| Snapshot {
            id: BackupId::new(revision, at(second)),
            uid: "uid".into(),
            etcd_cluster: None,
            compact_revision: revision,
            run: None,
            position: None,
            users_changed: None,
            auth_enabled: false,
            is_sound: true,
        };
        let piece = |&(first, last, second): &(u64, u64, i64)| Listed {
            name: PieceName { first, last, time: at(second) },
            size: 20 << 20,
            modified: at(second),
        };
        let run = |(start, pieces): &TestRun<'_>| Run {
            id: RunId::new(at(*start), 1),
            info: None,
            pieces: pieces.iter().map(piece).collect(),
        };
        let logs = vec![Log::new("uid".into(), runs.iter().map(run).collect())];
        let timeline = Timeline { snapshots: backups.iter().rev().map(snapshot).collect(), logs };
        let archive = ArchivePath::new("_", "kv", "uid").unwrap();
        let history = History::of(Bounded { archive, timeline, last: u64::MAX }, EtcdId(1));
        Outline { catalog: Catalog::default(), warnings: Vec::new(), histories: vec![history] }
    }
}
