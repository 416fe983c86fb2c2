//! Finds the revision that belongs to a time.

use jiff::Timestamp;

use super::source::{self, Source};
use crate::{
    download::persist,
    error::{Error, Result},
    log::{self, Entry, Mark, PieceReader, Run, Step},
    manifest::EtcdId,
};

/// The last mark that was answered by this time. If the next one has the same revision, nothing has changed in between, and
/// it counts as a mark of this time.
pub(super) async fn last(
    source: &dyn Source,
    runs: &[Run],
    time: Timestamp,
) -> Result<Option<(EtcdId, Mark)>> {
    let mut last: Option<(EtcdId, Mark)> = None;
    for step in around(runs, time) {
        let bytes = persist(async || source::whole(source, &step).await).await?;
        let marks = marks(step, &bytes).map_err(|error| {
            let before = step.piece.first.saturating_sub(1);
            Error::damaged("the change log", format!("{error}; the nearest is {before}"))
        })?;
        let (before, after): (Vec<_>, Vec<_>) =
            marks.into_iter().partition(|(_, mark)| mark.answered <= time);
        last =
            before.into_iter().chain(last).max_by_key(|(_, mark)| (mark.answered, mark.revision));
        if let Some((&(of, next), (cluster, mark))) = after.first().zip(last) {
            let is_idle = of == cluster && next.revision == mark.revision;
            return Ok(Some((
                cluster,
                if is_idle { Mark { answered: time, ..mark } } else { mark },
            )));
        }
    }
    Ok(last)
}

/// The pieces whose last marks are in the second of this time, with the one before and the one after them.
fn around(runs: &[Run], time: Timestamp) -> Vec<Step> {
    let steps = runs
        .iter()
        .flat_map(|run| run.pieces.iter().map(|listed| Step { piece: listed.name, run: run.id }));
    let mut steps: Vec<_> = steps.collect();
    steps.sort_unstable_by_key(|step| (step.piece.time, step.piece.last));
    let before = |second| steps.partition_point(|step| step.piece.time.as_second() < second);
    let (first, last) = (before(time.as_second()).saturating_sub(1), before(time.as_second() + 1));
    steps.into_iter().take(last + 1).skip(first).collect()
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
