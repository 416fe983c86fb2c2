//! What the API asks of the scheduler, and why it may refuse.

use api::sidecar_protocol::{Announcement, BackupOrder, BackupRequest};
use archive::formats::layout::BackupId;
use etcd::ClusterId;
use tokio::sync::oneshot;

use crate::error::BackupError;

/// Orders that may wait at the same time.
pub(super) const MAX_ORDERS: usize = 64;

/// The answer to `GET /v1/backupnow`.
pub(crate) type NowReply = oneshot::Sender<Result<BackupId, Refusal>>;

#[derive(Debug)]
pub(crate) enum Command {
    /// Order a backup. An order with the same ID again gives the same backup.
    Order {
        /// Chosen by the caller.
        id: String,
        order: BackupOrder,
        /// The order is dropped if another etcd cluster is announced. Unlike the cluster in `order`, this does not
        /// limit which members are backed up.
        needed_for: Option<ClusterId>,
        reply: oneshot::Sender<Result<BackupRequest, Refusal>>,
    },
    /// Back up this etcd cluster from now on.
    Announce { announcement: Announcement, reply: oneshot::Sender<Result<(), Refusal>> },
    /// Take a backup now; the reply comes when the backup is stored or has failed.
    BackupNow { reply: NowReply },
    /// Delete all backups of the cluster. No backup is taken after that.
    DeleteArchive { reply: oneshot::Sender<Result<(), Refusal>> },
    /// The API has deleted a backup.
    BackupDeleted { id: BackupId },
    /// A backup was marked or repaired, so the store is listed again.
    BackupsChanged,
    /// Bring the next scheduled backup forward to now.
    BackupDue,
}

/// Why the scheduler refuses a command, or why the command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("this sidecar is read-only; use the one that was started without --read-only")]
    ReadOnly,
    #[error("the sidecar is stopping; retry in a moment")]
    Stopping,
    #[error("{MAX_ORDERS} backups are already queued; retry when some have finished")]
    TooMany,
    #[error("the archive of this cluster was deleted, so no more backups are taken")]
    ArchiveDeleted,
    #[error("{0}")]
    BadOrder(String),
    #[error(transparent)]
    Failed(#[from] BackupError),
}
