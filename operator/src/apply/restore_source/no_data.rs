//! The two ways in which a restore waits for its data.

/// Why there is nothing to restore.
pub(super) enum NoData {
    /// The restore waits for this.
    Yet(String),
    /// The user must act.
    Missing(String),
}
