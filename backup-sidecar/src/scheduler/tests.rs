//! The scheduler with a paused clock, a store in memory and prepared results of backups.

mod archive;
pub(crate) mod failing_store;
mod failures;
#[path = "../../../crates/archive/tests/support/hooked.rs"]
pub(crate) mod hooked;
mod key_drops;
mod loss;
mod orders;
pub(crate) mod pieces;
mod proof;
mod restored;
mod stop;
mod times;
mod unknown;
pub(crate) mod world;
