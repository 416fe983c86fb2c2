//! Relates this etcd to the earlier ones in a store: is it still the same, and has it changed?
//!
//! etcd's cluster ID cannot tell. It is a hash of the first members' URLs and token, so an etcd that was emptied or
//! restored may keep it. But within one etcd the revision and the Raft index only grow, and the past does not change.
//!
//! [`rules`] has the order of the checks and their meaning, without I/O. [`driver`] fetches what a rule asks for:
//!
//! | Question | Rule | Evidence |
//! |---|---|---|
//! | may a backup go into this archive? | [`rules::before_backup`] | [`history`] |
//! | has etcd changed since the newest backup? | [`rules::unchanged`] | [`unchanged`] |
//! | does a snapshot continue the previous backup? | [`rules::after_snapshot`] | [`continuity`] |
//! | may the change log continue? | [`rules::log_start`] | [`log_start`], and the log's watch |
//!
//! [`destination`] and [`archive_choice`] choose the archive, [`records`] writes the results into a manifest, and
//! [`succession`] later compares the data of two histories.

pub(crate) mod ancestry;
pub(crate) mod archive_choice;
pub(crate) mod compare;
pub(crate) mod continuity;
pub(crate) mod destination;
pub(crate) mod driver;
pub(crate) mod earlier;
pub(crate) mod earlier_database;
pub(crate) mod fingerprints;
pub(crate) mod history;
pub(crate) mod log_boundary;
pub(crate) mod log_end;
pub(crate) mod log_start;
mod logged_keys;
mod operator;
mod owner;
pub(crate) mod present;
mod records;
mod rollback;
pub(crate) mod rules;
mod search;
pub(crate) mod succession;
pub(crate) mod unchanged;

pub(crate) use operator::Operator;
pub(crate) use owner::Owner;
