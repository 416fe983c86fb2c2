//! Decides which of the Clusters that have had one name holds all the data, by what each began from.
//!
//! Revisions and clocks cannot decide that. A Cluster that was restored from production's backups as a rehearsal has
//! both a higher revision and a later backup than production, and yet lacks what production has written since.
//!
//! `record` computes what a new backup records about its Cluster's origin. `branch` compares two Clusters by those
//! records, and `judge` chooses among all of them.

pub(crate) mod branch;
pub(crate) mod judge;
pub(crate) mod record;
#[cfg(test)]
mod tests;
