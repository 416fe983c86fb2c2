//! What was written is read back, and whatever is missing, exchanged or damaged is refused with a sentence.

use std::io::Write as _;

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use jiff::Timestamp;
use proptest::{collection::vec, prelude::*, sample::Index};

use super::*;
use crate::base::digest::Digest;

mod damage;
mod stored;

const CLUSTER: u64 = 0xcdf8_18b7;

fn run(digits: u32) -> RunId {
    RunId::new("2026-11-22T16:49:06Z".parse().unwrap(), digits)
}

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(1_795_366_146 + second).unwrap()
}

/// A piece as it is stored.
#[derive(Clone, Debug)]
struct Stored {
    run: RunId,
    name: PieceName,
    raw: Bytes,
}

fn gzip(raw: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(raw).unwrap();
    packed.finish().unwrap()
}

fn row(value: &[u8]) -> Row {
    Row { deletes: value.len() % 3 == 1, value: Bytes::copy_from_slice(value) }
}

/// Revisions with the values of their rows.
type Revisions = Vec<Vec<Vec<u8>>>;

fn revisions() -> impl Strategy<Value = Revisions> {
    vec(vec(vec(any::<u8>(), 0..6), 1..4), 1..12)
}

/// Writes these revisions after revision `after`, a piece for each so many of them.
fn write(run: RunId, after: u64, revisions: &Revisions, each: usize) -> Vec<Stored> {
    let (mut at, mut revision) = (Position::begin(run, after), after);
    let piece = |(number, some): (usize, &[Vec<Vec<u8>>])| {
        let mut writer = Writer::new(run, CLUSTER, at, time(0));
        for rows in some {
            revision += 1;
            for change in Change::cut(revision, rows.iter().map(|value| row(value)).collect()) {
                writer.add(&Entry::Change(change)).unwrap();
            }
        }
        let answered = time(i64::try_from(number).unwrap());
        writer.add(&Entry::Mark(Mark { asked: time(0), answered, revision })).unwrap();
        let Piece { name, raw, end } = writer.finish().unwrap();
        at = end;
        Stored { run, name, raw }
    };
    revisions.chunks(each).enumerate().map(piece).collect()
}

/// The changes after one revision up to another, and the chain of the last.
fn read(pieces: &[Stored], after: u64, until: u64) -> Result<(Vec<Change>, Option<Position>)> {
    let open = |Stored { run, name, raw }: &Stored| {
        Ok(Opened { run: *run, name: *name, bytes: std::io::Cursor::new(gzip(raw)) })
    };
    let mut reader = Reader::new(pieces.iter().map(open), after, None, until);
    let mut changes = Vec::new();
    for entry in &mut reader {
        if let Entry::Change(change) = entry? {
            changes.push(change);
        }
    }
    Ok((changes, reader.position()))
}

proptest! {
    #[test]
    fn any_stretch_of_a_log_is_read_as_it_was_written(
        all in revisions(), each in 1..5_usize, other in 1..5_usize, from in any::<Index>(), to in any::<Index>(),
    ) {
        let last = 100 + all.len();
        let (from, to) = (101 + from.index(all.len()), 101 + to.index(all.len()));
        let (after, until) = (from.min(to) as u64 - 1, from.max(to) as u64);
        let expected = (after + 1..=until).map(|revision| Change {
            revision,
            rows: all[usize::try_from(revision).unwrap() - 101].iter().map(|value| row(value)).collect(),
            more: false,
        });
        let expected: Vec<_> = expected.collect();
        let pieces = write(run(1), 100, &all, each);
        let begin = pieces.iter().position(|piece| piece.name.last > after).unwrap();
        let (changes, position) = read(&pieces[begin..], after, until).unwrap();
        prop_assert_eq!(changes, expected);
        prop_assert_eq!(position.unwrap().revision, until);
        // The chain does not depend on how pieces are cut.
        let (_, whole) = read(&write(run(1), 100, &all, other), 100, until).unwrap();
        prop_assert_eq!(position, whole);
        prop_assert!(read(&pieces, 100, last as u64 + 1).unwrap_err().to_string().contains("no revisions"));
    }
}

#[test]
fn where_pieces_overlap_each_change_comes_once() {
    let all: Revisions = (0..9).map(|n| vec![vec![n]]).collect();
    let (small, merged) = (write(run(1), 0, &all, 3), write(run(1), 0, &all, 6));
    let pieces = [small[0].clone(), merged[0].clone(), small[1].clone(), small[2].clone()];
    let (changes, _) = read(&pieces, 0, 9).unwrap();
    let revisions: Vec<_> = changes.iter().map(|change| change.revision).collect();
    assert_eq!(revisions, (1..=9).collect::<Vec<_>>());
}

#[test]
fn a_large_revision_is_cut_and_read_in_parts() {
    let rows: Vec<_> = (0..10_000_u32).map(|number| row(&number.to_be_bytes())).collect();
    let parts = Change::cut(8, rows.clone());
    assert!(parts.len() > 2 && parts.iter().rev().skip(1).all(|part| part.more));
    let mut writer = Writer::new(run(1), CLUSTER, Position::begin(run(1), 7), time(0));
    for part in parts {
        writer.add(&Entry::Change(part)).unwrap();
    }
    let Piece { name, raw, end } = writer.finish().unwrap();
    let (changes, position) = read(&[Stored { run: run(1), name, raw }], 7, 8).unwrap();
    assert_eq!(changes.into_iter().flat_map(|part| part.rows).collect::<Vec<_>>(), rows);
    assert_eq!(position, Some(end));
}

#[test]
fn a_writer_takes_changes_in_order_and_marks_behind_them() {
    let mut writer = Writer::new(run(1), CLUSTER, Position::begin(run(1), 7), time(0));
    let change =
        |revision| Entry::Change(Change { revision, rows: vec![row(b"fig")], more: false });
    let mark = |revision| Entry::Mark(Mark { asked: time(1), answered: time(2), revision });
    assert!(writer.add(&change(9)).unwrap_err().to_string().contains("9 instead of 8"));
    assert!(writer.add(&mark(8)).unwrap_err().to_string().contains("marked before"));
    writer.add(&change(8)).unwrap();
    writer.add(&mark(8)).unwrap();
    assert_eq!(writer.finish().unwrap().name, PieceName { first: 8, last: 8, time: time(2) });
}

/// Logs are kept for years: this must never need a change.
#[test]
fn the_bytes_of_a_piece_are_those_of_the_first_release() {
    let mut writer = Writer::new(run(1), CLUSTER, Position::begin(run(1), 7), time(0));
    let rows = vec![row(b"fig"), row(b"plum")];
    for entry in [
        Entry::Change(Change { revision: 8, rows, more: false }),
        Entry::Mark(Mark { asked: time(1), answered: time(2), revision: 8 }),
        Entry::Lease(Lease { id: -7, ttl: 60 }),
        Entry::Auth(Auth { revision: 3, enabled: true }),
    ] {
        writer.add(&entry).unwrap();
    }
    let piece = writer.finish().unwrap();
    let text = include_str!("tests/piece.hex").trim();
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    assert_eq!(piece.raw, (0..text.len()).step_by(2).map(byte).collect::<Vec<_>>());
}
