//! The bytes of the first WAL file and the first snap file of a member.
//!
//! Both are protobuf, with every number written even if it is zero. Sources: etcd's `server/storage/wal/encoder.go`,
//! `walpb/record.proto` and `snappb/snap.proto`, and `raftpb/raft.proto` of raft.

use std::collections::BTreeMap;

use crate::{
    database::crc32c::Crc32c,
    varint::{put, put_text},
};

/// The term of all entries.
pub(super) const TERM: u64 = 1;

/// The types of records.
const METADATA: u64 = 1;
const ENTRY: u64 = 2;
const STATE: u64 = 3;
const CHECKSUM: u64 = 4;
const SNAPSHOT: u64 = 5;
/// The type of an entry that changes the members.
const CONF_CHANGE: u64 = 1;

/// A protobuf message.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    /// The fields 1, 2 and so on.
    fn of(numbers: &[u64]) -> Self {
        (1..).zip(numbers).fold(Self::default(), |all, (field, number)| all.number(field, *number))
    }

    fn number(mut self, field: u8, number: u64) -> Self {
        put(&mut self.0, field << 3);
        put(&mut self.0, number);
        self
    }

    fn bytes(mut self, field: u8, bytes: &[u8]) -> Self {
        put(&mut self.0, field << 3 | 2);
        put_text(&mut self.0, bytes);
        self
    }
}

#[derive(Default)]
struct Wal {
    bytes: Vec<u8>,
    /// Of the data of all records so far.
    crc: Crc32c,
}

impl Wal {
    /// A record is padded to a multiple of eight bytes. Before it stands its length, whose top byte counts the padding.
    fn record(&mut self, kind: u64, data: &Message) {
        self.crc.update(&data.0);
        let record = Message::of(&[kind, self.crc.finish().into()]);
        let Message(record) = if data.0.is_empty() { record } else { record.bytes(3, &data.0) };
        let length = u64::try_from(record.len()).unwrap_or(u64::MAX);
        let padding = length.wrapping_neg() % 8;
        let top = if padding == 0 { 0 } else { (0x80 | padding) << 56 };
        self.bytes.extend((top | length).to_le_bytes());
        self.bytes.extend(record);
        self.bytes.resize(self.bytes.len().next_multiple_of(8), 0);
    }
}

/// `members` has the JSON of each ID. The snapshot's `index` may be far beyond the entries, as it is in the WAL of a
/// member that has got a snapshot from its leader.
pub(super) fn wal(
    member: u64,
    cluster: u64,
    members: &BTreeMap<u64, String>,
    index: u64,
) -> Vec<u8> {
    let (mut wal, voters) = (Wal::default(), members.keys().copied().collect::<Vec<_>>());
    wal.record(CHECKSUM, &Message::default());
    wal.record(METADATA, &Message::of(&[member, cluster]));
    wal.record(SNAPSHOT, &Message::of(&[0, 0]));
    for (index, (id, json)) in (1..).zip(members) {
        let add_voter = Message::of(&[0, 0, *id]).bytes(4, json.as_bytes());
        wal.record(ENTRY, &Message::of(&[CONF_CHANGE, TERM, index]).bytes(4, &add_voter.0));
    }
    let vote = voters.first().copied().unwrap_or_default();
    wal.record(STATE, &Message::of(&[TERM, vote, index]));
    wal.record(SNAPSHOT, &Message::of(&[index, TERM]).bytes(3, &conf_state(&voters).0));
    wal.bytes
}

pub(super) fn snap(voters: &[u64], index: u64, v2_store: &[u8]) -> Vec<u8> {
    let metadata = Message::default().bytes(1, &conf_state(voters).0);
    let metadata = metadata.number(2, index).number(3, TERM);
    let snapshot = Message::default().bytes(1, v2_store).bytes(2, &metadata.0);
    let mut crc = Crc32c::default();
    crc.update(&snapshot.0);
    Message::of(&[crc.finish().into()]).bytes(2, &snapshot.0).0
}

/// Field 5 is `auto_leave`.
fn conf_state(voters: &[u64]) -> Message {
    voters.iter().fold(Message::default(), |all, voter| all.number(1, *voter)).number(5, 0)
}
