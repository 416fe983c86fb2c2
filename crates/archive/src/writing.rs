//! Writes a backup, and finds its place in the change log.

pub mod attempt;
pub mod places;
