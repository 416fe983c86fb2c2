//! The errors that all layers share.

/// An error in the command line. The sentence says what to write instead.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Usage(pub String);

/// Why an attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BackupError {
    /// A fixed word for conditions and metrics.
    pub reason: &'static str,
    /// What failed and what to do, in one sentence.
    pub message: String,
    /// Whether a retry is useless, as when the order names a member that does not exist. The order fails at once then.
    pub is_final: bool,
}

impl BackupError {
    /// A problem that a retry may solve.
    #[allow(clippy::needless_pass_by_value, reason = "callers have a text or an error at hand")]
    pub fn new(reason: &'static str, message: impl ToString) -> Self {
        Self { reason, message: message.to_string(), is_final: false }
    }

    pub fn permanent(reason: &'static str, message: impl ToString) -> Self {
        Self { is_final: true, ..Self::new(reason, message) }
    }
}

impl From<archive::Error> for BackupError {
    fn from(error: archive::Error) -> Self {
        Self::new(error.reason(), error)
    }
}
