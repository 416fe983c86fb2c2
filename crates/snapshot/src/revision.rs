//! Keys and values of etcd's bucket `key`.
//!
//! A key is a revision: its number, `_`, the number of the change in that revision, and `t` for a deletion;
//! both numbers are big-endian. A value is a `mvccpb.KeyValue`: 1 key, 2 create revision, 3 mod revision,
//! 4 version, 5 value, 6 lease. Sources: etcd's `server/storage/mvcc/revision.go`, `api/mvccpb/kv.proto`.

use protobuf_wire::Cursor;

/// One revision of a key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Record {
    /// The key.
    pub key: Vec<u8>,
    /// Its value; empty for a deletion.
    pub value: Vec<u8>,
    /// The revision that created the key; 0 for a deletion.
    pub create_revision: u64,
    /// The revision of this record.
    pub mod_revision: u64,
    /// The index of this change within its revision.
    pub sub_revision: u64,
    /// The number of changes since the key was created; 0 for a deletion.
    pub version: u64,
    /// The ID of the key's lease; 0 for none.
    pub lease: i64,
    /// Whether this deletes the key.
    pub is_deletion: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct Revision {
    pub(crate) main: u64,
    pub(crate) sub: u64,
}

impl Revision {
    /// The record's key.
    pub(crate) fn to_key(self, is_deletion: bool) -> Vec<u8> {
        let mark: &[u8] = if is_deletion { b"t" } else { b"" };
        [&self.main.to_be_bytes()[..], b"_", &self.sub.to_be_bytes(), mark].concat()
    }

    /// The revision in a key, and whether the record is a deletion.
    pub(crate) fn of(key: &[u8]) -> Option<(Self, bool)> {
        let (main, rest) = key.split_first_chunk()?;
        let (b"_", rest) = rest.split_at_checked(1)? else { return None };
        let (sub, mark) = rest.split_first_chunk()?;
        let revision = Self { main: u64::from_be_bytes(*main), sub: u64::from_be_bytes(*sub) };
        // etcd's numbers are signed, so the highest bit is never set.
        let is_positive = (revision.main | revision.sub) >> 63 == 0;
        let is_deletion = match mark {
            b"" => false,
            b"t" => true,
            _ => return None,
        };
        is_positive.then_some((revision, is_deletion))
    }
}

/// A value, field by field.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct KeyValue<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) create_revision: u64,
    pub(crate) version: u64,
    pub(crate) value: &'a [u8],
    pub(crate) lease: i64,
}

impl<'a> KeyValue<'a> {
    /// Reads the value of the record with this revision. etcd writes the fields in the order of their numbers. Another
    /// order counts as damage, here and in the checker.
    pub(crate) fn of(main: u64, bytes: &'a [u8]) -> Option<Self> {
        let (mut cursor, mut last, mut found) = (Cursor::new(bytes), 0, Self::default());
        while !cursor.is_empty() {
            let tag = cursor.varint()?;
            if tag <= last {
                return None;
            }
            last = tag;
            match tag {
                0x0a => found.key = cursor.text()?,
                0x10 => found.create_revision = cursor.varint()?,
                // The record's key has the same number.
                0x18 => drop(cursor.varint().filter(|&number| number == main)?),
                0x20 => found.version = cursor.varint()?,
                0x2a => found.value = cursor.text()?,
                0x30 => found.lease = cursor.varint()?.cast_signed(),
                tag if tag >> 3 > 6 => break,
                _ => return None,
            }
        }
        Some(found)
    }

    pub(crate) fn to_record(self, revision: Revision, is_deletion: bool) -> Record {
        Record {
            key: self.key.to_vec(),
            value: self.value.to_vec(),
            create_revision: self.create_revision,
            mod_revision: revision.main,
            sub_revision: revision.sub,
            version: self.version,
            lease: self.lease,
            is_deletion,
        }
    }
}

/// Reads a whole record.
pub(crate) fn record(key: &[u8], value: &[u8]) -> Option<Record> {
    let (revision, is_deletion) = Revision::of(key)?;
    Some(KeyValue::of(revision.main, value)?.to_record(revision, is_deletion))
}
