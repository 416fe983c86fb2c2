//! What the change log knows and compares before it opens a watch.

pub(crate) mod begin;
pub(crate) mod idle;
pub(crate) mod memory;
pub(crate) mod stored_keys;
pub(crate) mod tail;
