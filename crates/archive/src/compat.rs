//! What only programs written for earlier releases need. See docs/compatibility.md.
//!
//! Each file is named after the public module that has its items.

pub(crate) mod catalogue;
pub(crate) mod download;
pub(crate) mod log;
mod manifest;
pub(crate) mod prune;
pub(crate) mod retention;
pub(crate) mod store;
pub(crate) mod timeline;
