//! What a reconcile knows of the backups of a cluster.

use jiff::SignedDuration;

use crate::error::Error;
use crate::sidecar::watch::SidecarReport;
use crate::spec::backup::ValidatedBackup;

pub struct BackupState {
    /// What the spec says.
    pub wanted: DesiredBackup,
    /// What the sidecar reported last.
    pub seen: SidecarReport,
    /// Whether that report is from a sidecar with the settings of the present spec.
    pub follows_spec: bool,
    pub error: Option<Error>,
    /// What the sidecar or its volume lacks, and what was lost with an earlier volume.
    pub shortage: Option<String>,
    /// Whether `Backup` objects exist whose backups were lost with their volume.
    pub volume_lost: bool,
    pub refusal: Option<String>,
    /// Why a dead node or an unreachable volume keeps the sidecar from answering, and the way out.
    pub stranded: Option<String>,
    /// The longest delay of a scheduled backup.
    pub spread: SignedDuration,
}

impl BackupState {
    /// The error, unless the next reconcile may solve it.
    pub fn lasting_error(&self) -> Option<&Error> {
        self.error
            .as_ref()
            .filter(|error| !matches!(error, Error::Conflict { .. } | Error::Timeout { .. }))
    }
}

#[derive(Debug)]
pub enum DesiredBackup {
    Nothing,
    Invalid(String),
    Valid(Box<ValidatedBackup>),
}
