//! Decides whether a recovery would work now.
//!
//! `judge` is the entry point, and `case` is its input: the sidecar's status, and the `facts` that only the caller
//! knows. It applies the `rules` about the stored data and the `limits` on its age. Each broken one is a `gap`.
//!
//! A problem ends only when the checks have shown that it is gone, so a restart of the operator or the sidecar does not
//! clear a Cluster's problem. A starting sidecar repeats all checks, and writes one small object to the first store.
//! That write can succeed while backups still fail, as with a full store, so the operator then orders a backup unless
//! backups are suspended.
//!
//! The age of a difference counts from the oldest change that is not stored. A restarted sidecar cannot know that time,
//! so it counts from the newest backup, or from the end of the stored change log. If it dies during every backup, a new
//! process reports changed users and attached files without waiting for its own backup. For that, the store must show
//! two unfinished backups from the last hour, one of them at least 7 minutes old.

pub(crate) mod case;
pub(crate) mod facts;
pub(crate) mod gap;
pub(crate) mod judge;
pub(crate) mod limits;
pub(crate) mod rules;
mod sidecar_limits;
mod standalone_limits;
pub(crate) mod timing;

pub use case::{Case, Members, Writer};
pub use facts::{Facts, Reported};
pub use gap::{Gap, Rule};
pub use judge::{Recoverability, judge};
pub use limits::{ATTEMPTS, LOG_DELAY, SLOW_STORE, allowed_lag, recent_loss, refuses_any_write};
pub use rules::{gaps_in_evidence, gaps_in_stores, unsaved_users, v2_keys_message};
pub use timing::{age_limit, pause_after};
