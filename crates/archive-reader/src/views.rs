//! Answers for people. `--json` prints them, a route returns them, and a table shows them.

pub(crate) mod changes;
pub(crate) mod diff;
pub(crate) mod history;
pub(crate) mod keyspace;
pub(crate) mod ranges;
