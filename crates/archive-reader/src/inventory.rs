//! Everything that a store holds about the selected clusters, whether or not it can be used.
//!
//! An [`Inventory`] is read once. Pure functions then answer what must be kept, what can be restored and which data is
//! later, so that no two callers can disagree. Nothing here does I/O.
//!
//! | Question | Modules |
//! |---|---|
//! | What is stored? | `items`, `catalog`, `backup`, `backup_order`, `damage` |
//! | What can be restored? | `restorable`, `range`, `histories` |
//! | What must be kept? | `retention`, `log_needs`, `superseded`, `restored` |
//! | Does a store hold later data than a restore would use? | `later_data` |
//! | In which backup have most keys vanished? | `key_drops` |
//! | Which Cluster of a name has all the data? | `ancestry`, `other_data` |
//! | Does an etcd have the data of the one backed up before it? | `succession`, `origin`, `unsettled` |

pub(crate) mod ancestry;
pub(crate) mod backup;
pub(crate) mod backup_order;
pub(crate) mod catalog;
mod damage;
mod histories;
mod holds;
mod items;
pub(crate) mod key_drops;
pub(crate) mod later_data;
mod log_needs;
pub(crate) mod origin;
pub(crate) mod other_data;
pub(crate) mod range;
mod restorable;
mod restored;
mod retention;
pub(crate) mod succession;
mod superseded;
pub(crate) mod unsettled;

pub use holds::Hold;
pub use items::Inventory;
pub(crate) use items::{is_of_log, last_unsigned_piece};
pub use log_needs::LogRule;
pub use retention::{Decision, LockRule, Rules};
pub use unsettled::{Unsettled, divergence, last_taken};
