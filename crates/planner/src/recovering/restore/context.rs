//! What the steps of a restore depend on.

use jiff::Timestamp;

use crate::values::backups::BackupRef;
use crate::values::desired::Desired;
use crate::values::observed::Observed;
use crate::values::plan::Phase;
use crate::values::record::{Restore, RestoreCause};

/// A restore whose backup is recorded, with all observations.
#[derive(Clone, Copy)]
pub(crate) struct RestoreContext<'a> {
    pub(crate) desired: &'a Desired,
    pub(crate) observed: &'a Observed,
    pub(crate) restore: &'a Restore,
    pub(crate) backup: &'a BackupRef,
    pub(crate) saved: Option<&'a BackupRef>,
    pub(crate) now: Timestamp,
}

impl RestoreContext<'_> {
    /// The phase during this restore.
    pub(crate) fn phase(self) -> Phase {
        match self.restore.cause {
            RestoreCause::Manual => Phase::Creating,
            RestoreCause::Recovery(_) => Phase::Recovering,
        }
    }
}
