//! Answers questions about keys. [`keyspace`] reads the keys of a restored database, and [`scan`] their logged changes.
//! Callers show the answers as JSON or in a table.

pub(crate) mod activity;
pub(crate) mod bursts;
pub(crate) mod changes;
pub(crate) mod diff;
pub(crate) mod gaps;
pub(crate) mod history;
mod key_filter;
pub(crate) mod keyspace;
pub(crate) mod outline;
pub(crate) mod prefixes;
mod scan;
pub(crate) mod scratch;
mod succession_sample;
pub(crate) mod usage;
pub(crate) mod value_hasher;
pub(crate) mod values;
pub(crate) mod versions;
