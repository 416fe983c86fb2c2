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
//! [`runner`] has the steps. [`crate::lineage`] relates the backup to earlier ones, and explains the terms.

pub(crate) mod attachments;
mod folder;
pub(crate) mod handling;
pub(crate) mod import;
pub(crate) mod job;
mod manifest;
mod member;
pub(crate) mod pipeline;
mod read_back;
mod runner;
pub(crate) mod saved_spec;
mod secrets;
mod stored_objects;
mod upload;
pub(crate) mod verification;

pub(crate) use runner::EtcdBackup;
