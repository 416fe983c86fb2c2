//! Reads a whole database for its status and its contents.

use super::{
    Database,
    crc32c::Crc32c,
    walk::{Reason, Visit},
};
use crate::{
    contents::Contents,
    error::{Error, Result},
    facts::{Facts, WANTED},
    revision::{self, Revision},
    source::ReadAt,
};

/// The values that `etcdutl snapshot status` prints.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// CRC-32C of all buckets, keys and values.
    pub hash: u32,
    /// The last revision; 0 where nothing was ever written.
    pub revision: u64,
    /// Entries of all buckets: `totalKey` of etcdutl 3.5.
    pub entries: u64,
    /// Keys that are not deleted: `totalKey` of etcdutl 3.6 and later.
    pub live_keys: u64,
    /// The size of the database without the trailing digest: `totalSize`.
    pub size: u64,
    /// The storage version: `version` of etcdutl 3.6 and later, which print an empty string if there is none.
    pub version: Option<String>,
}

impl<S: ReadAt> Database<S> {
    /// Reads the whole database, as `etcdutl snapshot status` does.
    pub fn status(&self) -> Result<Status> {
        let visitor = self.walk(StatusVisit::default())?;
        Ok(Status {
            hash: visitor.crc.finish(),
            live_keys: u64::try_from(visitor.live.len()).unwrap_or(u64::MAX),
            size: self.meta.size(),
            version: visitor.facts.contents(0, None)?.storage_version,
            ..visitor.status
        })
    }

    /// The contents of the database.
    pub fn contents(&self) -> Result<Contents> {
        let StatusVisit { facts, status, mut live, .. } = self.walk(StatusVisit::default())?;
        // etcdutl also counts the record without a key that holds a raised revision, but no client sees it.
        live.remove(b"".as_slice());
        facts.contents(status.revision, u64::try_from(live.len()).ok())
    }
}

/// Collects what [`Status`] and [`Contents`] need.
#[derive(Default)]
struct StatusVisit {
    bucket: Option<&'static str>,
    name: String,
    is_key: bool,
    crc: Crc32c,
    live: std::collections::HashSet<Vec<u8>>,
    status: Status,
    facts: Facts,
}

impl Visit for StatusVisit {
    type Error = Error;

    fn bucket(&mut self, name: &[u8]) -> Result<()> {
        self.crc.update(name);
        self.name = String::from_utf8_lossy(name).into_owned();
        self.is_key = name == b"key";
        self.bucket = WANTED.into_iter().find(|wanted| wanted.as_bytes() == name);
        self.facts.count(&self.name, 0);
        Ok(())
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Reason> {
        self.crc.update(key);
        self.crc.update(value);
        self.status.entries += 1;
        self.facts.count(&self.name, 1);
        if self.is_key {
            let (revision, is_deletion) = Revision::of(key).ok_or(Reason::Record)?;
            let record = revision::record(key, value).ok_or(Reason::Record)?;
            self.status.revision = revision.main;
            if is_deletion {
                self.live.remove(&record.key);
            } else {
                self.live.insert(record.key);
            }
        }
        if let Some(bucket) = self.bucket {
            self.facts.take(bucket, key, value)?;
        }
        Ok(())
    }
}
