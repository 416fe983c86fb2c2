//! The rules for whether a recovery would work now.
//!
//! The sidecar reports the [`crate::evidence`] in its status. The caller adds the [`Facts`] that only it knows, and [`prove`]
//! returns a proof or the gaps. Missing evidence is no gap there, so `BackupHealthy` is stricter.

pub mod backup_age;
pub(crate) mod facts;
pub(crate) mod gap;
pub(crate) mod rules;
pub(crate) mod timing;

pub use crate::compat::proof::{Proof, prove, unsaved_users};
pub use facts::{Facts, Reported};
pub use gap::{Gap, Rule};
pub use rules::v2_keys_message;
pub use timing::pause_after;
