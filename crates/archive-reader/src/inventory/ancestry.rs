//! Decides between the Clusters of one name by what each began from.
//!
//! Revisions and clocks cannot decide that: a rehearsed rebuild has both a higher revision and a later backup than the
//! production cluster, and yet lacks what production has written since.

pub(crate) mod branch;
pub(crate) mod record;
#[cfg(test)]
mod tests;
