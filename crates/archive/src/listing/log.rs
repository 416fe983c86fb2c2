//! Finds the runs and pieces of a change log.

pub(crate) mod infer;
pub(crate) mod list;
pub(crate) mod source;

pub use list::{list, now};
pub use source::{Source, StoredLog};
