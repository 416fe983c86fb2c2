//! Decides which backup and which changes a restore uses, and what users must know about that choice. It reads no
//! backup's data. [`target_to_plan`] has the steps in order.

pub(crate) mod caveats;
mod operator_selection;
pub(crate) mod restore_plan;
mod target_to_plan;
pub(crate) mod warning;
