//! Finds out whether a member's write-ahead log (WAL) has changes that its database lacks.
//!
//! etcd acknowledges a write once it is in the WAL, and commits its database up to 100 ms later. The commit index in the
//! WAL lags as well, so every entry counts, committed or not.
//!
//! Sources: etcd's `server/storage/wal/decoder.go` and `api/etcdserverpb/raft_internal.proto`, and `raft.proto` of raft.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::Path;

use prost::Message;
use protobuf_wire::{Cursor, Overflow};

/// The size of a WAL file. etcd limits a request to 1.5 MiB by default.
const MAX_RECORD: u64 = 64 << 20;
/// The type of a record with a Raft entry.
const ENTRY: u64 = 2;

/// What was found in the files of a WAL.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wal {
    /// The Raft index of the last request that may change keys, leases, users or roles.
    last_change: u64,
    is_unreadable: bool,
}

#[derive(Message)]
struct Record {
    #[prost(uint64, tag = 1)]
    kind: u64,
    #[prost(bytes, tag = 3)]
    data: Vec<u8>,
}

#[derive(Message)]
struct Entry {
    /// 0 for a request, and otherwise a change of the members.
    #[prost(uint64, tag = 1)]
    kind: u64,
    #[prost(uint64, tag = 3)]
    index: u64,
    #[prost(bytes, tag = 4)]
    request: Vec<u8>,
}

impl Wal {
    /// Whether a file that begins with these bytes is part of a WAL. Its first record is a checksum, of type 4.
    pub fn begins_with(head: &[u8]) -> bool {
        matches!(head, [1..=16, 0, 0, 0, 0, 0, 0, _, 8, 4, ..])
    }

    /// Adds one of its files, in any order.
    pub fn add(&mut self, file: io::Result<impl Read>) {
        match file.and_then(|file| last_change(BufReader::new(file))) {
            Ok(index) => self.last_change = self.last_change.max(index),
            Err(_) => self.is_unreadable = true,
        }
    }

    /// Adds the files in `member/wal`, if this file or the target of this link is in `member/snap`.
    pub fn add_beside(&mut self, database: &Path) {
        let paths = [std::path::absolute(database), database.canonicalize()].into_iter().flatten();
        let wal = |path: &Path| {
            Some(path.parent().filter(|it| it.ends_with("snap"))?.with_file_name("wal"))
        };
        let Some(folder) = paths.filter_map(|path| wal(&path)).find(|it| it.exists()) else {
            return;
        };
        let listed = folder.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>);
        self.is_unreadable |= listed.is_err();
        let files = listed.into_iter().flatten().map(|entry| entry.path());
        for file in files.filter(|file| file.extension().is_some_and(|it| it == "wal")) {
            self.add(File::open(file));
        }
    }

    /// What a database lacks that has applied the Raft entries up to this index.
    pub fn problem(self, applied: u64) -> Option<String> {
        let problem = match self {
            Self { last_change, .. } if last_change > applied => "has later changes than",
            Self { is_unreadable: true, .. } => "cannot be read, and may have later changes than",
            _ => return None,
        };
        Some(format!(
            "the member's write-ahead log (member/wal) {problem} its database; to include them, start etcd on a \
             copy of that data directory, with --force-new-cluster if it was one of several members, and use the file \
             that `etcdctl snapshot save` writes"
        ))
    }
}

/// Before each record stands its length, whose top byte counts the padding after it. Zeros follow the last record.
fn last_change(mut file: impl Read) -> io::Result<u64> {
    let (mut last, mut bytes) = (0, Vec::new());
    loop {
        let mut frame = [0; 8];
        let frame = match file.read_exact(&mut frame) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            read => read.map(|()| u64::from_le_bytes(frame))?,
        };
        let (length, padding) = (frame << 8 >> 8, frame >> 56 & 7);
        if frame == 0 {
            return Ok(last);
        }
        let size = usize::try_from(length).ok().filter(|_| length <= MAX_RECORD);
        bytes.resize(size.ok_or(ErrorKind::InvalidData)?, 0);
        file.read_exact(&mut bytes)?;
        io::copy(&mut file.by_ref().take(padding), &mut io::sink())?;
        let record = Record::decode(&bytes[..])?;
        if record.kind == ENTRY {
            let Entry { kind, index, request } = Entry::decode(&record.data[..])?;
            let is_change = kind == 0 && is_change(&request);
            // An entry replaces those from its index on, which an earlier leader could not commit.
            last = if is_change { index } else { last.min(index.saturating_sub(1)) };
        }
    }
}

/// Elections, logins and the start of a member also write entries.
fn is_change(request: &[u8]) -> bool {
    let mut cursor = Cursor::new(request);
    let fields = std::iter::from_fn(|| Some(cursor.field(Overflow::Refuse).ok()?.0));
    // Field 2 begins a request of the v2 API, whose other fields mean something else.
    fields.take_while(|field| *field != 2).any(|field| {
        matches!(field, 4..=6 | 8 | 9 | 1000 | 1011 | 1100 | 1101 | 1103..=1105 | 1200 | 1201 | 1203 | 1204)
    })
}
