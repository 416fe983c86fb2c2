//! Finds what users must know about a plan. Each finding adds a warning, or makes the plan inexact.

pub(crate) mod inexact;
mod later_data;
pub(super) mod other_etcd;
pub(super) mod skipped_backups;
pub(super) mod snapshot_file;
pub(crate) mod unreadable_folders;
pub(super) mod wrong_clock;
