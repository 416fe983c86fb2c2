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
    let steps = runs
        .iter()
        .flat_map(|run| run.pieces.iter().map(|listed| Step { piece: listed.name, run: run.id }));
    let mut steps: Vec<_> = steps.collect();
    steps.sort_unstable_by_key(|step| (step.piece.time, step.piece.last));
    // Names have whole seconds, and a piece may have no mark.
    let (mut earlier, later): (Vec<_>, Vec<_>) =
        steps.into_iter().partition(|step| step.piece.time.as_second() < time.as_second());
    let order = |(_, mark): &(EtcdId, Mark)| (mark.answered, mark.revision);
    let mut last = None;
    while let Some(step) = earlier.pop().filter(|_| last.is_none()) {
        last = read(source, step).await?.into_iter().max_by_key(order);
    }
    for step in later {
        let (before, after): (Vec<_>, Vec<_>) =
            read(source, step).await?.into_iter().partition(|(_, mark)| mark.answered <= time);
        last = before.into_iter().chain(last).max_by_key(order);
        if let Some(&(of, next)) = after.first() {
            let idle =
                last.filter(|(cluster, mark)| *cluster == of && mark.revision == next.revision);
            return Ok(idle.map(|(_, mark)| (of, Mark { answered: time, ..mark })).or(last));
        }
    }
    Ok(last)
}

async fn read(source: &dyn Source, step: Step) -> Result<Vec<(EtcdId, Mark)>> {
    let bytes = persist(async || source::whole(source, &step).await).await?;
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
