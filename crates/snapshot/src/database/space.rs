//! What the pages of a database are used for, and how many a defragmentation would leave.

use super::Database;
use super::walk::{Reason, Visit};
use crate::error::{Error, Result};
use crate::layout::{ELEMENT, HEADER};
use crate::revision::{KeyValue, Revision};
use crate::source::ReadAt;

/// A defragmentation fills pages up to this percentage (`defragdb` in etcd's `server/storage/backend/backend.go`).
const FILL_PERCENT: u64 = 90;
/// bbolt puts this many elements into a page, however large they are (`node.splitIndex`).
const MIN_ELEMENTS: u64 = 2;
/// The key of a record: two numbers and an underscore.
const REVISION_KEY: usize = 17;

/// The pages of a database, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// All pages: etcd's `dbSize`.
    pub size: u64,
    /// The pages that nothing leads to. etcd's `dbSizeInUse` includes those of them that its last transactions freed,
    /// or that a running read still needs.
    pub free: u64,
    /// The number of leases.
    pub leases: u64,
    /// Their pages. A few leases share a page with other buckets, and count as 0.
    pub lease_bytes: u64,
    /// The pages of the bucket `key`.
    records: u64,
    page_size: u64,
}

/// The room that one revision of a key takes in its page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordSize<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The bytes of the key, the value, their revisions and lease, and bbolt's element.
    pub size: u64,
    /// Whether it deletes the key.
    pub is_deletion: bool,
}

/// Estimates the size of a database after a defragmentation, from the records that it would have.
#[derive(Debug, Clone, Copy)]
pub struct Packing {
    space: Space,
    /// The number of full leaves, and their bytes.
    leaves: u64,
    full: u64,
    /// The number of records in the last leaf, and their bytes.
    count: u64,
    filled: u64,
}

impl<S: ReadAt> Database<S> {
    /// Reads the whole database, and calls `visit` with every stored revision of every key, oldest first.
    pub fn space(&self, visit: impl FnMut(RecordSize<'_>)) -> Result<Space> {
        let page_size = u64::from(self.meta.page_size);
        let pages = self.walk(Pages {
            visit,
            is_key: false,
            is_lease: false,
            used: 0,
            records: 0,
            leases: 0,
            lease_bytes: 0,
        })?;
        let free_list = match self.meta.freelist {
            Some(page) => length(self.page(page.into(), 0, |_| true)?.1.len()),
            None => 0,
        };
        let used = 2 * page_size + free_list + pages.used;
        let size = self.size();
        let Pages { records, leases, lease_bytes, .. } = pages;
        Ok(Space { size, free: size.saturating_sub(used), leases, lease_bytes, records, page_size })
    }
}

impl Space {
    /// Whether the file comes from [`crate::build`]. bbolt frees the former root in every transaction, so a file that
    /// it has written has a free page.
    pub fn is_rebuilt(&self) -> bool {
        self.free == 0
    }

    /// This database without its records.
    pub fn packing(self) -> Packing {
        Packing { space: self, leaves: 0, full: 0, count: 0, filled: 0 }
    }
}

impl Packing {
    /// Adds the next record, with its [`RecordSize::size`].
    pub fn add(&mut self, size: u64) {
        if self.count >= MIN_ELEMENTS && self.filled + size > self.room() {
            self.leaves += 1;
            self.full += self.last_leaf();
            (self.count, self.filled) = (0, 0);
        }
        self.count += 1;
        self.filled += size;
    }

    /// The size of the database. The other buckets count as they are now.
    pub fn size(&self) -> u64 {
        let Space { size, free, records, page_size, .. } = self.space;
        let children = self.room() / length(ELEMENT + REVISION_KEY);
        let branches = self.leaves.div_ceil(children - 1) * page_size;
        (size - free).saturating_sub(records) + branches + self.full + self.last_leaf()
    }

    fn room(&self) -> u64 {
        self.space.page_size * FILL_PERCENT / 100 - length(HEADER)
    }

    fn last_leaf(&self) -> u64 {
        if self.count == 0 {
            return 0;
        }
        (length(HEADER) + self.filled).next_multiple_of(self.space.page_size)
    }
}

struct Pages<F> {
    visit: F,
    is_key: bool,
    is_lease: bool,
    used: u64,
    records: u64,
    leases: u64,
    lease_bytes: u64,
}

impl<F: FnMut(RecordSize<'_>)> Visit for Pages<F> {
    type Error = Error;

    fn bucket(&mut self, name: &[u8]) -> Result<()> {
        self.is_key = name == b"key";
        self.is_lease = name == b"lease";
        Ok(())
    }

    fn page(&mut self, size: usize, in_root: bool) {
        self.used += length(size);
        if self.is_key && !in_root {
            self.records += length(size);
        }
        if self.is_lease && !in_root {
            self.lease_bytes += length(size);
        }
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Reason> {
        self.leases += u64::from(self.is_lease);
        if self.is_key {
            let (revision, is_deletion) = Revision::of(key).ok_or(Reason::Record)?;
            let record = KeyValue::of(revision.main, value).ok_or(Reason::Record)?;
            let size = length(ELEMENT + key.len() + value.len());
            (self.visit)(RecordSize { key: record.key, size, is_deletion });
        }
        Ok(())
    }
}

fn length(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
