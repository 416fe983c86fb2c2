//! Answers every question about stored backups and change logs, from a store, a sidecar or a snapshot file.
//!
//! ```text
//! ArchiveSource ─> Reader ─> Catalog                          which backups exist
//!                     ├────> Inventory                        what must be kept, and what can be restored
//!                     ├────> RestorePlan ─> DatabaseFile      the data at a moment
//!                     │                        └─> Keyspace   its keys, and their KeySizes
//!                     ├────> Finding, LogFinding              whether all of it can be read
//!                     ├────> changes, history                 what the change log holds
//!                     └────> Outline ─> Activity              how much changed when, and in which keys
//! ```
//!
//! The crate prints nothing and reads no flags. It writes nothing into a store but pins, which keep retention away
//! from a backup while it is read, and the revision at which a restore continues.
//!
//! # Terms
//!
//! The stored things, such as archives, runs, pieces and marks, are defined in [`archive`](archive#terms). This crate
//! adds:
//!
//! - Data is *trusted* unless it is unsigned. It is *usable* (`is_good`) if it is also readable and not known to be
//!   damaged. Only a usable backup is a sound base.
//! - A *base* is a backup from which the change log is replayed.
//! - A writer has *seen* as much of each archive as was stored when its backup began. The manifest records that, except
//!   in earlier releases.
//! - A cluster *inherits* the writes that it was restored with. The user *gives up* writes by declining them, as with
//!   the annotations `decline-data` and `ignore-later-data`.
//! - Clusters of one name are *concurrent* if they run at the same time.
//! - An earlier history is *settled* if it was empty, if a restore has replaced it, or if the user has accepted its
//!   loss. Until then users are warned, and it stays restorable.
//!
//! Other terms are defined by their types: the *held* data by [`Held`], *inexact* by [`RestorePlan::inexact`], and
//! *newest* across archives by [`Catalog`].
//!
//! # Layers
//!
//! Each folder is a layer, and uses only those below it in this table. From `listing` upwards, each folder adds its
//! methods to [`Reader`].
//!
//! | Layer | Job |
//! |---|---|
//! | `input.rs` | parses the moments, durations and stores that users type |
//! | `queries` | answers questions about keys: their values, sizes, differences and history |
//! | `restoring` | reads the data: writes the database of a plan, and verifies backups and change logs |
//! | `planning` | picks the backup and the changes for a [`Target`], and warns if they may not be what the user means |
//! | `listing` | fills a [`Catalog`] or an [`Inventory`] from a source, and finds the newest backup |
//! | `sources` | fetches lists and bytes from a store, a sidecar or a snapshot file |
//! | `inventory` | describes what is stored, and decides without I/O what is later, can be restored or must be kept |
//! | `base` | errors, keys, cluster names, times and sorting |
//!
//! The folders are private, so code can move between them without changing a public path. This file defines those paths.
//!
//! # Where a change goes
//!
//! - **A warning** about the selected data gets a [`Code`] in `planning/warning.rs`, and a function in
//!   `planning/caveats/` that `planning/target_to_plan.rs` calls. [`Warning::is_doubt`] decides whether commands
//!   refuse it. The sidecar's `help.txt` lists the codes.
//! - **A kind of snapshot file**, such as another compression, goes into `sources/file/`: `format.rs` recognizes it,
//!   and `packaging.rs` unpacks it. No higher layer changes, but the sidecar's help and the manual list the formats.
//! - **A query** is a module in `queries/`, whose result this file exports. It reads the keys of one moment with
//!   `queries/keyspace.rs`, or the change log with `queries/scan.rs`.

mod base;
pub mod input;
mod inventory;
mod listing;
mod planning;
mod queries;
mod restoring;
mod sources;

pub use base::error::{Error, Result, why_unwritten};
pub use base::external_sort::{Entries, Sorted, Sorter};
pub use base::key::{KeyName, Selection, parse_key, printable, show_key};
pub use base::revision_jump::{may_have_jumped, shares_restore};
pub use base::scratch_folder::ScratchFolder;
pub use inventory::ancestry::branch::Branch;
pub use inventory::ancestry::judge::Judge;
pub use inventory::ancestry::record::{AncestryWriter, is_recorded};
pub use inventory::backup::{Backup, State, object_url, reason_name};
pub use inventory::backup_order::newest_first;
pub use inventory::catalog::Catalog;
pub use inventory::key_drops::{KeyCount, KeyDrop, key_drops};
pub use inventory::later_data::{Held, Later, LaterKind, later};
pub use inventory::origin::verdict_by_origin;
pub use inventory::other_data::rivals;
pub use inventory::range::Range;
pub use inventory::succession::{Likeness, Thresholds};
pub use inventory::succession::{Sample, succession};
pub use inventory::unsettled::{awaits_choice, diverged_backups};
pub use inventory::{
    Decision, Hold, Inventory, LockRule, LogRule, Rules, Unsettled, divergence, last_taken,
};
pub use listing::reader::Reader;
pub use planning::operator_selection::Winner;
pub use planning::restore_plan::{RestorePlan, Target};
pub use planning::unlogged::{UnloggedPeriod, unlogged_periods};
pub use planning::warning::{Code, Warning};
pub use queries::activity::Activity;
pub use queries::activity::counted::Counted;
pub use queries::activity::histogram::Histogram;
pub use queries::bursts::{Bursts, burst::Burst, by_folder::ByFolder};
pub use queries::changes::{Around, Change, Kind};
pub use queries::diff::{Difference, differences};
pub use queries::gaps::{Gap, GapKind};
pub use queries::history::Event;
pub use queries::keyspace::{KeyRow, Keyspace, Rows};
pub use queries::outline::{Outline, Point, Span};
pub use queries::prefixes::{ChangedKeys, KeyGroup, KeyQuestion, Tally};
pub use queries::scratch::Scratch;
pub use queries::usage::groups::{ByName, ByPrefix, SizeGroup, SizeGroups};
pub use queries::usage::sizes::Sizes;
pub use queries::usage::{KeySizes, Totals};
pub use queries::value_hasher::ValueHasher;
pub use queries::values::{KeyValue, Values};
pub use queries::versions::{Version, Versions};
pub use restoring::database::{
    destination::{Destination, Leased},
    file::{DatabaseFile, MovedLocks},
    stall::StallTimeout,
    writer::allocate,
};
pub use restoring::revision_to_exceed::{EarlierRestores, Jump};
pub use restoring::verify_backup::{Finding, hash};
pub use restoring::verify_log::LogFinding;
pub use sources::file::{FileOptions, FileSource};
pub use sources::log_listing::LogListing;
pub use sources::sidecar::SidecarSource;
pub use sources::snapshot_manifest::describe;
pub use sources::store::{Scope, StoreSource};
pub use sources::store::{directions, with_directions};
pub use sources::{ArchiveSource, Row};

/// Gets the number of bytes that have arrived, and the number of all.
pub type OnProgress<'a> = sources::OnProgress<'a>;
