//! What only the crates of this workspace use. It may change in any release.

pub use crate::checker::structure::{DIGEST, Structure};
