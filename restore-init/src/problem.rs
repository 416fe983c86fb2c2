//! The errors of a restore, by what the operator or a person must do.

use std::{io, path::PathBuf, process::ExitStatus};

use api::init_protocol::restore_report::Fault;

#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    #[error("{0}")]
    Usage(String),
    /// A call to the store has failed, or a stored object is damaged.
    #[error(transparent)]
    Archive(#[from] archive::Error),
    #[error("{0}")]
    NoBackup(String),
    /// The backup was deleted while it was read.
    #[error("{0}")]
    Vanished(String),
    #[error(
        "the manifest of backup {backup} is not the requested one: its SHA-256 is {found}; it was replaced, or the \
         digest belongs to another backup"
    )]
    OtherManifest { backup: String, found: String },
    /// The revision cannot be rebuilt from the backup and the change log.
    #[error(
        "{0}. To restore up to there, pass --allow-inexact. A later backup may also have the revision; select it with \
         --backup"
    )]
    RebuildFailed(String),
    #[error("{why}. To restore {instead}, pass --allow-inexact")]
    Inexact { why: String, instead: String },
    #[error("{0}")]
    Doubtful(String),
    #[error(
        "{} was already restored, but not exactly: {why}. To accept it, pass --allow-inexact; to try again, move it away",
        .data_dir.display()
    )]
    RestoredInexactly { data_dir: PathBuf, why: String },
    #[error(
        "authentication was enabled after backup {0} was taken, so anybody could read the restored data. Select a \
         later backup with --backup. To restore this one anyway, pass --without-passwords; for a Cluster, set \
         spec.auth.enabled to false and delete this pod"
    )]
    WithoutPasswords(String),
    /// An earlier run has found the backup damaged, see `restore::refused`.
    #[error("{said} (found at {last}; the backup will be read again after {again})")]
    KnownDamaged { said: String, last: jiff::Timestamp, again: jiff::Timestamp },
    #[error("{0}")]
    Incompatible(String),
    #[error("{0}")]
    NoEtcdutl(String),
    #[error("{0}")]
    DataDirNotEmpty(String),
    #[error("another restore is running in {}; wait until it has finished", .0.display())]
    Busy(PathBuf),
    #[error("{needed} MB are needed at {} but only {free} MB are free; free up space", .at.display())]
    NoRoom { at: PathBuf, needed: u64, free: u64 },
    #[error("{doing}: {source}")]
    Disk { doing: String, source: io::Error },
    #[error("etcdutl failed ({status}): {words}")]
    Etcdutl { status: ExitStatus, words: String },
    #[error(
        "etcdutl made no progress for {0} s and was stopped; check that the disk is responding"
    )]
    Stalled(u64),
    #[error("no write to the disk has finished for {0} s; check that the disk is responding")]
    DiskStalled(u64),
    #[error("stopped by a signal before the data directory was restored")]
    Signal(u8),
    #[error("{0:#}")]
    Other(anyhow::Error),
}

impl From<archive_reader::Error> for RestoreError {
    fn from(error: archive_reader::Error) -> Self {
        use archive_reader::Error;
        match error {
            Error::Store(error) => Self::Archive(error),
            Error::NoBackup(sentence) => Self::NoBackup(sentence),
            Error::Doubtful(sentence) => Self::Doubtful(sentence),
            Error::Vanished(_) => Self::Vanished(error.to_string()),
            Error::Log { .. } => Self::RebuildFailed(error.to_string()),
            Error::Disk { doing, source } => Self::Disk { doing, source },
            Error::Stalled(seconds) => Self::DiskStalled(seconds),
            other => Self::Other(other.into()),
        }
    }
}

impl RestoreError {
    /// An error of the disk; `doing` describes the operation.
    pub(crate) fn disk(doing: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Disk { doing: doing.into(), source }
    }

