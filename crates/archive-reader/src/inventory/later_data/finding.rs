//! The result of the search for later data, and the warning that users read.

use std::fmt;

use archive::formats::layout::{ArchivePath, BackupId};
use jiff::Timestamp;

/// Stored data that [`Held`](crate::Held) lacks. It displays as a warning that says how to select that data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Later {
    /// The name of the store that has it.
    pub store: String,
    /// Its archive.
    pub archive: ArchivePath,
    /// Its last revision; 0 if that is unknown.
    pub revision: u64,
    /// What it is.
    pub kind: LaterKind,
    /// Why it cannot be used, if it is a backup that is damaged or cannot be read.
    pub flaw: Option<String>,
    /// Whether it is in the same archive as the held data, so that selecting it needs no `--uid`.
    pub(super) is_own: bool,
}

/// The kinds of [`Later`] data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LaterKind {
    /// A later backup.
    Backup(BackupId),
    /// An archive whose backup or change log is dated earlier but has a higher revision, when no manifest records which
    /// came first. The ID is that of its newest backup.
    Unordered(BackupId),
    /// The newest backup of another cluster that may still be running under the same name.
    Concurrent(BackupId),
    /// Changes in a log.
    Log,
    /// Changes in a log whose archive has no backup.
    LogWithoutBackup,
    /// Data of another etcd, in an archive that already had higher revisions. The backup to restore it from is the one
    /// that was taken last, or `None` if none is known.
    LowerRevisions(Option<BackupId>),
    /// Changes in an unencrypted log while encryption keys are in use. The backup to restore them from is the archive's
    /// newest unencrypted one, if it has one.
    UnsignedLog(Option<BackupId>),
    /// The data of a backup that has no manifest, with its start.
    Incomplete(Timestamp),
    /// Another Cluster's writes that the held data has not inherited, unless the user has given them up.
    OtherBranch,
}

impl fmt::Display for Later {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { archive, revision, .. } = self;
        let uid = archive.uid();
        let advice = |id: BackupId| match &self.flaw {
            Some(flaw) => format!("it cannot be used: {flaw}"),
            None if self.is_own => format!("select it with --backup {id}"),
            None => format!("select it with --uid {uid}"),
        };
        match self.kind {
            LaterKind::Backup(id) => {
                write!(
                    f,
                    "{archive} has the later backup {id} (revision {revision}); {}",
                    advice(id)
                )
            }
            LaterKind::Unordered(id) => write!(
                f,
                "{archive} is dated earlier but has a higher revision ({revision}), so it may hold later data; {}. To \
                 end this warning, take a new backup into a store that has both UIDs",
                advice(id)
            ),
            LaterKind::Concurrent(id) => write!(
                f,
                "two clusters may be running under one name: {archive} also has a recent backup, {id} (revision \
                 {revision}); {}. This warning ends when only one of them keeps taking backups",
                advice(id)
            ),
            LaterKind::Log if self.is_own => {
                write!(
                    f,
                    "the change log of {archive} has later changes, up to revision {revision}"
                )
            }
            LaterKind::Log => write!(
                f,
                "the change log of {archive} has later changes, up to revision {revision}; select them with --uid {uid}"
            ),
            LaterKind::LogWithoutBackup => write!(
                f,
                "the change log of {archive} has later changes, up to revision {revision}, but no backup to start from; \
                 if the store is a copy, finish copying it"
            ),
            LaterKind::LowerRevisions(start) => {
                write!(
                    f,
                    "{archive} has later data of an etcd with lower revisions, up to revision {revision}"
                )?;
                let Some(id) = start else { return Ok(()) };
                write!(f, "; select it with --uid {uid} --backup {id} --at latest")
            }
            LaterKind::UnsignedLog(start) => {
                write!(
                    f,
                    "an unencrypted change log of {archive} has later changes, up to revision {revision}, which are not \
                     used with a key; restart `follow` with the key"
                )?;
                let Some(id) = start else { return Ok(()) };
                write!(
                    f,
                    ". If you trust them, omit the key and pass --uid {uid} --backup {id} --at latest"
                )
            }
            LaterKind::OtherBranch => write!(
                f,
                "{archive} has data that this cluster did not begin from, up to revision {revision}, as after a \
                 rehearsed rebuild; select it with --uid {uid}"
            ),
            LaterKind::Incomplete(start) => write!(
                f,
                "{archive} has a later backup from {start} without a manifest; it is still being written or copied, or \
                 was interrupted"
            ),
        }
    }
}
