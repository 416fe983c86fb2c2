//! A piece of the change log.
//!
//! ```text
//! first and last revision of the name, 8 bytes each | place and bits of damage, 3 bytes | protobuf without its SHA-256
//! ```

use archive::base::digest::Digest;
use archive::formats::log::{
    Entry, Opened, PieceName, PieceReader, Position, Reader, RunId, Writer,
};
use jiff::Timestamp;

use super::gzip::member;

pub(super) fn run(input: &[u8]) {
    let Some((first, rest)) = input.split_first_chunk() else { return };
    let Some((last, rest)) = rest.split_first_chunk() else { return };
    let Some((&[low, high, bits], message)) = rest.split_first_chunk() else { return };
    let (first, last) = (u64::from_le_bytes(*first), u64::from_le_bytes(*last));
    // Only names that parse are listed.
    let name = PieceName { first, last, time: Timestamp::UNIX_EPOCH };
    let Ok(name) = name.to_string().parse() else { return };
    let raw = [message, &[0x22, 32], Digest::of(message).as_bytes()].concat();
    let gzip = member(&raw, true);
    let Ok(mut reader) = PieceReader::open(run_id(), name, gzip.as_slice()) else { return };
    let (start, mut entries) = (reader.position(), Vec::new());
    let is_whole = loop {
        match reader.next() {
            Ok(Some(entry)) => entries.push(entry),
            end => break end.is_ok(),
        }
    };
    if is_whole {
        assert_eq!(reader.position().revision, last, "the piece does not end where its name says");
    }
    write_and_read(start, &entries, u16::from_le_bytes([low, high]).into(), bits);
}

/// The fuzzer cannot guess the chain in the tail, so the writer seals the entries that were read. They are read back
/// unchanged, and not at all after damage.
fn write_and_read(start: Position, entries: &[Entry], place: usize, bits: u8) {
    let mut writer = Writer::new(run_id(), 7, start, Timestamp::UNIX_EPOCH);
    for entry in entries {
        writer.add(entry).expect("the writer refuses what the reader accepts");
    }
    let Ok(piece) = writer.finish() else { return };
    let name = piece.name.to_string().parse().expect("the piece would not be listed");
    let read = |raw: &[u8]| {
        let gzip = member(raw, false);
        let mut reader = PieceReader::open(run_id(), name, gzip.as_slice())?;
        std::iter::from_fn(|| reader.next().transpose()).collect::<Result<Vec<_>, _>>()
    };
    assert_eq!(read(&piece.raw).unwrap(), entries);

    let gzip = member(&piece.raw, true);
    let pieces = std::iter::once(Ok(Opened { run: run_id(), name, bytes: gzip.as_slice() }));
    let reader = Reader::new(pieces, start.revision, Some(start.chain), piece.end.revision);
    let is_change = |entry: &Entry| matches!(entry, Entry::Change(_));
    let changes = reader.map(Result::unwrap).filter(is_change);
    assert!(changes.eq(entries.iter().filter(|it| is_change(it)).cloned()), "changes are lost");

    let (mut damaged, place) = (piece.raw.to_vec(), place % piece.raw.len());
    match bits {
        0 => damaged.truncate(place),
        _ => damaged[place] ^= bits,
    }
    assert!(read(&damaged).is_err(), "damage passes");
}

fn run_id() -> RunId {
    "20261122T164906Z-00000001".parse().unwrap()
}
