//! Chooses the backup and the changes that a restore uses. [`timeline`] decides, and [`read`] gathers its input.

pub mod compatibility;
pub mod marks;
pub mod moment;
pub mod newest;
mod read;
pub mod refusal;
pub mod timeline;
