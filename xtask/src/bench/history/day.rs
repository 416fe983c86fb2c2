//! Writes the change log of a day, which cannot be recorded in less than a day.
//!
//! It looks like one that a sidecar has merged: a mark every half second, a piece every ten minutes, and a piece for
//! each second of the last five minutes. It begins with its backup, so its times are in the future.

use std::path::Path;

use anyhow::{Context, Result};
use archive::formats::log::{
    self, Change, Entry, Mark, Position, Row, RunId, RunInfo, Step, Writer,
};
use archive::formats::manifest::Manifest;
use archive::stores::{Timeouts, location::Location};
use etcd::MemberClient;
use jiff::SignedDuration;

/// It gets every fiftieth write, like the lease of a leader election.
pub(super) const BUSY_KEY: &str = "/registry/leases/kube-system/leader";
const KEYS: u32 = 10_000;
const TEAMS: u32 = 10;
const VALUE_SIZE: usize = 900;

const MARK_INTERVAL: SignedDuration = SignedDuration::from_millis(500);
const MARKS: u32 = 2 * 24 * 60 * 60;
const MARKS_OF_MERGED_PIECE: u32 = 2 * 10 * 60;
const UNMERGED_MARKS: u32 = 2 * 5 * 60;

/// Makes the changes, and remembers what etcd would.
pub(super) struct Keys {
    /// The creation revision and the version of each key; zeros after a deletion.
    states: Vec<(u64, u64)>,
    random: fastrand::Rng,
}

impl Default for Keys {
    fn default() -> Self {
        Self { states: Vec::new(), random: fastrand::Rng::with_seed(1) }
    }
}

impl Keys {
    /// Writes all keys into a new etcd.
    pub(super) async fn create(&mut self, client: &MemberClient) -> Result<()> {
        // etcd allows 128 keys in a transaction, and its first write is revision 2.
        for (revision, first) in (2..).zip((0..KEYS).step_by(100)) {
            let mut transaction = client.transaction();
            for number in first..first + 100 {
                transaction.put(name(number).as_bytes(), &self.value(), 0);
                self.states.push((revision, 1));
            }
            transaction.commit().await?;
        }
        Ok(())
    }

    /// A third is random, so that values compress like real objects.
    fn value(&mut self) -> Vec<u8> {
        let mut value = vec![b' '; VALUE_SIZE];
        if let Some(random) = value.get_mut(..VALUE_SIZE / 3) {
            self.random.fill(random);
            for byte in random {
                *byte = b'0' + *byte % 64;
            }
        }
        value
    }

    fn put(&mut self, revision: u64) -> Result<Vec<Row>> {
        let number = if revision.is_multiple_of(50) { 0 } else { self.random.u32(1..KEYS) };
        let (value, state) = (self.value(), self.state(number)?);
        *state = (if state.1 == 0 { revision } else { state.0 }, state.1 + 1);
        Ok(vec![put_row(name(number).as_bytes(), &value, [state.0, revision, state.1])?])
    }

    fn delete_a_team(&mut self) -> Result<Vec<Row>> {
        let delete = |number| {
            *self.state(number)? = (0, 0);
            let mut row = Vec::new();
            put_bytes(&mut row, 0x0a, name(number).as_bytes())?;
            Ok(Row { deletes: true, value: row.into() })
        };
        (0..KEYS).filter(|number| number % TEAMS == 3).map(delete).collect()
    }

    fn state(&mut self, number: u32) -> Result<&mut (u64, u64)> {
        self.states.get_mut(usize::try_from(number)?).context("the keys were not created")
    }
}

/// Writes the log that follows a backup into the store in `folder`. At noon, one revision deletes a tenth of the keys.
pub(super) async fn write(
    folder: &Path,
    backup: &Manifest,
    mut keys: Keys,
    revisions: u32,
) -> Result<()> {
    let store = archive::stores::location::StoreUrl::from(Location::Files(folder.to_owned()));
    let (store, archive) = (store.open(Timeouts::default()).await?, backup.archive()?);
    let (mut time, etcd) = (backup.id.start(), backup.cluster.etcd_cluster_id);
    let (run, mut revision) = (RunId::new(time, 1), backup.revision);
    RunInfo::new(run, &archive, etcd).write(&*store, &archive, None).await?;
    let mut writer = Writer::new(run, etcd.0, Position::begin(run, revision), time);
    for mark in 1..=MARKS {
        let last = backup.revision + u64::from(revisions) * u64::from(mark) / u64::from(MARKS);
        while revision < last {
            revision += 1;
            let is_noon = revision == backup.revision + u64::from(revisions / 2);
            let rows = if is_noon { keys.delete_a_team()? } else { keys.put(revision)? };
            writer.add(&Entry::Change(Change { revision, rows, more: false }))?;
        }
        time += MARK_INTERVAL;
        writer.add(&Entry::Mark(Mark { asked: time, answered: time, revision }))?;
        let length = if mark + UNMERGED_MARKS < MARKS { MARKS_OF_MERGED_PIECE } else { 2 };
        if mark.is_multiple_of(length) {
            let piece = writer.finish()?;
            let (step, bytes) = (Step { piece: piece.name, run }, log::compress(piece.raw).await?);
            log::write_piece(&*store, &archive, &step, bytes, None).await?;
            writer = Writer::new(run, etcd.0, piece.end, time);
        }
    }
    Ok(())
}

fn name(number: u32) -> String {
    match number {
        0 => BUSY_KEY.to_owned(),
        _ => format!("/registry/pods/team-{}/app-{number:05}", number % TEAMS),
    }
}

/// A `mvccpb.KeyValue`.
pub(in crate::bench) fn put_row(
    key: &[u8],
    value: &[u8],
    [created, modified, version]: [u64; 3],
) -> Result<Row> {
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
