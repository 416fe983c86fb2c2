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
//!
//! # What the checks miss
//!
//! Without the operator, an emptied etcd can pass the earlier revision before a backup or the change log sees it. It is
//! then taken for the earlier etcd in these cases:
//!
//! - It has compacted the last backup's revision, and each of its keys either was created after that revision or
//!   matches that backup. Clients that deleted or overwrote the data would leave the same state.
//! - At least 12 of its oldest keys match the last backup, it has at least half as many keys, and those that differ are
//!   outside the fingerprints. That looks like ordinary churn, so the backup is not downloaded. At that size, values
//!   outside the fingerprints are not compared either if all names match.
//! - The last backup is needed, but cannot be read in time.
//! - The keys that differ are not sampled. Up to 2,048 keys are compared, including deleted ones. Names over 256 bytes
//!   and values over 16 KiB are left out.
//! - It has made all compared changes of the log at the same revisions, and the few keys that are looked up in the log
//!   match too. Of the changes that etcd has compacted, only the resulting keys are compared.
//! - It cannot resend the log's last changes, and those keys match. etcd cannot resend them if it has compacted beyond
//!   the log's end, or is about 10,000 revisions past it.
//! - It repeats the earlier etcd's first writes, and these are more than 1,000 revisions, or at least half of that
//!   etcd's last values. That looks like a reverted disk.
//!
//! Conversely, a disk that is reverted to one of the first 1,000 revisions looks like an etcd that was seeded again.
//! Both are reported if most values are lost.
//!
//! After the writer's clock went back, `latest` can miss the backups of an emptied etcd that has no change log and
//! another UID than the last backup. That takes a store whose own clock went back too, or a copy that was filled later.
//! It ends once the emptied etcd passes the highest revision of its UID.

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
