//! The alarms that etcd has raised. They are part of its data, so a restore brings them back.
//!
//! Each is an entry without a value: its key is an `etcdserverpb.AlarmMember` (1 member, 2 alarm type; see etcd's
//! `api/etcdserverpb/rpc.proto` and `server/storage/schema/alarm.go`). Alarms are few and fit into one page. Their
//! bucket is usually inline in the root's page.

use super::{
    Database,
    walk::{Reason, Visit, Walk},
};
use crate::{
    ReadAt, Result,
    error::Error as E,
    layout::{HEADER, leaf},
    varint::Cursor,
};

const BUCKET: &[u8] = b"alarm";

/// An alarm. An alarm stays until `etcdctl alarm disarm`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alarm {
    /// The ID of the member that has the alarm; 0 if etcd does not know the member.
    pub member: u64,
    /// The type of the alarm.
    pub kind: AlarmKind,
}

impl Alarm {
    /// Whether this is a CORRUPT alarm that may be about a copy of the data from one of these members. An alarm without
    /// a member may be about any copy.
    pub fn doubts_any_of(&self, members: impl IntoIterator<Item = u64>) -> bool {
        self.kind == AlarmKind::Corrupt
            && (self.member == 0 || members.into_iter().any(|id| id == self.member))
    }
}

/// The type of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlarmKind {
    /// NOSPACE: the database had reached its quota. etcd accepts only reads and deletions.
    NoSpace,
    /// CORRUPT: the member's data differs from the others'. etcd refuses all writes, also deletions.
    Corrupt,
    /// An unknown type.
    Other,
}

/// Bytes that replace others in the file of a database. etcd must not run on the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    /// The position in the file.
    pub offset: u64,
    /// The bytes.
    pub bytes: Vec<u8>,
}

impl<S: ReadAt> Database<S> {
    /// The alarms in the database.
    pub fn alarms(&self) -> Result<Vec<Alarm>> {
        Ok(self.visit()?.alarms.into_iter().map(|(alarm, _)| alarm).collect())
    }

    /// The patch that removes the alarms for which `is_over` is true; `None` if there are none, or if the alarms
    /// fill more than a page, which etcd's never do. Only bbolt's meta pages have checksums, and those stay valid.
    pub fn without_alarms(&self, is_over: impl Fn(&Alarm) -> bool) -> Result<Option<Patch>> {
        let Found { pages, alarms, .. } = self.visit()?;
        let left: Vec<_> = alarms.iter().filter(|(alarm, _)| !is_over(alarm)).collect();
        let (&[offset], true) = (pages.as_slice(), left.len() < alarms.len()) else {
            return Ok(None);
        };
        let header = self.read(offset, HEADER)?;
        let keys: Vec<_> = left.into_iter().map(|(_, key)| key.as_slice()).collect();
        Ok(leaf(&header, &keys).map(|bytes| Patch { offset, bytes }))
    }

    fn visit(&self) -> Result<Found> {
        Walk::new(self, Found::default()).run()
    }
}

#[derive(Default)]
struct Found {
    /// The positions of the pages with alarms.
    pages: Vec<u64>,
    alarms: Vec<(Alarm, Vec<u8>)>,
}

impl Visit for Found {
    type Error = crate::Error;

    fn bucket(&mut self, _name: &[u8]) -> Result<()> {
        Ok(())
    }

    fn is_wanted(&self, name: &[u8]) -> bool {
        name == BUCKET
    }

    fn leaf(&mut self, offset: u64) {
        self.pages.push(offset);
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Reason> {
        let alarm = alarm(key).filter(|_| value.is_empty());
        let unread = || E::Entry { bucket: "alarm", key: format!("{} bytes", key.len()) };
        self.alarms.push((alarm.ok_or_else(unread)?, key.to_vec()));
        Ok(())
    }
}

pub(crate) fn alarm(key: &[u8]) -> Option<Alarm> {
    let (mut cursor, mut alarm) = (Cursor::new(key), Alarm { member: 0, kind: AlarmKind::Other });
    while !cursor.is_empty() {
        match (cursor.varint()?, cursor.varint()?) {
            (0x08, member) => alarm.member = member,
            (0x10, 1) => alarm.kind = AlarmKind::NoSpace,
            (0x10, 2) => alarm.kind = AlarmKind::Corrupt,
            (0x10, _) => {}
            _ => return None,
        }
    }
    Some(alarm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_is_read_from_its_key() {
        let of = |member, kind| Some(Alarm { member, kind });
        assert_eq!(alarm(&[0x08, 0xac, 0x02, 0x10, 1]), of(300, AlarmKind::NoSpace));
        assert_eq!(alarm(&[0x10, 2]), of(0, AlarmKind::Corrupt));
        assert_eq!(alarm(&[0x08, 7, 0x10, 9]), of(7, AlarmKind::Other));
        assert_eq!(alarm(&[0x08]), None);
        assert_eq!(alarm(b"plum"), None);
    }
}
