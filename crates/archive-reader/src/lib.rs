//! Answers every question about stored backups and change logs, from a store, a sidecar or a snapshot file.
//!
//! ```text
//! ArchiveSource ─> Reader ─> Catalog                          which backups exist
//!                     ├────> Inventory                        what must be kept, and what can be restored
//!                     ├────> RestorePlan ─> DatabaseFile      the data at a moment
//!                     │                        └─> Keyspace   its keys, and their KeySizes
//!                     ├────> Finding, LogFinding              whether all of it can be read
//!                     ├────> ranges, changes, history         what the change log holds
//!                     └────> Outline ─> Activity              how much changed when, and in which keys
//! ```
//!
//! The crate prints nothing and reads no flags. It writes nothing into a store but pins, which keep retention away
//! from a backup while it is read.

mod backup;
mod catalog;
mod check;
mod cluster_name;
mod compat;
mod database;
mod dates;
mod describe;
mod doubts;
mod error;
mod highest;
mod inexact;
pub mod input;
mod inventory;
mod jump;
mod key;
mod later;
mod log_listing;
mod namesakes;
mod newest;
mod order;
mod plan;
mod reader;
mod resolve;
mod sampling;
mod select;
mod settle;
mod skipped;
mod sort;
mod source;
mod succession;
mod time;
mod values;
mod verify;
mod verify_log;
mod views;
mod warning;

pub use backup::{Backup, State, object_url, reason_name};
pub use catalog::Catalog;
pub use database::{
    destination::{Destination, Leased},
    file::DatabaseFile,
    stall::StallTimeout,
    writer::allocate,
};
pub use describe::describe;
pub use error::{Error, Result, why_unwritten};
pub use inventory::{
    Decision, Inventory, LockRule, LogRule, Rules, Unsettled, divergence, last_taken,
};
pub use key::{KeyName, Selection, parse_key, printable, show_key};
pub use later::{Held, Later, LaterKind, later};
pub use log_listing::LogListing;
pub use order::newest_first;
pub use plan::{RestorePlan, Target};
pub use reader::Reader;
pub use sort::{Entries, Sorted, Sorter};
pub use source::file::{FileOptions, FileSource};
pub use source::sidecar::SidecarSource;
pub use source::store::{Scope, StoreSource};
pub use source::{ArchiveSource, Row};
pub use succession::{Sample, succession};
pub use values::{KeyValue, Values};
pub use verify::{Finding, hash};
pub use verify_log::LogFinding;
pub use views::activity::{Activity, Counted, Histogram};
pub use views::changes::{Around, Change, Kind};
pub use views::diff::{Difference, differences};
pub use views::gaps::{Gap, GapKind};
pub use views::history::Event;
pub use views::keyspace::{KeyRow, Keyspace, Rows};
pub use views::outline::{Outline, Point, Span};
pub use views::prefixes::{ChangedKeys, KeyGroup, Tally};
pub use views::ranges::Range;
pub use views::usage::groups::{ByName, ByPrefix, SizeGroup, SizeGroups};
pub use views::usage::sizes::Sizes;
pub use views::usage::{KeySizes, Totals};
pub use views::versions::{Version, Versions};
pub use warning::{Code, Warning};

/// Gets the number of bytes that have arrived, and the number of all.
pub type OnProgress<'a> = source::OnProgress<'a>;
