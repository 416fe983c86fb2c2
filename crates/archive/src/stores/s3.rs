//! A bucket of S3, or of a store with the same API.
//!
//! Small objects are uploaded by a single `PutObject`, larger ones as multipart uploads with parts of 5 or 8 MiB.
//! Each part has its SHA-256, which the store checks and which object lock requires, or its MD5 if the store supports
//! nothing else (`features.rs`).
//!
//! To write an object only if it is absent, the store is first asked whether it exists, and then gets the object
//! with `If-None-Match: *`. Some stores refuse this header and others ignore it; the first object is put twice to
//! find out. Without the header two writers can both succeed between the two calls, and the bytes of the later one
//! stay. So the object is read back after [`SETTLE_TIME`], and an [`Attempt`](crate::writing::attempt) checks before its
//! commit that the folder is still its own. Two writers whose calls take longer can still damage each other's
//! backups, but never one that was committed before. The change log does not wait, see
//! [`Store::put_idempotent`](super::Store::put_idempotent).
//!
//! Permissions: `s3:ListBucket` and `s3:ListBucketMultipartUploads` on the bucket; `s3:GetObject`, `s3:PutObject`,
//! `s3:DeleteObject`, `s3:AbortMultipartUpload` on the prefix; with versioning also `s3:DeleteObjectVersion` and
//! `s3:ListBucketVersions`; with object lock also `s3:PutObjectRetention`, `s3:GetObjectRetention` and
//! `s3:GetObjectVersion`. With `s3:GetBucketVersioning` on the bucket thousands of old backups are deleted faster. A
//! lifecycle rule `AbortIncompleteMultipartUpload` is useful too: incomplete uploads cost money until they are removed.

mod body;
mod bucket;
mod call;
mod client;
mod credentials_provider;
mod deletion;
mod endpoint;
mod error;
mod features;
mod lock;
mod markers;
mod operations;
mod part;
mod put;
mod response;
mod settings;
mod upload;

pub use bucket::S3;
pub(crate) use endpoint::check_url;
pub use settings::{Encryption, Lock, Settings};
