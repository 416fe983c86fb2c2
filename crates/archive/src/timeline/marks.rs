//! Finds the revision that belongs to a time.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::source::{self, Source};
use crate::{
    download::retry,
    error::{Error, Result},
    log::{self, Entry, Mark, PieceReader, Run, Step},
    manifest::EtcdId,
};

/// The last mark that was answered by `time`. If the next mark has the same revision, nothing changed in between, and
/// the result is dated `time`.
pub(super) async fn last(
    source: &dyn Source,
    runs: &[Run],
    time: Timestamp,
) -> Result<Option<(EtcdId, Mark)>> {
    // Runs may overlap. The first run that starts after `time` may have the next mark.
    let begun = runs.partition_point(|run| run.id.start() <= time);
    let (mut last, mut next) = (None::<(EtcdId, Mark)>, None);
    let order = |(_, mark): &(EtcdId, Mark)| (mark.answered, mark.revision);
    for run in runs.iter().take(begun + 1).rev() {
        let end = run.pieces.iter().map(|listed| listed.name.time.as_second()).max();
        if end < last.map(|(_, mark)| mark.answered.as_second()) {
            continue;
        }
        let marks = around(source, run, time).await?.into_iter();
        let (before, after): (Vec<_>, Vec<_>) = marks.partition(|(_, mark)| mark.answered <= time);
        last = before.into_iter().chain(last).max_by_key(order);
        next = after.into_iter().chain(next).min_by_key(order);
    }
    Ok(last.map(|(cluster, mark)| {
        let is_idle =
            next.is_some_and(|(of, next)| of == cluster && next.revision == mark.revision);
        (cluster, if is_idle { Mark { answered: time, ..mark } } else { mark })
    }))
}

/// When etcd was first seen at `revision` or later, according to the piece that has this revision. The time of the
/// piece's last mark if there is no such mark.
pub async fn time_of(source: &dyn Source, step: Step, revision: u64) -> Result<Timestamp> {
    let mut marks = read(source, step).await?.into_iter().map(|(_, mark)| mark);
    Ok(marks.find(|mark| mark.revision >= revision).map_or(step.piece.time, |mark| mark.answered))
}

/// Marks of a run on both sides of this time. Names have whole seconds, and a piece may have no mark.
async fn around(source: &dyn Source, run: &Run, time: Timestamp) -> Result<Vec<(EtcdId, Mark)>> {
    let mut names: Vec<_> = run.pieces.iter().map(|listed| listed.name).collect();
    names.sort_unstable_by_key(|name| (Reverse((name.time, name.last)), name.first));
    // A killed writer may have deleted only some of the pieces that it merged into one.
    let mut first = u64::MAX;
    names.retain(|name| {
        let is_part = first <= name.first.min(name.last);
        first = first.min(name.first);
        !is_part
    });
    let steps = names.into_iter().map(|piece| Step { piece, run: run.id });
    let (earlier, later): (Vec<_>, Vec<_>) =
        steps.partition(|step| step.piece.time.as_second() < time.as_second());
    let mut marks = Vec::new();
    for (steps, is_after) in [(later.into_iter().rev().collect(), true), (earlier, false)] {
        for step in steps {
            if marks.iter().any(|(_, mark): &(EtcdId, Mark)| (mark.answered > time) == is_after) {
                break;
            }
            marks.extend(read(source, step).await?);
        }
    }
    Ok(marks)
}

async fn read(source: &dyn Source, step: Step) -> Result<Vec<(EtcdId, Mark)>> {
    let bytes = retry(|| source::whole(source, &step)).await?;
    marks(step, &bytes).map_err(|error| {
        let before = step.piece.first.saturating_sub(1);
        Error::damaged("the change log", format!("{error}; the nearest is {before}"))
    })
}

fn marks(step: Step, bytes: &[u8]) -> log::Result<Vec<(EtcdId, Mark)>> {
    let (mut reader, mut marks) = (PieceReader::open(step.run, step.piece, bytes)?, Vec::new());
    while let Some(entry) = reader.next()? {
        if let Entry::Mark(mark) = entry {
            marks.push((EtcdId(reader.etcd_cluster()), mark));
        }
    }
    Ok(marks)
}
