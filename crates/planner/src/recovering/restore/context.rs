//! What the steps of a restore depend on.

use crate::values::backups::BackupRef;
use crate::values::input::Input;
use crate::values::plan::Phase;
use crate::values::record::{Restore, RestoreCause};

#[derive(Clone, Copy)]
pub(crate) struct RestoreContext<'a> {
    pub(crate) input: &'a Input,
    /// The restore as the status records it.
    pub(crate) restore: &'a Restore,
    /// The backup that is restored.
    pub(crate) backup: &'a BackupRef,
    /// The backup that holds all data of the old members, if one was taken before deleting them.
    pub(crate) saved: Option<&'a BackupRef>,
}

impl RestoreContext<'_> {
    /// The phase that the status shows: `spec.restore` (`Manual`) creates a new cluster, and any other restore recovers
    /// an existing one.
    pub(crate) fn phase(self) -> Phase {
        match self.restore.cause {
            RestoreCause::Manual => Phase::Creating,
            RestoreCause::Recovery(_) => Phase::Recovering,
        }
    }
}
