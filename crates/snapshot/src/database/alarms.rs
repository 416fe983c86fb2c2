//! The alarms that etcd has raised. They are part of its data, so a restore brings them back.
//!
//! Each is an entry without a value: its key is the alarm (see etcd's `server/storage/schema/alarm.go`). Alarms are few
//! and fit into one page. Their bucket is usually inline in the root's page.

use super::{
    Database,
    walk::{Reason, Visit, Walk},
};
use crate::{
    alarm::{Alarm, alarm},
    error::{Error as E, Result},
    layout::{HEADER, leaf},
    source::ReadAt,
};

const BUCKET: &[u8] = b"alarm";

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
        let AlarmCollector { pages, alarms, .. } = self.visit()?;
        let left: Vec<_> = alarms.iter().filter(|(alarm, _)| !is_over(alarm)).collect();
        let (&[offset], true) = (pages.as_slice(), left.len() < alarms.len()) else {
            return Ok(None);
        };
        let header = self.read(offset, HEADER)?;
        let keys: Vec<_> = left.into_iter().map(|(_, key)| key.as_slice()).collect();
        Ok(leaf(&header, &keys).map(|bytes| Patch { offset, bytes }))
    }

    fn visit(&self) -> Result<AlarmCollector> {
        Walk::new(self, AlarmCollector::default()).run()
    }
}

#[derive(Default)]
struct AlarmCollector {
    /// The positions of the pages with alarms.
    pages: Vec<u64>,
    alarms: Vec<(Alarm, Vec<u8>)>,
}

impl Visit for AlarmCollector {
    type Error = crate::error::Error;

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
