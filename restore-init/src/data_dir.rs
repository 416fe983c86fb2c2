//! Turns a database file into a data directory, which appears complete or not at all.

pub(crate) mod alarms;
pub(crate) mod child_process;
mod direct;
pub(crate) mod etcdutl;
mod fsync;
pub(crate) mod marker;
pub(crate) mod member;
pub(crate) mod method;
pub(crate) mod owner;
mod peers;
pub(crate) mod program;
pub(crate) mod raft_index;
pub(crate) mod wal;
pub(crate) mod workspace;

use std::{fs::File, io, path::Path};

use snapshot::{Database, build::NewCluster};

use crate::{problem::RestoreError, stop_signals::StopSignals};
use etcdutl::Etcdutl;
use member::Member;
use method::Method;
use workspace::Workspace;

/// A method, with the member whose directory it writes.
pub(crate) enum Writer {
    Direct(NewCluster),
    Etcdutl(Etcdutl, Member),
}

/// How the revisions are raised.
#[derive(Clone, Copy)]
pub(crate) struct Raise {
    /// The distance from the database's last row, which etcdutl needs. That row may be older than the last revision.
    pub by: u64,
    pub to: u64,
}

impl Raise {
    /// Raises [`Workspace::snapshot`] to this revision.
    pub(crate) fn new(workspace: &Workspace, to: u64) -> Result<Self, RestoreError> {
        let path = workspace.snapshot();
        let read = || {
            let file = File::open(&path)?;
            let last =
                Database::open(&file, file.metadata()?.len()).and_then(|it| it.last_row_revision());
            last.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
        };
        let last = read().map_err(RestoreError::disk(format!("reading {}", path.display())))?;
        Ok(Self { by: to.saturating_sub(last), to })
    }
}

impl Writer {
    /// Checks the member, unless etcdutl will. etcdutl cannot raise the Raft index.
    pub(crate) fn new(
        method: Method,
        member: &Member,
        raft_index: Option<u64>,
    ) -> Result<Self, RestoreError> {
        Ok(match (method, raft_index) {
            (Method::Direct(_), None) => Self::Direct(peers::cluster(member)?),
            // `once` and `follow` recognize a restore by a new cluster ID or by a lower index, so one of them must hold.
            (Method::Direct(_), Some(index)) => {
                Self::Direct(peers::cluster(&member.with_random_token())?.with_raft_index(index))
            }
            (Method::Etcdutl(etcdutl), _) => Self::Etcdutl(etcdutl, member.clone()),
        })
    }

    /// `None` if the member's flags are invalid, which etcdutl will report.
    pub(crate) fn cluster(&self) -> Option<NewCluster> {
        match self {
            Self::Direct(cluster) => Some(cluster.clone()),
            Self::Etcdutl(_, member) => peers::cluster(member).ok(),
        }
    }

    pub(crate) fn is_direct(&self) -> bool {
        matches!(self, Self::Direct(_))
    }

    /// Makes [`Workspace::data`] from [`Workspace::snapshot`], which has `size` bytes.
    pub(crate) async fn create(
        &self,
        workspace: &Workspace,
        size: u64,
        raise: Option<Raise>,
        signals: &mut StopSignals,
    ) -> Result<(), RestoreError> {
        match self {
            Self::Direct(cluster) => direct::create(workspace, cluster, raise.map(|it| it.to))?,
            Self::Etcdutl(etcdutl, member) => {
                etcdutl.restore(member, workspace, raise.map(|it| it.by), size, signals).await?;
            }
        }
        fault::point("restored");
        Ok(())
    }
}

/// Syncs [`Workspace::data`] and gives it its final name.
pub(crate) fn publish(workspace: &Workspace, data_dir: &Path) -> Result<(), RestoreError> {
    fsync::sync_tree(&workspace.data())?;
    fault::point("marked");
    fsync::rename(&workspace.data(), data_dir)?;
    fault::point("renamed");
    Ok(())
}
