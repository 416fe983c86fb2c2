//! Writes databases of etcd, and rebuilds one as it was at a revision.
//!
//! ```text
//! snapshot ─> its rows up to the revision ─┐
//! change log ─> its rows up to the revision ┴─> leaves ─> branches ─> root ─> meta pages ─> SHA-256
//! ```
//!
//! Revisions only grow, so the log's rows simply follow the snapshot's rows. [`rebuild`] goes through each once, in
//! order. Memory holds one page for each level of both trees, and a small fixed size for each *distinct* key in the log
//! and for each lease. Rows and values are never collected in memory.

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
    /// Whether to keep all revisions, which may make the database larger than etcd's quota. Otherwise revisions that
    /// the log supersedes are left out, as in a compaction.
    pub keep_revisions: bool,
}

/// The new database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebuilt {
    /// The result of checking the written file.
    pub checked: Checked,
    /// The number of leases that keys use but neither the snapshot nor the log has. These leases expired before the
    /// snapshot. They get [`UNKNOWN_TTL`], because a key with a lease that etcd does not know would never expire.
    pub unknown_leases: u64,
    /// The revision of the users and roles, which is separate from the revision of the keys.
    pub auth_revision: u64,
}

/// Writes the database as it was at the revision `target` into `file`, followed by its SHA-256, as `etcdutl snapshot
/// restore` expects. `file` must be empty and also open for reading. The caller syncs the file.
///
/// `log` is called twice and must read the change log from its start each time. The first pass reads to the end. The
/// log must start no later than the revision after the snapshot's. Revisions in both the snapshot and the log must be
/// identical. Without a log, pass [`no_log`]: then `target` can be any revision from the snapshot's compaction to its
/// end.
///
/// All buckets except `key` are copied from the snapshot. Missing leases are added. A compaction is recorded if rows
/// were left out.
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
