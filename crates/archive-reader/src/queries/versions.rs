//! The logged changes of one key, and its value at a revision.

use std::collections::VecDeque;

use jiff::Timestamp;
use serde::Serialize;
use snapshot::Record;

use super::changes::Kind;
use super::keyspace::Keyspace;
use super::outline::{History, Outline, Point, Span};
use super::scan::Wanted;
use crate::base::error::{Error, Result, blocking};
use crate::listing::reader::Reader;
use crate::planning::restore_plan::{RestorePlan, Target};
use crate::queries::scratch::Scratch;
use crate::restoring::database::destination::Destination;

/// The versions that are returned on each side of a point. A leader election writes its key every two seconds.
const SHOWN: usize = 50;

/// The changes of a key around a point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Versions {
    /// Oldest first.
    pub versions: VecDeque<Version>,
    /// The number of earlier changes that are left out.
    pub earlier: u64,
    /// The number of later changes that are left out.
    pub later: u64,
    /// The pieces that could not be read.
    pub problems: Vec<String>,
}

/// One change of a key, without the value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Version {
    /// The change.
    #[serde(flatten)]
    pub point: Point,
    /// What happened.
    pub change: Kind,
    /// The second in which the log's writer first saw it.
    pub time: i64,
    /// A revision at which the key had the value that this change replaced. Where possible it is the key's previous
    /// change, whose value is quick to read.
    pub before: u64,
}

impl Reader {
    /// The changes of a key in `spans`, which are in order.
    pub async fn versions(
        &self,
        outline: &Outline,
        spans: &[Span],
        key: &[u8],
        around: &Point,
        scratch: &Scratch,
    ) -> Result<Versions> {
        let (mut window, mut stretch) = (Window::new(around.clone()), None);
        for span in spans {
            if stretch.replace((&span.history, span.since)) != Some((&span.history, span.since)) {
                (window.history, window.previous) = (span.history.clone(), None);
            }
            let add = |window: &mut Window, record: Record, time| window.add(&record, time);
            let wanted = Wanted::key(key, false);
            let (more, damaged) = self.fold(outline, span, wanted, scratch, window, add).await?;
            window = more;
            window.found.problems.extend(damaged.into_iter().map(|damage| damage.problem));
        }
        Ok(window.finish())
    }

    /// The value of a key at a point; `None` if the key did not exist. Downloads a backup only if the log after it has
    /// no change of the key. Unlike a restore, it writes nothing into the store.
    pub async fn value(
        &self,
        outline: &Outline,
        key: &[u8],
        point: &Point,
        scratch: &Scratch,
    ) -> Result<Option<Vec<u8>>> {
        let (history, revision) = (outline.history(&point.history)?, point.revision);
        let mut found = self.last_logged(outline, history, key, [revision; 2], scratch).await?;
        if found.is_none() {
            let backup = history.choose(revision)?.snapshot.id;
            let revisions = [backup.revision().saturating_add(1), revision];
            found = self.last_logged(outline, history, key, revisions, scratch).await?;
            if found.is_none() {
                let committed = self.source.manifest(&history.archive, backup).await?;
                let plan =
                    RestorePlan::alone(Target::default(), history.archive.clone(), committed);
                found = Box::pin(self.last_backed_up(plan, key, revision, scratch)).await?;
            }
        }
        Ok(found.filter(|record| !record.is_deletion).map(|record| record.value))
    }

    async fn last_logged(
        &self,
        outline: &Outline,
        history: &History,
        key: &[u8],
        [first, last]: [u64; 2],
        scratch: &Scratch,
    ) -> Result<Option<Record>> {
        let span = Span { history: history.name.clone(), revisions: first..=last, since: first };
        if first > last || !history.has(&span.revisions) {
            return Ok(None);
        }
        let keep = |last: &mut Option<Record>, record, _| *last = Some(record);
        let (found, damaged) =
            self.fold(outline, &span, Wanted::key(key, true), scratch, None, keep).await?;
        let newest = found.as_ref().map_or(0, |record| record.mod_revision);
        // Only a damaged piece between that change and `last` could hide a later one.
        let mut hiding = damaged.into_iter().filter(|damage| {
            let (start, end) = (*damage.revisions.start(), *damage.revisions.end());
            start <= end.min(last) && end > newest
        });
        hiding.next().map_or(Ok(found), |damage| Err(Error::Stopped(damage.problem)))
    }

    async fn last_backed_up(
        &self,
        mut plan: RestorePlan,
        key: &[u8],
        revision: u64,
        scratch: &Scratch,
    ) -> Result<Option<Record>> {
        let folder = tempfile::tempdir_in(scratch.path()).map_err(Error::temporary)?;
        let to = Destination { pins: false, ..Destination::new(folder.path(), true, &|_, _| {}) };
        let file = self.write_database(&mut plan, &to).await?;
        let selection = Wanted::key(key, true).selection;
        blocking(move || {
            let mut last = None;
            Keyspace::open(&file)?.records(&selection, |record| {
                if record.mod_revision <= revision {
                    last = Some(record);
                }
                Ok(())
            })?;
            Ok(last)
        })
        .await?
    }
}

/// Keeps the versions near one point.
struct Window {
    around: Point,
    /// Of the changes that are being added.
    history: String,
    /// The last change, unless a gap follows it.
    previous: Option<u64>,
    /// The versions from `around` on.
    following: usize,
    found: Versions,
}

impl Window {
    fn new(around: Point) -> Self {
        let (history, found) = (String::new(), Versions::default());
        Self { around, history, previous: None, following: 0, found }
    }

    fn add(&mut self, record: &Record, time: Timestamp) {
        let (revision, found) = (record.mod_revision, &mut self.found);
        let before = self.previous.replace(revision).filter(|previous| *previous < revision);
        let is_reached = self.history == self.around.history && revision >= self.around.revision;
        if is_reached || self.following > 0 {
            self.following += 1;
        } else if found.versions.len() == SHOWN {
            found.versions.pop_front();
            found.earlier += 1;
        }
        if self.following > SHOWN {
            found.later += 1;
            return;
        }
        found.versions.push_back(Version {
            point: Point::new(&self.history, revision),
            change: Kind::of(record),
            time: time.as_second(),
            before: before.unwrap_or(revision.saturating_sub(1)),
        });
    }

    fn finish(mut self) -> Versions {
        self.found.problems.dedup();
        if !self.found.problems.is_empty() {
            // A damaged piece may have had another change in between.
            for version in &mut self.found.versions {
                version.before = version.point.revision.saturating_sub(1);
            }
        }
        self.found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(around: u64, revisions: impl Iterator<Item = u64>) -> Window {
        let mut window = Window::new(Point::new("", around));
        for mod_revision in revisions {
            window.add(&Record { mod_revision, ..Record::default() }, Timestamp::UNIX_EPOCH);
        }
        window
    }

    #[test]
    fn of_many_versions_those_around_the_point_are_kept_and_the_others_counted() {
        let Versions { versions, earlier, later, .. } = window(200, 1..=1000).finish();
        assert!(versions.iter().map(|version| version.point.revision).eq(150..250));
        assert_eq!((earlier, later), (149, 751));
    }

    #[test]
    fn the_previous_change_has_the_replaced_value_unless_a_piece_is_damaged() {
        let before = |window: Window| -> Vec<_> {
            window.finish().versions.iter().map(|version| version.before).collect()
        };
        assert_eq!(before(window(1, [10, 20].into_iter())), [9, 10]);
        let mut damaged = window(1, [10, 20].into_iter());
        damaged.found.problems.push("damaged".into());
        assert_eq!(before(damaged), [9, 19]);
    }
}
