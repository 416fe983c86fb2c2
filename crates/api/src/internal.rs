//! What only our own crates share. It may change in any release.

pub use crate::decisions::progress::{Progress, Regression};
pub use crate::decisions::rebuild;
pub use crate::decisions::recoverability::case::{Case, Members, Writer};
pub use crate::decisions::recoverability::judge::{Recoverability, judge};
pub use crate::decisions::recoverability::limits::{
    ATTEMPTS, LOG_DELAY, SLOW_STORE, allowed_lag, recent_loss, refuses_any_write,
};
pub use crate::decisions::recoverability::rules::{
    in_evidence as gaps_in_evidence, in_stores as gaps_in_stores, unsaved_users,
};
pub use crate::init_protocol::data_owner;
pub use crate::sidecar_protocol::checks::{Check, Checks, Finding};
pub use crate::sidecar_protocol::key_drop::{CountedBackup, KeyDropReport};
pub use crate::sidecar_protocol::report::{CheckResults, Report, StoreState};
pub use crate::sidecar_protocol::{provenance, survey};
