//! Why a call fails.

use std::time::Duration;

use reqwest::StatusCode;

/// Errors of calls to the backup sidecar.
#[derive(Debug, thiserror::Error)]
pub enum SidecarError {
    /// The client certificate cannot be used.
    #[error("the client certificate cannot be used ({0}); delete its Secret to have it recreated")]
    Certificate(String),
    /// The client cannot connect.
    #[error("it cannot be reached ({0})")]
    Unreachable(String),
    /// The sidecar does not answer in time.
    #[error("it did not respond within {0:?}")]
    Timeout(Duration),
    /// The sidecar refuses the request.
    #[error("{message}")]
    Refused {
        /// HTTP status.
        status: StatusCode,
        /// The reason in its answer.
        reason: String,
        /// The message in its answer.
        message: String,
    },
    /// The client does not understand the answer.
    #[error(
        "its response cannot be read ({0}); are the operator and the sidecar from the same release?"
    )]
    Unreadable(String),
}

impl SidecarError {
    /// The reason in metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Certificate(_) => "CertificateFailed",
            Self::Unreachable(_) => "SidecarUnreachable",
            Self::Timeout(_) => "SidecarTimeout",
            Self::Refused { .. } => "SidecarRefused",
            Self::Unreadable(_) => "SidecarUnreadable",
        }
    }

    /// Names the innermost cause, since the errors around it only say that a request has failed.
    pub(crate) fn unreachable(error: &dyn std::error::Error) -> Self {
        let mut cause = error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        Self::Unreachable(cause.to_string())
    }
}