    /// A fixed word for events, conditions and metric labels.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::Usage(_) => "Usage",
            Self::Archive(error) => error.reason(),
            Self::NoBackup(_) => "NoBackup",
            Self::Vanished(_) => "BackupDeleted",
            Self::OtherManifest { .. } => "OtherManifest",
            Self::KnownDamaged { .. } => "Damaged",
            Self::Inexact { .. } | Self::RestoredInexactly { .. } => "Inexact",
            Self::Doubtful(_) => "Doubtful",
            Self::RebuildFailed(_) => "LogDamaged",
            Self::WithoutPasswords(_) => "WithoutPasswords",
            Self::Incompatible(_) => "IncompatibleVersion",
            Self::NoEtcdutl(_) => "NoEtcdutl",
            Self::DataDirNotEmpty(_) => "DataDirNotEmpty",
            Self::Busy(_) => "Busy",
            Self::NoRoom { .. } => "NoSpace",
            Self::Disk { source, .. } if is_full(source) => "NoSpace",
            Self::Disk { .. } => "DiskFailed",
            Self::Etcdutl { words, .. } if words.contains("no space left") => "NoSpace",
            Self::Etcdutl { .. } => "EtcdutlFailed",
            Self::Stalled(_) => "EtcdutlStalled",
            Self::DiskStalled(_) => "DiskStalled",
            Self::Signal(_) => "Interrupted",
            Self::Other(_) => "Failed",
        }
    }

    /// What has caused the problem.
    pub(crate) fn fault(&self) -> Fault {
        match self {
            Self::Usage(_) => Fault::Usage,
            Self::Archive(error) => fault_of(error),
            Self::NoBackup(_) => Fault::Store,
            Self::Vanished(_)
            | Self::OtherManifest { .. }
            | Self::Inexact { .. }
            | Self::Doubtful(_)
            | Self::RestoredInexactly { .. }
            | Self::RebuildFailed(_)
            | Self::KnownDamaged { .. } => Fault::Backup,
            Self::DataDirNotEmpty(_) | Self::Busy(_) => Fault::DataDir,
            Self::NoRoom { .. } | Self::Disk { .. } | Self::Stalled(_) | Self::DiskStalled(_) => {
                Fault::Disk
            }
            Self::Etcdutl { .. } if self.reason() == "NoSpace" => Fault::Disk,
            Self::Incompatible(_) | Self::NoEtcdutl(_) | Self::Etcdutl { .. } => Fault::Target,
            Self::WithoutPasswords(_) | Self::Signal(_) | Self::Other(_) => Fault::Other,
        }
    }

    /// Whether the content of the backup is damaged.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self, Self::Archive(archive::Error::Damaged { .. }))
    }

    /// Whether the same run may succeed later. False for problems of a backup, a version or the content of a data
    /// directory.
    pub(crate) fn is_retryable(&self) -> bool {
        match self {
            Self::Archive(error) => fault_of(error) == Fault::Store,
            Self::Busy(_) | Self::Etcdutl { .. } => true,
            Self::WithoutPasswords(_) => false,
            _ => matches!(self.fault(), Fault::Disk | Fault::Other),
        }
    }
}

/// Whether the file system is full, or the quota of the user.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// An error about one object is a fault of the backup. Bad input is a usage error. All other errors are faults of the
/// store: a missing bucket or wrong credentials do not mean that the backup is bad.
fn fault_of(error: &archive::Error) -> Fault {
    use archive::Error;
    match error {
        Error::NotFound(_)
        | Error::Damaged { .. }
        | Error::UnknownFormat { .. }
        | Error::Unsupported(_) => Fault::Backup,
        Error::BadInput(_) => Fault::Usage,
        _ if error.is_inaccessible() => Fault::Store,
        // A missing key is no fault of the backup: an older one must not be restored in its place.
        _ if error.is_unread() => Fault::Other,
        _ => Fault::Store,
    }
}

#[cfg(test)]
mod tests {
    use archive::Error;

    use super::*;

    #[test]
    fn only_errors_about_the_backup_are_backup_faults() {
        let no = |error: Error| RestoreError::Archive(error);
        let text = || "x".to_owned();
        for problem in [
            no(Error::Unavailable(text())),
            no(Error::Timeout(text())),
            no(Error::Credentials { store: text(), answer: text() }),
            no(Error::NoBucket(text())),
            no(Error::Throttled(text())),
            no(Error::archived("x", "InvalidObjectState")),
            RestoreError::NoRoom { at: "/".into(), needed: 2, free: 1 },
            RestoreError::Signal(15),
        ] {
            assert!(problem.is_retryable() && problem.fault() != Fault::Backup, "{problem:?}");
        }
        for problem in [
            no(Error::damaged("x", "y")),
            no(Error::NotFound(text())),
            no(Error::UnknownFormat { what: text(), format: 2 }),
            archive_reader::Error::Vanished("0000000000000004-20261226T182128Z".parse().unwrap())
                .into(),
        ] {
            assert!(!problem.is_retryable() && problem.fault() == Fault::Backup, "{problem:?}");
        }
        for problem in [RestoreError::Incompatible(text()), RestoreError::DataDirNotEmpty(text())] {
            assert!(!problem.is_retryable() && problem.fault() != Fault::Backup, "{problem:?}");
        }
    }

    #[test]
    fn a_full_disk_has_the_same_reason_in_every_step() {
        let full = RestoreError::disk("writing")(io::ErrorKind::StorageFull.into());
        let words = "Error: write db: no space left on device".to_owned();
        let status = ExitStatus::default();
        for problem in [full, RestoreError::Etcdutl { status, words }] {
            assert_eq!((problem.reason(), problem.fault()), ("NoSpace", Fault::Disk));
        }
    }
}
