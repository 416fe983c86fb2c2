//! Why a question cannot be answered.

use std::io;

use archive::formats::layout::BackupId;

/// The result of reading an archive.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a question cannot be answered.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the store has failed, or a stored object is damaged.
    #[error(transparent)]
    Store(#[from] archive::Error),
    /// No backup leads to the target.
    #[error("{0}")]
    NoBackup(String),
    /// The result may not be what the user means. The text names the flag that settles it.
    #[error("{0}")]
    Doubtful(String),
    /// The scope has backups of clusters with different names.
    #[error(
        "the store has backups of several clusters ({0}); choose one with --cluster, and with --namespace if two have \
         the same name"
    )]
    SeveralClusters(String),
    /// The backup's data is gone since its manifest was read.
    #[error(
        "backup {0} was deleted while it was being read, by retention or by hand; restore another one, and do not \
         prune this store during the restore"
    )]
    Vanished(BackupId),
    /// The revision cannot be rebuilt from the backup and the change log.
    #[error(
        "revision {revision} cannot be restored from backup {backup}: {problem}; the nearest is {nearest}"
    )]
    Log {
        /// The backup.
        backup: BackupId,
        /// The wanted revision.
        revision: u64,
        /// What is wrong with the log.
        problem: String,
        /// The last revision before the damage, and at least the backup's revision.
        nearest: u64,
    },
    /// A local file cannot be written or read.
    #[error("{doing}: {source}")]
    Disk {
        /// The operation.
        doing: String,
        /// Its error.
        source: io::Error,
    },
    /// The local disk does not answer.
    #[error("no write to the disk has finished for {0} s; check that the disk is responding")]
    Stalled(u64),
    /// A thread has crashed, or the caller has stopped listening.
    #[error("{0}")]
    Stopped(String),
}

impl Error {
    pub(crate) fn disk(doing: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Disk { doing: doing.into(), source }
    }

    pub(crate) fn temporary(source: io::Error) -> Self {
        let doing = "cannot use a temporary file; set TMPDIR to a writable folder with more space";
        Self::Disk { doing: doing.to_owned(), source }
    }
}

/// Runs work that uses the disk or the CPU on another thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Error::Stopped(error.to_string()))
}

/// Why a command that only reads could not leave a note in the store. It needs neither write access nor free space, so
/// the usual advice to provide them is left out.
pub fn why_unwritten(error: &archive::Error) -> String {
    match error {
        archive::Error::Denied { .. } => "the store does not allow writing".to_owned(),
        archive::Error::Full(_) => "the store is full".to_owned(),
        other => other.to_string(),
    }
}
