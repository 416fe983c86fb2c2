//! Writes databases of etcd, and rebuilds one as it was at a revision.
//!
//! ```text
//! snapshot ─> its rows up to the revision ─┐
//! change log ─> its rows up to the revision ┴─> leaves ─> branches ─> root ─> meta pages ─> SHA-256
//! ```
//!
//! Revisions only grow, so the rows of the log simply follow those of the snapshot. [`rebuild`] goes through each
//! once, in order. In memory are a page for each level of both trees, and a small fixed size for each *different* key in
//! the log and for each lease; never rows or values.

mod builder;
mod changes;
mod error;
mod keys;
mod leases;
mod level;
mod merge;
mod pages;

use std::fs::File;

pub use builder::Builder;
pub use changes::{Change, Entry, LogError, no_log};
pub use error::{Error, Result};
pub use leases::UNKNOWN_TTL;

use crate::{Checked, Database, ReadAt};
use merge::Merge;

/// How a database is rebuilt.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether all revisions stay. Otherwise those that the log supersedes are left out, as by a compaction: with them
    /// the database may be larger than etcd's quota.
    pub keep_revisions: bool,
}

/// The new database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebuilt {
    /// What was read back from the file.
    pub checked: Checked,
    /// How many leases of keys neither snapshot nor log knows: they ended before the snapshot. They get
    /// [`UNKNOWN_TTL`], since a key whose lease etcd does not know would stay for ever.
    pub unknown_leases: u64,
    /// The revision of its users and roles, which counts on its own.
    pub auth_revision: u64,
}

/// Writes the database as it was at the revision `target` into `file`, with its SHA-256 behind it, as `etcdutl snapshot
/// restore` takes it. `file` is empty and open for reading, too; the caller syncs it.
///
/// `log` reads the change log from its beginning each time it is called, which is twice; the first pass reads to its end.
/// It begins at the latest with the
/// revision after the snapshot's. What snapshot and log have in common must be the same. Without a log, give [`no_log`]:
/// then every revision from the snapshot's compaction to its end can be had.
///
/// All buckets but `key` are the snapshot's. Leases are added, and the compaction if rows were left out.
pub fn rebuild<S: ReadAt, I: Iterator<Item = Result<Entry, LogError>>>(
    snapshot: &Database<S>,
    log: impl Fn() -> I,
    target: u64,
    options: Options,
    file: File,
) -> Result<Rebuilt> {
    let builder = Builder::new(file, snapshot.page_size())?;
    let merge = Merge::begin(snapshot, log, target, options, builder)?;
    snapshot.walk(merge)?.finish()
}
