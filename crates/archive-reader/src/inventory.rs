//! Everything that a store holds in one scope, whether or not it can be used.
//!
//! An [`Inventory`] is read once. Pure functions then answer what must be kept and what can be restored, so that no two
//! callers can disagree.

mod damage;
mod histories;
mod items;
mod keep;
mod log_needs;
mod read;
mod restorable;
mod superseded;
mod unsettled;

pub use items::Inventory;
pub(crate) use items::{is_of_log, last_piece};
pub use keep::{Decision, LockRule, Rules};
pub use log_needs::LogRule;
pub use unsettled::{Unsettled, divergence, last_taken};
