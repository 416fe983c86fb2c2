//! Whether members that stop could be created again.

use jiff::Timestamp;

/// What the operator knows about the way forward of a hibernation or a restore in place. The default is an open way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Way {
    /// Why Kubernetes refuses the pod or the PVC of the next member, also with the quota that the present ones free.
    pub refusal: Option<String>,
    /// Why the dry run of that pod or PVC fails. That may pass by itself, as when a webhook is down.
    pub failure: Option<String>,
    /// The backup sidecar reports a failure, and has stored no backup since.
    pub backups_fail: bool,
    /// Since when a quota has room for the next PVC only if an old one is deleted. It starts again when one is gone.
    pub no_room_since: Option<Timestamp>,
    /// Why the PVC of the restored first member was not bound in time.
    pub unbound: Option<String>,
}

impl Way {
    /// Why no member could be created now.
    pub(crate) fn closed(&self) -> Option<String> {
        self.refusal.clone().or_else(|| self.failure.clone())
    }
}
