//! What only our own crates share. It may change in any release.

pub use crate::formats::manifest::ancestry::{Ancestry, Revisions};
pub use crate::formats::manifest::extensions::{Extensions, Field};
