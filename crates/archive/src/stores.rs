//! Object stores. They hold bytes under keys, and know nothing of backups or change logs.
//!
//! [`Store`] is implemented for S3 ([`s3`]), a folder of a file system ([`files`]) and, through the crate
//! `object_store`, for memory, Google Cloud Storage and Azure ([`objects`]). `tests/conformance` checks that all of
//! them do what the trait promises. [`location`] opens the store that a URL names.
//!
//! Every call has a timeout; streams and uploads have an idle timeout. No call holds more than a few parts of [`PART`]
//! bytes in memory.

mod ca_bundle;
pub mod cloud;
pub(crate) mod environment;
pub mod files;
mod interface;
mod limits;
pub mod location;
mod moved;
pub mod objects;
mod paging;
mod parts;
mod proxy;
mod reading;
pub mod retried;
pub mod s3;
mod scattered;
pub mod whole_bucket;

pub use interface::{
    Entry, Hidden, PART, PARTS_IN_FLIGHT, Put, Span, Store, Timeouts, Unfinished, Upload, Uploaded,
};
pub(crate) use limits::retry;
pub use moved::Moved;
pub use parts::Parts;
pub use reading::Reading;
