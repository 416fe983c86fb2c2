//! Writes databases of etcd: rebuilds one as it was at a revision, or continues one in its own file.
//!
//! ```text
//! snapshot ─> its rows up to the revision ─┐
//! change log ─> its rows up to the revision ┴─> leaves ─> branches ─> root ─> meta pages ─> SHA-256
//! ```
//!
//! Revisions only grow, so the log's rows simply follow the snapshot's rows. [`rebuild`] goes through each once, in
//! order. Memory holds one page for each level of both trees, and a small fixed size for each *distinct* key in the log
//! and for each lease. Rows and values are never collected in memory.
//!
//! [`append`] makes the same checks, but writes only the log's rows. [`NewCluster`] turns a database into the data
//! directory of a member.

mod appender;
mod builder;
mod bump;
mod changes;
mod error;
mod keys;
mod leases;
mod level;
mod merge;
mod new_cluster;
mod output;
mod pages;
mod raft;
mod unleased;

use std::fs::File;

pub use builder::Builder;
pub use bump::bump_revision;
pub use changes::{Change, Entry, no_log};
pub use error::{Error, LogError, Result};
pub use leases::UNKNOWN_TTL;
pub use merge::Options;
pub use new_cluster::NewCluster;
pub use unleased::without_leases;

use crate::checker::Checked;
use crate::database::Database;
use crate::source::ReadAt;
use appender::Appender;
use merge::{Merge, Merged};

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

/// The database after [`append`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// The size of the file, which has no trailing digest.
    pub size: u64,
    /// See [`Rebuilt::unknown_leases`].
    pub unknown_leases: u64,
    /// See [`Rebuilt::auth_revision`].
    pub auth_revision: u64,
    /// Whether etcd's authentication is on.
    pub auth_enabled: bool,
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
    let (builder, Merged { unknown_leases, auth_revision, .. }) = snapshot.walk(merge)?.finish()?;
    Ok(Rebuilt { checked: builder.finish()?, unknown_leases, auth_revision })
}

/// Appends the log's rows up to `target`, and their leases, to the snapshot in its own `file`. The rows are those of a
/// [`rebuild`] that keeps all revisions, and so are the errors. The caller syncs the file.
///
/// Returns `None` if only a rebuild will do: the snapshot has later revisions than `target`, or its rows would end beyond
/// `max_size`. Then, and after any error but [`Error::Write`], the file still has the snapshot's pages, but perhaps
/// other bytes in place of its digest.
pub fn append<S: ReadAt, I: Iterator<Item = Result<Entry, LogError>>>(
    snapshot: &Database<S>,
    log: impl Fn() -> I,
    target: u64,
    max_size: u64,
    file: File,
) -> Result<Option<Appended>> {
    if snapshot.size() > max_size {
        return Ok(None);
    }
    let (appender, all) = (Appender::new(snapshot, file)?, Options { keep_revisions: true });
    let merge = Merge::begin(snapshot, log, target, all, appender)?;
    let (appender, merged) = snapshot.walk(merge)?.finish()?;
    let Merged { unknown_leases, auth_revision, auth_enabled, last } = merged;
    if last.main > target || appender.size() > max_size {
        return Ok(None);
    }
    Ok(Some(Appended { size: appender.finish()?, unknown_leases, auth_revision, auth_enabled }))
}
