//! The error for a sidecar or restore server that stands between a reader and the store.

use crate::error::{Error, READING_THROUGH};

/// The server at `url` does not answer, which says nothing about the store behind it.
pub fn server_unreachable(url: &str, why: &str) -> Error {
    Error::Unavailable(format!("{READING_THROUGH}{url}, which cannot be reached ({why})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_server_is_not_called_a_failing_store() {
        let error = server_unreachable("https://kv:19999", "refused");
        assert!(error.is_retryable() && !error.to_string().contains("store"), "{error}");
    }
}
