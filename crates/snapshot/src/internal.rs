//! What only the crates of this workspace use. It may change in any release.

pub use crate::checker::structure::{DIGEST, Structure};
pub use crate::checker::{sampling_checker, take_key_sample};
pub use crate::database::members::members;
pub use crate::key_sample::{KeySample, rank};
