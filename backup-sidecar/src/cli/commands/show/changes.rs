//! `show --revision` and `show --time`: the changes around a moment, without values. No backup is downloaded.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::{Context, ensure};
use archive::{
    catalogue,
    log::{self, Entry, PieceReader, Run, Step},
    store::Span,
    timeline::Moment,
};
use jiff::Timestamp;
use serde::Serialize;

use super::ShowArgs;
use crate::cli::commands::moment::Found;
use crate::cli::commands::state::text;
use crate::cli::commands::{moment, opened::OpenStore};
use crate::cli::output;

/// The largest piece that is read.
const LARGEST: u64 = 64 << 20;
/// The most keys shown per revision. One revision can delete a million keys.
const KEYS: usize = 10;

/// What is shown of one revision.
#[derive(Default, Serialize)]
struct Shown {
    revision: u64,
    /// The time of the first mark at or after this revision, or else of the last mark before the revision.
    time: Timestamp,
    changes: Vec<Change>,
    /// The number of changes that are left out.
    more: u64,
}

#[derive(Serialize)]
struct Change {
    change: &'static str,
    key: String,
}

pub(super) async fn show(
    opened: &OpenStore,
    args: &ShowArgs,
    moment: Moment,
) -> anyhow::Result<()> {
    let found = moment::find(opened, &args.scope, args.id.as_deref(), moment).await?;
    let (wanted, steps) = around(&runs(opened, &found).await?, found.revision, args.around);
    ensure!(
        !steps.is_empty(),
        "no change log has changes around {moment}; `diff` finds those that backups have"
    );
    let (mut all, mut marks) = (BTreeMap::new(), BTreeMap::new());
    for step in steps {
        let key = step.run.piece(&found.listed.archive, &step.piece)?;
        let bytes = opened.store.get(&key, Span::ALL).await?.bytes(LARGEST).await?;
        all.append(&mut read(step, &bytes, &wanted, &mut marks)?);
    }
    for one in all.values_mut() {
        one.time = marks.range(one.revision..).next().map_or(one.time, |(_, time)| *time);
    }
    let all: Vec<_> = all.into_values().collect();
    if args.store.json {
        return output::json(&serde_json::json!({"revision": found.revision, "around": all}));
    }
    let rows: Vec<_> = all.iter().flat_map(Shown::rows).collect();
    output::table(["REVISION", "TIME", "CHANGE", "KEY"], &rows)?;
    match moment {
        Moment::Time(time) => output::line(format!("\n{time} means revision {}", found.revision)),
        _ => Ok(()),
    }
}

/// The runs of the history that leads to the moment.
async fn runs(
    opened: &OpenStore,
    Found { listed, pieces, .. }: &Found,
) -> anyhow::Result<Vec<Run>> {
    let manifest = catalogue::read(&*opened.store, &listed.archive, listed.id).await?.manifest;
    let all = log::list(&*opened.store, &listed.archive).await?;
    let known = pieces.last().map(|step| step.run).or(manifest.log.map(|place| place.run));
    let is_meant = |run: &&Run| match known {
        Some(known) => log::origin(&all, known) == log::origin(&all, run.id),
        None => run.info.as_ref().is_some_and(|info| info.cluster == manifest.cluster),
    };
    Ok(all.iter().filter(is_meant).cloned().collect())
}

/// Up to `count` revisions on each side that the log has without a gap, and their pieces.
fn around(runs: &[Run], revision: u64, count: u64) -> (RangeInclusive<u64>, Vec<Step>) {
    let path = |after, until| log::path(runs, after, until).ok();
    let after = (revision.saturating_sub(count)..revision).find(|it| path(*it, revision).is_some());
    let after = after.unwrap_or(revision);
    let until = (revision..=revision.saturating_add(count)).rfind(|it| path(after, *it).is_some());
    let until = until.unwrap_or(revision);
    (after.saturating_add(1)..=until, path(after, until).unwrap_or_default())
}

/// Adds the first time of each marked revision to `marks`. The mark of the last changes is in the next piece.
fn read(
    step: Step,
    bytes: &[u8],
    wanted: &RangeInclusive<u64>,
    marks: &mut BTreeMap<u64, Timestamp>,
) -> anyhow::Result<BTreeMap<u64, Shown>> {
    let mut piece = PieceReader::open(step.run, step.piece, bytes)?;
    let mut found = BTreeMap::<u64, Shown>::new();
    while let Some(entry) = piece.next()? {
        match entry {
            Entry::Change(change) if wanted.contains(&change.revision) => {
                found.entry(change.revision).or_default().add(change)?;
            }
            Entry::Mark(mark) => _ = marks.entry(mark.revision).or_insert(mark.answered),
            _ => {}
        }
    }
    for one in found.values_mut() {
        one.time = step.piece.time;
    }
    Ok(found)
}

impl Shown {
    fn add(&mut self, log::Change { revision, rows, .. }: log::Change) -> anyhow::Result<()> {
        self.revision = revision;
        for log::Row { deletes, value } in rows {
            if self.changes.len() == KEYS {
                self.more += 1;
                continue;
            }
            let row = snapshot::build::Change { revision, sub: 0, deletes, value: value.into() };
            let row =
                row.record().with_context(|| format!("revision {revision} cannot be read"))?;
            let change = match row.version {
                _ if deletes => "deleted",
                1 => "created",
                _ => "changed",
            };
            self.changes.push(Change { change, key: text(&row.key) });
        }
        Ok(())
    }

    fn rows(&self) -> impl Iterator<Item = [String; 4]> {
        let shown = self.changes.iter().map(|it| (it.change, it.key.clone()));
        let more = (self.more > 0).then(|| ("", format!("and {} more", self.more)));
        shown.chain(more).map(|(change, key)| {
            [self.revision.to_string(), output::time(self.time), change.to_owned(), key]
        })
    }
}
