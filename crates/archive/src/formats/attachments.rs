//! Small files that are stored with an encrypted backup, such as the keys of a control plane.
//!
//! They are one tar file in the age file `files.age`. The signed manifest has that object's SHA-256, and a fingerprint
//! of each file. The fingerprints are keyed, so that nobody can test a guessed password against them.
//!
//! Attachments that are missing or damaged never make a backup damaged: its data can still be restored, and a copy
//! that an earlier release has made may lack them.

mod attached;
mod files;
mod name;

pub use attached::Attached;
pub use files::{Files, MAX_SIZE};
pub use name::Name;
