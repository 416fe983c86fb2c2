//! Traits that released types must keep, and that can no longer be derived. See docs/compatibility.md.

use crate::v1beta1::{BackupPolicy, BackupStatus};

// Both hold Kubernetes types that lack `Eq`. Those contain no floats, so equality is reflexive.
impl Eq for BackupPolicy {}
impl Eq for BackupStatus {}
