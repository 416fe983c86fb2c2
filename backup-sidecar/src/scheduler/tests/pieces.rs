//! A change log that continues the first backup of a [`super::world::World`].

use std::collections::VecDeque;

use ::archive::formats::log::{self, Change, Entry, Mark, Position, Row, RunId, Step, Writer};
use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

use super::world::START;

pub(crate) const ETCD: u64 = 0xcdf81;

/// One piece for each minute. They are compressed in advance, because paused time does not wait for that thread.
pub(crate) async fn pieces(
    count: usize,
    has_change: impl Fn(usize) -> bool,
) -> VecDeque<(Step, Bytes)> {
    let mut time: Timestamp = START.parse().unwrap();
    let run = RunId::new(time, 7);
    let (mut at, mut all) = (Position::begin(run, 100), VecDeque::new());
    for number in 0..count {
        let mut writer = Writer::new(run, ETCD, at, time);
        let revision = at.revision + u64::from(has_change(number));
        if has_change(number) {
            let rows = vec![Row { deletes: false, value: "fig".into() }];
            writer.add(&Entry::Change(Change { revision, rows, more: false })).unwrap();
        }
        time += SignedDuration::from_mins(1);
        writer.add(&Entry::Mark(Mark { asked: time, answered: time, revision })).unwrap();
        let piece = writer.finish().unwrap();
        at = piece.end;
        all.push_back((Step { piece: piece.name, run }, log::compress(piece.raw).await.unwrap()));
    }
    all
}
