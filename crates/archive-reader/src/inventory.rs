//! Everything that a store holds in one scope, whether or not it can be used.
//!
//! An [`Inventory`] is read once. Pure functions then answer what must be kept, what can be restored and which data is
//! later, so that no two callers can disagree. Nothing here does I/O.

pub(crate) mod ancestry;
pub(crate) mod backup;
pub(crate) mod backup_order;
pub(crate) mod catalog;
mod damage;
mod histories;
mod items;
pub(crate) mod later_data;
mod log_needs;
pub(crate) mod origin;
pub(crate) mod range;
mod restorable;
mod retention;
pub(crate) mod succession;
mod superseded;
mod unsettled;

pub use items::Inventory;
pub(crate) use items::{is_of_log, last_piece};
pub use log_needs::LogRule;
pub use retention::{Decision, LockRule, Rules};
pub use unsettled::{Unsettled, divergence, last_taken};
