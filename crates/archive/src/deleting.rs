//! Decides what expires, deletes it, and undoes deletions in a bucket with versioning.

pub mod abandoned;
pub mod hidden;
pub mod keep;
pub mod log;
mod outdated;
pub mod prune;
pub mod retention;
