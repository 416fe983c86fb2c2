//! Why the change log pauses or ends.

use std::time::Duration;

use archive::formats::layout::ArchivePath;
use etcd::{ClusterId, Error, WatchEnd};

use crate::error::BackupError;
use crate::lineage::log_start::begin::RestartReason;
use crate::members::source::{self, SourceError};

/// Why the log is no longer written.
#[derive(Debug)]
pub(crate) enum Ending {
    Stopped,
    /// A stage has ended unexpectedly.
    Crashed,
    /// etcd was restored. It has this cluster ID and belongs into this archive now. All received changes are stored.
    Moved(ArchivePath, ClusterId),
    /// Only the user can solve this problem. All received changes are stored.
    Failed(BackupError),
}

/// Why there is no watch now.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interruption {
    #[error("{0}")]
    Failed(#[from] BackupError),
    #[error(transparent)]
    Etcd(#[from] Error),
    #[error(transparent)]
    Watch(#[from] WatchEnd),
    #[error(transparent)]
    Log(#[from] archive::formats::log::Error),
    #[error("the upload queue is full; the watch is closed until the queue is empty")]
    Full,
    #[error("{0}")]
    Overload(RestartReason, Duration),
    #[error("the auth token has expired")]
    Expired,
    #[error("the change log ends")]
    End(Ending),
}

impl Interruption {
    /// The problem if etcd refuses the user.
    pub(super) fn refusal(&self) -> Option<BackupError> {
        match self {
            Self::Failed(problem) => (problem.reason == "AuthRequired").then(|| problem.clone()),
            Self::Etcd(error) | Self::Watch(WatchEnd::Failed(error)) => {
                Some(SourceError::LoginRefused(source::refusal(error)?.to_owned()).into())
            }
            _ => None,
        }
    }
}
