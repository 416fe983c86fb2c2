//! Decides which stored data a restore means: which of the clusters that had the name, and which of its backups.

mod same_name;
pub(crate) mod selector;

pub use selector::Selector;
