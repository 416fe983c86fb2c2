//! Stored backups and change logs. This crate does not call etcd or Kubernetes, and gets the time as an argument.
//! `archive-reader` combines its parts to answer questions about an archive.
//!
//! # Layers
//!
//! Each folder is a layer, and imports only those below it in this table.
//!
//! | Layer | Job |
//! |---|---|
//! | `deleting` | decides which backups and changes expire, and deletes them |
//! | `writing` | uploads and commits a backup |
//! | `restoring` | downloads and checks a backup, and applies the change log to it |
//! | `choosing` | picks the backup and the changes that lead to a revision or a time |
//! | `listing` | finds out which backups and change logs a store holds |
//! | `formats` | names, encodes and signs each object: manifests, compressed data, pieces of the change log |
//! | `stores` | keeps bytes under keys in S3, a folder, Google Cloud Storage or Azure, and knows no format |
//! | `base`, `error.rs` | object keys, digests, retries and errors |
//!
//! The layers are private, so code can move between them without changing a public path. This file and `public.rs`
//! define those paths. For the same reason, each log event names its `target`, which users select with `--log`.
//! `compat` holds what only programs written for earlier releases need, and no layer imports it.
//!
//! # Where a change goes
//!
//! - **A kind of store** is a module in `stores/` that implements [`store::Store`]. `stores/location/` parses its URL
//!   and opens it, and `tests/conformance` checks it. No higher layer changes.
//! - **A field of the manifest** goes into `Extensions` in `formats/manifest/extensions.rs`, because the released
//!   [`manifest::Manifest`] cannot grow.
//! - **A retention rule** goes into `deleting/retention.rs` for backups, or `deleting/log/retention.rs` for the change
//!   log. Both only decide, and call no store.
//!
//! # The objects of a backup
//!
//! ```text
//! <prefix>/v1/<namespace>/<cluster>/<uid>/snapshots/<UTC start>/
//!     attempt.json              written first, only if absent: one writer for each folder
//!     data.db.gz                written once
//!     data.db.gz.age            in its place if the backup is encrypted
//!     key.age                   the key file of an encrypted backup, for the escrow recipients
//!     files.age                 small files that are attached to an encrypted backup
//!     manifest-<revision>.json  written last, only if absent: with it the backup is committed
//!     verified-<UTC>.json       the result of each verification is a new object;
//!     damaged-<UTC>.json        its name says whether the backup is good
//!     proven-<UTC>.json         the same for a restore drill;
//!     disproven-<UTC>.json      only a later drill lifts this mark
//!     wanted-<UTC>.json         a client has read the backup, for instance to restore it: retention keeps it
//!                               for a day, or for good if that time is in the year 9999
//! ```

mod base;
mod choosing;
mod compat;
mod deleting;
pub mod error;
mod formats;
#[doc(hidden)]
pub mod internal;
mod listing;
mod public;
mod restoring;
mod stores;
mod writing;

pub use base::{digest, key};
pub use choosing::compatibility;
pub use deleting::{abandoned, hidden, keep};
pub use error::{Error, Result};
pub use formats::{authenticity, encoding, gzip, layout, lineage, manifest, verification};
pub use listing::inventory;
pub use public::{attachments, catalogue, download, log, prune, retention, store, timeline};
pub use stores::location;
pub use writing::attempt;

// The tests of other crates include `hooked` too, so it names this crate as they do.
#[cfg(test)]
extern crate self as archive;
#[cfg(test)]
mod fixture;
#[cfg(test)]
#[path = "../tests/support/hooked.rs"]
mod hooked;
#[cfg(test)]
mod tests;
