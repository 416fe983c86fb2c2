//! Prints a history while it is read. All functions block.

use std::io::IsTerminal;
use std::sync::Arc;

use archive_reader::{Bursts, Change, Event, may_have_jumped};
use jiff::Timestamp;
use snapshot::Record;
use tokio::sync::mpsc;

use crate::reading::selection::objects::Unmatched;
use crate::reading::summary::{self, Line};
use crate::terminal::output;
use crate::terminal::progress::Bar;

const RESTORED: &str =
    "etcd was restored or replaced here, which may have undone the changes above";

/// The changes, in batches. It prints a note for each other event.
pub(super) struct Reading {
    pub events: mpsc::Receiver<Event>,
    pub bar: Arc<Bar>,
    pub only_deletions: bool,
    /// Without a start, the requested history begins with whatever the first source has.
    pub has_start: bool,
    /// The name of the file that is read in place of a store.
    pub file: Option<String>,
    pub unmatched: Unmatched,
    pub counts: Counts,
}

/// How many events of each kind there were.
#[derive(Default)]
pub(super) struct Counts {
    pub changes: u64,
    pub damaged: u64,
    pub inaccessible: u64,
    /// Compacted revisions within the requested history.
    pub gaps: u64,
    sources: u64,
}

pub(super) enum Read {
    Changes(Vec<(Record, Option<Timestamp>)>),
    Restored,
}

pub(super) fn changes(reading: &mut Reading, is_json: bool) -> anyhow::Result<()> {
    let (bar, is_terminal) = (reading.bar.clone(), std::io::stdout().is_terminal());
    let batch = |read| match read {
        Read::Changes(changes) => changes,
        Read::Restored => {
            bar.around(|| output::note(RESTORED));
            Vec::new()
        }
    };
    let change = |(record, time): (Record, _)| Change::of(&record, time);
    if is_json {
        let mut changes = reading.flat_map(batch).map(change).peekable();
        // Nothing is printed before the first change, in case the reading fails at once.
        changes.peek();
        return output::json(&output::Streamed::new(changes.map(Ok::<_, !>)));
    }
    let row = |revision: &str, time: &str, change: &str, key: &str| {
        format!("{revision:<10}  {time:<20}  {change:<7}  {key}")
    };
    let mut heading = Some(row("REVISION", "TIME", "CHANGE", "KEY"));
    // One write for each batch, so that the notes between them keep their places.
    for changes in reading.map(batch).filter(|it| !it.is_empty()) {
        let rows = changes.into_iter().map(change).map(
            |Change { change, key, revision, time, .. }| {
                let time = time.map_or_else(|| "?".to_owned(), output::time);
                row(&revision.to_string(), &time, change.word(), &key.key)
            },
        );
        let lines = heading.take().into_iter().chain(rows).map(Ok::<_, !>);
        if is_terminal { bar.around(|| output::lines(lines))? } else { output::lines(lines)? }
    }
    Ok(())
}

/// No burst goes across a restore, so that each can be reverted.
pub(super) fn summary(reading: &mut Reading, is_json: bool) -> anyhow::Result<()> {
    let (mut bursts, mut lines) = (Bursts::default(), Vec::new());
    loop {
        let read = reading.next();
        if let Some(Read::Changes(changes)) = read {
            for (record, time) in changes {
                bursts.add(record, time);
            }
            continue;
        }
        lines.extend(std::mem::take(&mut bursts).finish().iter().map(Line::of));
        if !is_json {
            reading.bar.around(|| summary::print(&std::mem::take(&mut lines)))?;
        }
        if read.is_none() {
            return if is_json { output::json(&lines) } else { Ok(()) };
        }
        reading.bar.around(|| output::note(RESTORED));
    }
}

impl Iterator for Reading {
    type Item = Read;

    fn next(&mut self) -> Option<Read> {
        let (file, counts) = (self.file.as_deref(), &mut self.counts);
        loop {
            let note = match self.events.blocking_recv()? {
                Event::Changes(mut changes) => {
                    changes.retain(|(record, _)| record.is_deletion || !self.only_deletions);
                    for (record, _) in &changes {
                        counts.changes += 1;
                        self.unmatched.see(&record.key);
                    }
                    return Some(Read::Changes(changes));
                }
                Event::Restored => return Some(Read::Restored),
                Event::Reading { source, revisions } => {
                    counts.sources += 1;
                    let source = file.unwrap_or(&source);
                    format!(
                        "reading revisions {} to {} from {source}",
                        revisions.start(),
                        revisions.end()
                    )
                }
                Event::Compacted(revisions) if may_have_jumped(&revisions) => format!(
                    "warning: revisions {} to {} were compacted, or skipped by a restore; any deletions and overwritten \
                 values among them are missing",
                    revisions.start(),
                    revisions.end(),
                ),
                Event::Compacted(revisions) => {
                    counts.gaps += u64::from(self.has_start || counts.sources > 1);
                    format!(
                        "warning: etcd had compacted revisions {} to {} before {}, so their deletions and overwritten values \
                 are missing{}",
                        revisions.start(),
                        revisions.end(),
                        if file.is_some() { "the file was written" } else { "that backup" },
                        if file.is_some() {
                            ""
                        } else {
                            "; `diff` between two backups shows deleted keys"
                        },
                    )
                }
                Event::Damaged(problem) => {
                    counts.damaged += 1;
                    format!("warning: {problem}")
                }
                Event::Inaccessible(problem) => {
                    counts.inaccessible += 1;
                    format!("warning: changes of these revisions are missing: {problem}")
                }
            };
            self.bar.around(|| output::note(note));
        }
    }
}
