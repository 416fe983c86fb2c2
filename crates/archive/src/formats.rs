//! What each stored object is called and what it contains. docs/archive-format.md describes the same for users.
//!
//! A format may read and write its own objects. Finding the backups and runs of an archive is left to
//! [`crate::listing`].

pub mod attachments;
pub mod authenticity;
pub(crate) mod cluster;
pub mod encoding;
pub mod gzip;
pub mod keyed;
pub mod layout;
pub mod lineage;
pub mod log;
pub mod manifest;
pub(crate) mod signature;
pub mod stored_piece;
pub mod verification;
