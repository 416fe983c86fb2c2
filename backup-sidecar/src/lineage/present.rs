//! Reads how far etcd is now.

use std::time::Duration;

use api::decisions::progress::Progress;
use etcd::{Error, MemberClient};

use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// Timeout for the first read.
const PRESENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The answer to a linearizable read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Present {
    pub(crate) revision: u64,
    pub(crate) cluster: u64,
    pub(crate) raft_index: u64,
}

impl Present {
    pub(crate) fn progress(&self) -> Progress {
        Progress::new(self.revision, self.raft_index)
    }

    /// Whether etcd may need another archive than at the `last` read. Below the newest backup's revision, its next
    /// backup would not sort last. If it is only behind that read, a change log can record the restore in this archive.
    pub(crate) fn is_replaced_since(
        &self,
        last: &Self,
        backup_revision: i64,
        has_log: bool,
    ) -> bool {
        let is_behind = |earlier| self.progress().gone_back_from(earlier).is_some();
        self.cluster != last.cluster
            || is_behind(Progress::at(backup_revision))
            || !has_log && is_behind(last.progress())
    }
}

/// Reads the current state of etcd. The linearizable read comes first, so the member has applied all earlier commits.
pub(crate) async fn present(client: &MemberClient) -> Result<Present, Error> {
    let moment = client.moment(PRESENT_TIMEOUT).await?;
    let raft_index = client.status().await?.raft_index;
    Ok(Present { revision: moment.revision, cluster: moment.cluster_id.0, raft_index })
}

/// Reads etcd's cluster ID, revision and Raft index. The read is linearizable, so it fails without a quorum.
pub(crate) async fn read(member: &ReachableMember) -> Result<Present, BackupError> {
    present(&member.client).await.map_err(|error| {
        BackupError::new(error.reason(), format!("cannot read from {}: {error}", member.url))
    })
}
