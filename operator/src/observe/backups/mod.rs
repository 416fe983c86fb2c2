//! The backups, and the restores and drills that use them.

pub mod archive;
pub mod bucket_sites;
pub mod divergence;
pub mod drill;
pub mod in_place;
pub mod later_data;
pub mod needed;
pub mod read_back;
pub mod restore_kind;
pub mod start;
pub mod suspects;
