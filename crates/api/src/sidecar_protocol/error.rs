//! How the sidecar describes a problem.

use serde::{Deserialize, Serialize};

/// Body of every answer that is not 2xx: one sentence that says what to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiError {
    /// A fixed word.
    pub reason: String,
    /// The sentence.
    pub message: String,
}
