//! Takes one backup.
//!
//! ```text
//! find members ─> choose one ─> anything new? ─> reserve a folder ─> stream ─> commit
//!                                                        (for some reasons) read back <┘
//! ```
//!
//! One call is one attempt. It ends with every byte stored and the manifest committed, or with a backup that no list
//! shows. What a crash leaves in the store is removed after a day.
//!
//! [`runner`] has the steps. The modules use these terms:
//!
//! - An *archive* is the folder in a store with the backups of one UID. A cluster's name can have several archives.
//! - The *first store* gets the backups, and the *copy* is an optional second store that mirrors them.
//! - The *change log* stores etcd's writes between backups. A *run* is an uninterrupted part of that log.
//! - A *history* is one etcd for as long as its revisions continue. A restore or a loss of data begins a new history.

pub(crate) mod ancestry;
pub(crate) mod attachments;
pub(crate) mod compare;
pub(crate) mod continuity;
mod earlier;
mod earlier_database;
pub(crate) mod fingerprints;
mod folder;
pub(crate) mod handling;
mod history;
pub(crate) mod import;
pub(crate) mod job;
mod lineage;
mod log_boundary;
pub(crate) mod log_end;
pub(crate) mod logged_keys;
mod manifest;
mod member;
mod owner;
pub(crate) mod pipeline;
mod read_back;
mod records;
mod runner;
pub(crate) mod saved_spec;
mod secrets;
pub(crate) mod succession;
mod upload;
pub(crate) mod verification;

pub(crate) use owner::Owner;
pub(crate) use runner::EtcdBackup;
