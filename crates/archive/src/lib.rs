//! Stored backups and change logs. This crate does not call etcd or Kubernetes, and gets the time as an argument.
//! `archive-reader` combines its parts to answer questions about an archive.
//!
//! # Terms
//!
//! The other crates use these terms too.
//!
//! - A *store* keeps objects under keys, in a bucket or a folder. Backups are written to the *first store*, and may be
//!   mirrored to a second one, the *copy*.
//! - An *archive* holds the backups and the change log of one cluster UID.
//! - A *history* is one etcd for as long as its revisions simply continue. A restore starts another history, so
//!   revisions are comparable only within one.
//!
//! ## Backups
//!
//! - A *backup* is a snapshot of etcd in a store. Its *manifest* is the JSON object that describes it. The manifest is
//!   written last, and the backup is then *committed*.
//! - Backup IDs sort by revision, then by start time. Within an archive, *newest* and *older* refer to that order.
//! - A *verification* reads a backup back, and a *drill* tries to restore it. A backup is *sound* if no damage is known.
//! - A *pin* protects a backup from retention: for a day after a client has begun to read it, or for good.
//! - *Attachments* are small files that are stored with an encrypted backup, such as the spec and Secrets.
//! - *Fingerprints* are hashes of a sample of a backup's keys. They can show that an etcd has another history.
//! - The encryption keys also sign what is stored. If a store is opened with keys, an object that is not encrypted is
//!   *unsigned*: anybody could have written it, so restores ignore it.
//! - A backup may carry its key file, encrypted for an *escrow key* that the user keeps elsewhere.
//!
//! ## The change log
//!
//! - The *change log* holds every change of an etcd cluster, in the order in which etcd made them.
//! - A *run* is the part of the log that one writer stores from its start to its end. It may *continue* an earlier run
//!   without a gap. The first run of such a sequence is the *origin* of them all.
//! - A *piece* is one stored object of a run. Its name has its first and last revision, and the second of its last mark.
//!   An *empty* piece has no changes, and only shows that etcd was still at the same revision.
//! - A *mark* is an entry of the log that records etcd's revision at a time. It comes from a linearizable read, which
//!   was `asked` at one time and `answered` at another.
//! - A *position* is a revision and the running hash of all changes up to it. A *joint* is the position in a backup's
//!   manifest, by which a restore checks that the pieces continue that backup.
//! - A *hole* is a range of revisions that cannot be restored.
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
//! Each log event names its `target`, so that the names for `--log` stay when code moves.
//!
//! # Where a change goes
//!
//! - **A kind of store** is a module in `stores/` that implements [`stores::Store`]. `stores/location/` parses its URL
//!   and opens it, and `tests/conformance` checks it. No higher layer changes.
//! - **A field of the manifest** is a [`Field`](formats::manifest::Field) of the manifest, so that an invalid value
//!   does not make the backup unreadable.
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
//!     raised-<revision>-<n>.json  restore n of the backup continues at this revision
//! ```

pub mod base;
pub mod choosing;
pub mod deleting;
pub mod error;
pub mod formats;
pub mod listing;
pub mod restoring;
pub mod stores;
pub mod writing;

pub use error::{Error, Result};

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
