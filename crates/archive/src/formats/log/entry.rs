//! The entries of a change log.

use bytes::Bytes;
use jiff::Timestamp;

use super::wire::{self, Problem, Value};

/// The maximum bytes of rows in a written change, unless a single row is larger.
const PART_BYTES: usize = 1 << 20;
/// The maximum number of rows in a written change.
const PART_ROWS: usize = 4096;
/// The reader rejects a change with more rows. Decoded rows would need much more memory than their encoded size.
const MAX_ROWS: usize = 1 << 16;

/// One entry of a change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A revision, or a part of it.
    Change(Change),
    /// A time and its revision.
    Mark(Mark),
    /// How long a lease was granted for.
    Lease(Lease),
    /// The state of etcd's users.
    Auth(Auth),
}

/// The changes of one revision, or some of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision.
    pub revision: u64,
    /// The rows, in the order of their numbers within the revision.
    pub rows: Vec<Row>,
    /// Whether the revision continues in the next entry.
    pub more: bool,
}

/// A row of etcd's database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Whether the row deletes the key.
    pub deletes: bool,
    /// The value in the database: a `KeyValue`, with only the key for a deletion. A decoded value shares the memory of
    /// up to 1 MiB of its piece, so copy a value that you keep.
    pub value: Bytes,
}

/// A linearizable read. `revision` includes every write that was acknowledged before `asked`. Every write in `revision`
/// started before `answered`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// When the read was begun.
    pub asked: Timestamp,
    /// When the answer came.
    pub answered: Timestamp,
    /// The revision in the answer.
    pub revision: u64,
}

/// A lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Its ID.
    pub id: i64,
    /// The seconds that it was granted for.
    pub ttl: i64,
}

/// The state of etcd's authentication. A later state compares greater, because enabling authentication is the only
/// change that does not raise the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Auth {
    /// The revision of the users and roles, which is separate from the revision of the keys.
    pub revision: u64,
    /// Whether authentication is enabled.
    pub enabled: bool,
}

impl Change {
    /// Splits a whole revision into entries of bounded size.
    pub fn cut(revision: u64, rows: Vec<Row>) -> Vec<Self> {
        let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::new(), 0_usize);
        for row in rows {
            let with = bytes.saturating_add(row.value.len());
            if !part.is_empty() && (with > PART_BYTES || part.len() >= PART_ROWS) {
                parts.push(Self { revision, rows: std::mem::take(&mut part), more: true });
                bytes = 0;
            }
            bytes = bytes.saturating_add(row.value.len());
            part.push(row);
        }
        parts.push(Self { revision, rows: part, more: false });
        parts
    }
}

impl Entry {
    pub(super) fn encode(&self) -> Vec<u8> {
        let (mut entry, mut body) = (Vec::new(), Vec::new());
        let field = match self {
            Self::Change(change) => {
                change.encode(&mut body);
                1
            }
            Self::Mark(mark) => {
                let milliseconds = |time: Timestamp| time.as_millisecond().cast_unsigned();
                wire::put_number(&mut body, 1, milliseconds(mark.asked));
                wire::put_number(&mut body, 2, milliseconds(mark.answered));
                wire::put_number(&mut body, 3, mark.revision);
                2
            }
            Self::Lease(lease) => {
                wire::put_number(&mut body, 1, lease.id.cast_unsigned());
                wire::put_number(&mut body, 2, lease.ttl.cast_unsigned());
                3
            }
            Self::Auth(auth) => {
                wire::put_number(&mut body, 1, auth.revision);
                wire::put_number(&mut body, 2, u64::from(auth.enabled));
                4
            }
        };
        wire::put_bytes(&mut entry, field, &body);
        entry
    }

    /// Returns `None` for an entry kind that a later version added.
    pub(super) fn decode(mut entry: Bytes) -> Result<Option<Self>, Problem> {
        let mut known = None;
        while let Some((field, value)) = wire::next(&mut entry)? {
            let Value::Bytes(body) = value else { continue };
            known = match field {
                1 => Some(Self::Change(Change::decode(body)?)),
                2 => Some(Self::Mark(Mark::decode(body)?)),
                3 => Some(Self::Lease(Lease::decode(body)?)),
                4 => Some(Self::Auth(Auth::decode(body)?)),
                _ => known,
            };
        }
        Ok(known)
    }
}

impl Change {
    fn encode(&self, body: &mut Vec<u8>) {
        wire::put_number(body, 1, self.revision);
        let mut row = Vec::new();
        for Row { deletes, value } in &self.rows {
            row.clear();
            wire::put_number(&mut row, 1, u64::from(*deletes));
            wire::put_bytes(&mut row, 2, value);
            wire::put_bytes(body, 2, &row);
        }
        wire::put_number(body, 3, u64::from(self.more));
    }

    fn decode(mut body: Bytes) -> Result<Self, Problem> {
        let mut change = Self { revision: 0, rows: Vec::new(), more: false };
        while let Some((field, value)) = wire::next(&mut body)? {
            match (field, value) {
                (1, Value::Number(revision)) => change.revision = revision,
                (2, Value::Bytes(_)) if change.rows.len() >= MAX_ROWS => {
                    return Err("a change has more rows than the format allows");
                }
                (2, Value::Bytes(row)) => change.rows.push(Row::decode(row)?),
                (3, Value::Number(more)) => change.more = more != 0,
                _ => {}
            }
        }
        Ok(change)
    }
}

impl Row {
    fn decode(mut body: Bytes) -> Result<Self, Problem> {
        let mut row = Self { deletes: false, value: Bytes::new() };
        while let Some((field, value)) = wire::next(&mut body)? {
            match (field, value) {
                (1, Value::Number(deletes)) => row.deletes = deletes != 0,
                (2, Value::Bytes(value)) => row.value = value,
                _ => {}
            }
        }
        Ok(row)
    }
}

impl Mark {
    fn decode(body: Bytes) -> Result<Self, Problem> {
        let [asked, answered, revision] = numbers(body)?;
        let time = |number: u64| {
            Timestamp::from_millisecond(number.cast_signed()).map_err(|_| "a mark has no time")
        };
        Ok(Self { asked: time(asked)?, answered: time(answered)?, revision })
    }
}

impl Lease {
    fn decode(body: Bytes) -> Result<Self, Problem> {
        let [id, ttl] = numbers(body)?;
        Ok(Self { id: id.cast_signed(), ttl: ttl.cast_signed() })
    }
}

impl Auth {
    fn decode(body: Bytes) -> Result<Self, Problem> {
        let [revision, enabled] = numbers(body)?;
        Ok(Self { revision, enabled: enabled != 0 })
    }
}

/// The fields 1 to `N` of a message of numbers.
fn numbers<const N: usize>(mut body: Bytes) -> Result<[u64; N], Problem> {
    let mut numbers = [0; N];
    while let Some((field, value)) = wire::next(&mut body)? {
        let index = usize::try_from(field.wrapping_sub(1)).unwrap_or(usize::MAX);
        if let (Some(number), Value::Number(value)) = (numbers.get_mut(index), value) {
            *number = value;
        }
    }
    Ok(numbers)
}
