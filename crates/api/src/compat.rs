//! What only programs written against earlier releases need. See docs/compatibility.md.

pub(crate) mod backup_age;
#[cfg(feature = "crd")]
pub(crate) mod cluster;
pub(crate) mod proof;

use crate::v1beta1::{BackupPolicy, BackupStatus};

// Both hold Kubernetes types that lack `Eq`. Those contain no floats, so equality is reflexive.
impl Eq for BackupPolicy {}
impl Eq for BackupStatus {}
