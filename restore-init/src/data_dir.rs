//! Turns a database file into a data directory, which appears complete or not at all.

pub(crate) mod alarms;
pub(crate) mod child_process;
mod direct;
pub(crate) mod etcdutl;
mod fsync;
pub(crate) mod marker;
pub(crate) mod member;
pub(crate) mod method;
mod peers;
pub(crate) mod program;
pub(crate) mod workspace;

use std::path::Path;

use snapshot::build::NewCluster;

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
    pub by: u64,
    pub to: u64,
}

impl Writer {
    /// Checks the member, unless etcdutl will.
    pub(crate) fn new(method: Method, member: Member) -> Result<Self, RestoreError> {
        Ok(match method {
            Method::Direct(_) => Self::Direct(peers::cluster(&member)?),
            Method::Etcdutl(etcdutl) => Self::Etcdutl(etcdutl, member),
        })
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
