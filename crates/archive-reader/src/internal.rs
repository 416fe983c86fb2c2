//! What only the crates of this workspace use. It may change in any release.

pub use crate::inventory::ancestry::branch::{Branch, BranchChoice};
pub use crate::inventory::ancestry::record::{AncestryWriter, is_recorded};
pub use crate::inventory::succession::succession_of_settled;
pub use crate::queries::value_hasher::ValueHasher;
