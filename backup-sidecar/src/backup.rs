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

pub(crate) mod attachments;
mod folder;
pub(crate) mod handling;
mod history;
pub(crate) mod import;
pub(crate) mod job;
mod manifest;
mod member;
pub(crate) mod pipeline;
mod read_back;
mod runner;
pub(crate) mod saved_spec;
mod secrets;
mod upload;
pub(crate) mod verification;

pub(crate) use runner::EtcdBackup;
