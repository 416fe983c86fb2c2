//! The checks that keep the operator from stopping members that it could not bring back.
//!
//! A hibernation and a restore in place stop all members. So the operator first creates the next member's pod and PVC
//! as a dry run, and checks that backups work.

use jiff::Timestamp;

/// What would keep a cluster from coming back after all members have stopped. The default has no obstacle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preflight {
    /// Why Kubernetes refuses the next member's pod or PVC, even allowing for the quota that the present members will
    /// free.
    pub refusal: Option<String>,
    /// Why the dry run of that pod or PVC fails without a refusal. This may be temporary, as when a webhook is down.
    pub failure: Option<String>,
    /// The backup sidecar reports a failure, and has stored no backup since.
    pub backups_fail: bool,
    /// Since when the next PVC has exceeded a `ResourceQuota`, so that a restore in place must delete an old one. The
    /// time restarts whenever a PVC is gone, so that the quota's count can catch up before another one is deleted.
    pub no_room_since: Option<Timestamp>,
    /// Why the PVC of the restored first member was not bound in time.
    pub unbound: Option<String>,
}

impl Preflight {
    /// Why no member could be created now.
    pub(crate) fn why_no_new_member(&self) -> Option<String> {
        self.refusal.clone().or_else(|| self.failure.clone())
    }
}
