//! Answers for people. `--json` prints them, a route returns them, and a table shows them.

pub(crate) mod activity;
pub(crate) mod changes;
pub(crate) mod diff;
pub(crate) mod gaps;
pub(crate) mod history;
mod key_filter;
pub(crate) mod keyspace;
pub(crate) mod outline;
pub(crate) mod prefixes;
pub(crate) mod ranges;
mod scan;
pub(crate) mod usage;
pub(crate) mod versions;
