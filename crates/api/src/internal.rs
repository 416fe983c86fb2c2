//! What only our own crates share. It may change in any release.

mod case;
pub(crate) mod checks;
mod judge;
mod limits;
mod progress;
pub mod provenance;
pub mod rebuild;
pub(crate) mod report;
pub mod survey;

pub use crate::proof::rules::{
    in_evidence as gaps_in_evidence, in_stores as gaps_in_stores, unsaved_users,
};
pub use case::{Case, Members, Writer};
pub use checks::{Check, Checks, Finding};
pub use judge::{Verdict, judge};
pub use limits::{ATTEMPTS, LOG_DELAY, SLOW_STORE, allowed_lag, recent_loss, refuses_any_write};
pub use progress::{Progress, Setback};
pub use report::{CheckResults, Report, StoreState};
