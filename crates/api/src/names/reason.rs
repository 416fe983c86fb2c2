//! The reasons of problems, conditions and Events.

mod row;
mod table;

pub use row::{Event, Need, Rank, Row};
pub use table::Reason;
