//! Chooses the backup and the changes that a restore uses. [`timeline`] decides, and [`read`] gathers its input.

pub mod compatibility;
pub(crate) mod marks;
pub(crate) mod moment;
pub(crate) mod newest;
mod read;
pub(crate) mod refusal;
pub(crate) mod timeline;
