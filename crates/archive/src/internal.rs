//! What only our own crates share. It may change in any release.

pub use crate::choosing::marks::first_mark;
pub use crate::deleting::log::idle::{expire_idle_parts, run_to_continue};
pub use crate::formats::manifest::ancestry::{Ancestry, Revisions};
pub use crate::formats::manifest::fingerprints::{Fingerprints, LiveKey};
pub use crate::formats::stored_piece::{damage_recorded_at, piece_stored_at, reading_of};
pub use crate::stores::retried::with_last_failure;
pub use crate::stores::whole_bucket::list_whole_bucket;
