//! Decides which pieces of a change log expire, and deletes them.

pub(crate) mod delete;
pub(crate) mod idle;
pub(crate) mod retention;
