//! A stored value as text for people, decrypted if the API server has encrypted it at rest.

use std::borrow::Cow;

use archive_reader::printable;
use encryption::{AtRest, DecryptError};
use kube_objects::Error;

/// Like [`AtRest::decrypt`], but without a configuration the stored bytes are returned, which decoding then names as
/// encrypted.
pub(crate) fn bytes<'a>(
    at_rest: &AtRest,
    key: &[u8],
    value: &'a [u8],
) -> Result<Cow<'a, [u8]>, DecryptError> {
    if at_rest.is_empty() { Ok(value.into()) } else { at_rest.decrypt(key, value) }
}

/// Safe on a terminal. A Kubernetes object is YAML, or a comment that says why it cannot be shown.
pub(crate) fn text(at_rest: &AtRest, key: &[u8], value: &[u8]) -> String {
    with_end(at_rest, key, value, "")
}

/// Like [`text`], but a value that is not an object gets a line break at its end, which YAML has already.
pub(crate) fn lines(at_rest: &AtRest, key: &[u8], value: &[u8]) -> String {
    with_end(at_rest, key, value, "\n")
}

fn with_end(at_rest: &AtRest, key: &[u8], value: &[u8], end: &str) -> String {
    match bytes(at_rest, key, value) {
        Ok(plain) if kube_objects::decode(&plain) == Err(Error::NotAnObject) => {
            printable(&plain) + end
        }
        Ok(plain) => printable(kube_objects::display(&plain).as_bytes()),
        Err(error) => format!("# {error}\n"),
    }
}
