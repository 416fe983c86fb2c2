//! The two ways in which a restore waits for its data.

/// Why no backup was selected. Each variant has the message for the Cluster's status.
pub(super) enum NoData {
    /// The cause may pass without the user, such as a store that does not answer.
    Waiting(String),
    /// The user must act, for example because the requested backup does not exist.
    NeedsUser(String),
}
