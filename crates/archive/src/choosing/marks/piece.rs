//! Reads the marks of one piece.

use crate::{
    base::retry::retry,
    error::{Error, Result},
    formats::{
        cluster::EtcdId,
        log::{self, Entry, Mark, PieceReader, Step},
    },
    listing::log::source::{self, Source},
};

/// Downloads the piece that `step` names, and returns its marks, each with etcd's cluster ID. If the piece cannot be
/// decoded, the error offers the last revision before the piece as the nearest one to restore.
pub(super) async fn read_marks(source: &dyn Source, step: Step) -> Result<Vec<(EtcdId, Mark)>> {
    let bytes = retry(|| source::whole(source, &step)).await?;
    decode_marks(step, &bytes).map_err(|error| {
        let before = step.piece.first.saturating_sub(1);
        Error::damaged("the change log", format!("{error}; the nearest is {before}"))
    })
}

fn decode_marks(step: Step, bytes: &[u8]) -> log::Result<Vec<(EtcdId, Mark)>> {
    let mut reader = PieceReader::open(step.run, step.piece, bytes)?;
    let mut marks = Vec::new();
    while let Some(entry) = reader.next()? {
        if let Entry::Mark(mark) = entry {
            marks.push((EtcdId(reader.etcd_cluster()), mark));
        }
    }
    Ok(marks)
}
