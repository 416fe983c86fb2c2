//! Writes a change log of any shape, which would take hours or days to record.
//!
//! It begins with its backup and has a piece for each second, so its times are in the future.

use anyhow::{Context, Result};
use archive::formats::log::{
    self, Change, Entry, Mark, Place, Position, Row, RunId, RunInfo, Step, Writer,
};
use archive::formats::manifest::Manifest;
use archive::stores::Store;
use jiff::SignedDuration;

use super::shape::{BATCH, Shape, Values};

/// Writes the log that follows a backup of the keys of `shape`. One revision in the middle deletes a tenth of them.
pub(super) async fn write(store: &dyn Store, backup: &Manifest, shape: &Shape) -> Result<()> {
    let (archive, etcd) = (backup.archive()?, backup.cluster.etcd_cluster_id);
    // The creation revision and the version of each key. etcd's first write is revision 2.
    let mut states: Vec<_> =
        (0..shape.keys).map(|number| (2 + u64::from(number / BATCH), 1)).collect();
    let (mut values, mut random) = (Values::new(shape), fastrand::Rng::with_seed(2));
    let (mut time, mut revision) = (backup.id.start(), backup.revision);
    let mut run = RunId::new(time, 0);
    let mut end = Position::begin(run, revision);
    for piece in 0..shape.pieces {
        if piece % shape.pieces.div_ceil(shape.runs) == 0 {
            let continues = (piece > 0).then(|| Place::new(run, &end));
            run = RunId::new(time, 0);
            let info =
                RunInfo { after: Some(revision), continues, ..RunInfo::new(run, &archive, etcd) };
            info.write(store, &archive, None).await?;
        }
        let mut writer = Writer::new(run, etcd.0, end, time);
        while revision - backup.revision
            < u64::from(shape.revisions) * u64::from(piece + 1) / u64::from(shape.pieces)
        {
            revision += 1;
            let mut rows = Vec::new();
            if revision - backup.revision == u64::from(shape.revisions / 2) {
                for (number, state) in (0..).zip(&mut states).step_by(10) {
                    *state = (0, 0);
                    let mut row = Vec::new();
                    put_bytes(&mut row, 0x0a, shape.key(number).as_bytes())?;
                    rows.push(Row { deletes: true, value: row.into() });
                }
            } else {
                let number = random.u32(..shape.keys);
                let (created, version) =
                    states.get_mut(usize::try_from(number)?).context("no such key")?;
                (*created, *version) =
                    (if *version == 0 { revision } else { *created }, *version + 1);
                rows.push(put_row(
                    shape.key(number).as_bytes(),
                    &values.next(),
                    [*created, revision, *version],
                )?);
            }
            writer.add(&Entry::Change(Change { revision, rows, more: false }))?;
        }
        time += SignedDuration::from_secs(1);
        writer.add(&Entry::Mark(Mark { asked: time, answered: time, revision }))?;
        let piece = writer.finish()?;
        let (step, bytes) = (Step { piece: piece.name, run }, log::compress(piece.raw).await?);
        log::write_piece(store, &archive, &step, bytes, None).await?;
        end = piece.end;
    }
    Ok(())
}

/// A `mvccpb.KeyValue`.
fn put_row(key: &[u8], value: &[u8], [created, modified, version]: [u64; 3]) -> Result<Row> {
    let mut row = Vec::with_capacity(value.len() + 100);
    put_bytes(&mut row, 0x0a, key)?;
    for (tag, number) in [(0x10, created), (0x18, modified), (0x20, version)] {
        put_number(&mut row, tag, number);
    }
    put_bytes(&mut row, 0x2a, value)?;
    Ok(Row { deletes: false, value: row.into() })
}

fn put_bytes(row: &mut Vec<u8>, tag: u8, bytes: &[u8]) -> Result<()> {
    put_number(row, tag, bytes.len().try_into()?);
    row.extend_from_slice(bytes);
    Ok(())
}

/// A protobuf tag and a varint.
fn put_number(row: &mut Vec<u8>, tag: u8, mut number: u64) {
    row.push(tag);
    loop {
        let [low, ..] = number.to_le_bytes();
        number >>= 7;
        if number == 0 {
            return row.push(low);
        }
        row.push(low | 0x80);
    }
}
