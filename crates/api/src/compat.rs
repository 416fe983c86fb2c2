//! What has been superseded, and stays for programs written against earlier releases. See docs/compatibility.md.

#![allow(clippy::doc_markdown, reason = "kubectl explain prints the documentation as it is")]

pub(crate) mod backup_age;
#[cfg(feature = "crd")]
pub(crate) mod cluster;
pub(crate) mod proof;
#[cfg(feature = "crd")]
mod rules;
mod saved_secret;
pub(crate) mod spec;
pub(crate) mod status;
pub(crate) mod tls;

use crate::resources::backup::BackupStatus;
use crate::resources::spec::backup::BackupPolicy;

// Both hold Kubernetes types that lack `Eq`. Those contain no floats, so equality is reflexive.
impl Eq for BackupPolicy {}
impl Eq for BackupStatus {}
