//! Decides which backup and which changes a restore uses, and what users must know about that choice. It reads no
//! backup's data. [`target_to_plan`] has the steps in order.

mod backup_alone;
mod candidates;
pub(crate) mod caveats;
pub(crate) mod inherited;
mod misleading_times;
pub(crate) mod operator_selection;
mod password_records;
mod reachable_moment;
pub(crate) mod restore_plan;
mod starting_backup;
mod state_time;
mod strict;
mod target_to_plan;
pub(crate) mod unlogged;
pub(crate) mod warning;
