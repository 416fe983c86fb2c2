//! Builds commands that users can paste.

/// One word for a POSIX shell. Only a NUL cannot be quoted, and no argument, path or escaped key has one.
pub(crate) fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}
