//! The flags that several commands share, and the checked values that they stand for.

pub(crate) mod args;
pub(crate) mod config;
pub(crate) mod user;
