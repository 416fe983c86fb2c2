//! Reads etcd's snapshot file, also a damaged one.
//!
//! A snapshot is the file of a bbolt database, followed by the SHA-256 of all its bytes:
//!
//! ```text
//! page 0, 1   meta: page size, number of pages, root page, transaction
//! page 2 …    branches and leaves of B+ trees, and free pages with old contents
//! 32 bytes    SHA-256
//!
//! root ──▶ alarm, auth, authRoles, authUsers, cluster, lease, members, members_removed, meta
//!      └─▶ key: every revision of every key that no compaction has removed
//! ```
//!
//! The root's entries are buckets. A bucket is a tree of its own. A small bucket is inline instead: a single leaf
//! within the root's leaf. An entry of the bucket `key` is one change of one key, and is called a record or a row.
//! [`Checker`] needs the bytes once and in order, [`Database`] reads by random access. Neither panics, whatever the
//! bytes, and neither uses the network or a clock. Errors never contain a key, value or password of users.
//!
//! Sources: bbolt's `internal/common`, `tx.go` and `tx_check.go`; etcd's `server/storage/schema` and
//! `server/storage/mvcc`; `etcdutl/snapshot/v3_snapshot.go` for the meaning of the status.

mod alarm;
pub mod build;
mod checker;
mod contents;
mod database;
mod deltas;
mod error;
mod facts;
mod file;
mod hasher;
mod key_sample;
mod layout;
mod meta;
mod revision;
mod source;
mod varint;
mod wal;

pub use alarm::{Alarm, AlarmKind};
pub use checker::structure::{DIGEST, Structure};
pub use checker::{Checked, Checker};
pub use checker::{sampling_checker, take_key_sample};
pub use contents::{Contents, Details, Member};
pub use database::Database;
pub use database::accounts::{Accounts, Grant};
pub use database::alarms::Patch;
pub use database::members::members;
pub use database::space::{Packing, RecordSize, Space};
pub use database::status::Status;
pub use deltas::Deltas;
pub use error::{Error, Flaw, MetaFlaw, Result};
pub use file::{CheckedFile, FileReader, HEAD_SIZE, Transaction, is_database};
pub use hasher::Hasher;
pub use key_sample::{KeySample, rank};
pub use revision::Record;
pub use source::ReadAt;
pub use wal::Wal;
