//! The state of a Lease that another process may hold. It has expired when its record has not changed for its
//! duration.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use tokio::time::Instant;

/// The record of a Lease, and since when it has not changed by this machine's clock.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaseState {
    pub(crate) record: Option<LeaseSpec>,
    since: Instant,
}

impl LeaseState {
    /// The state after a read of the Lease. `before` is the state after the read before.
    pub fn now(lease: Option<&Lease>, before: Option<&Self>) -> Self {
        let record = lease.and_then(|lease| lease.spec.clone());
        let same = before.filter(|before| before.record == record);
        Self { since: same.map_or_else(Instant::now, |same| same.since), record }
    }

    /// The holder, unless the Lease has expired.
    pub fn holder(&self) -> Option<&str> {
        self.named().filter(|_| Instant::now() < self.expires())
    }

    /// The holder in the record, also if the Lease has expired.
    pub fn named(&self) -> Option<&str> {
        let holder = self.record.as_ref()?.holder_identity.as_deref();
        holder.filter(|holder| !holder.is_empty())
    }

    pub(crate) fn expires(&self) -> Instant {
        let lasts = self.record.as_ref().and_then(|record| record.lease_duration_seconds);
        let lasts = lasts.filter(|seconds| *seconds > 0).unwrap_or(DURATION);
        self.since + Duration::from_secs(lasts.unsigned_abs().into())
    }
}

pub const NAME: &str = "etcd-operator";

/// Another replica takes over after this many seconds without a renewal (client-go's default).
pub const DURATION: i32 = 15;
