//! Finds out which backups and change logs a store holds, and whether they can be used.

pub mod catalogue;
pub(crate) mod clock;
pub mod inventory;
pub mod log;
