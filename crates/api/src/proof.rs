//! The rules for whether a recovery would work now.
//!
//! The sidecar reports the [`crate::evidence`] in its status. The caller adds the [`Facts`] that only it knows, and [`prove`]
//! returns a proof or the gaps. Missing evidence is no gap there, so `BackupHealthy` is stricter.

pub mod backup_age;
pub(crate) mod facts;
pub(crate) mod gap;
pub(crate) mod rules;

use jiff::SignedDuration;

pub use crate::compat::{Proof, prove};
pub use facts::{Facts, Reported};
pub use gap::{Gap, Rule};
pub use rules::{unsaved_users, v2_keys_message};

/// How long to wait after this many repairs in a row. Each extra backup pushes an older one out of `maxBackups`.
pub fn pause_after(repairs: u32) -> SignedDuration {
    SignedDuration::from_mins(5 << (repairs.clamp(1, 7) - 1))
}
