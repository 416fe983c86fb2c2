//! Keys are bytes. This is how they are typed, selected and shown.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::Serialize;
use telemetry::is_printable;
pub use telemetry::printable;

/// A key as one line that is safe on a terminal. [`parse_key`] turns it back into the same bytes.
pub fn show_key(key: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(key) {
        Ok(text) if text.chars().all(is_printable) => {
            if text.contains('\\') && parse_key(key) != key {
                text.replace('\\', r"\\").into()
            } else {
                text.into()
            }
        }
        _ => key.escape_ascii().to_string().into(),
    }
}

/// Replaces the escapes `\xNN`, `\n`, `\r`, `\t`, `\\`, `\'` and `\"`. Any other backslash stands for itself.
pub fn parse_key(mut text: &[u8]) -> Vec<u8> {
    let digit = |digit: u8| u8::try_from(char::from(digit).to_digit(16)?).ok();
    let mut key = Vec::with_capacity(text.len());
    loop {
        let (byte, rest) = match text {
            [] => return key,
            [b'\\', b'n', rest @ ..] => (b'\n', rest),
            [b'\\', b'r', rest @ ..] => (b'\r', rest),
            [b'\\', b't', rest @ ..] => (b'\t', rest),
            [b'\\', same @ (b'\\' | b'\'' | b'"'), rest @ ..] => (*same, rest),
            [b'\\', b'x', high, low, rest @ ..]
                if let Some((high, low)) = digit(*high).zip(digit(*low)) =>
            {
                (high << 4 | low, rest)
            }
            [byte, rest @ ..] => (*byte, rest),
        };
        key.push(byte);
        text = rest;
    }
}

/// A key in JSON: `key` as [`show_key`] gives it, and `keyBase64` if that text is not the key itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyName {
    /// For people.
    pub key: String,
    /// The exact bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
}

impl From<&[u8]> for KeyName {
    fn from(bytes: &[u8]) -> Self {
        let key = show_key(bytes).into_owned();
        Self { key_base64: (key.as_bytes() != bytes).then(|| STANDARD.encode(bytes)), key }
    }
}

/// Single keys and prefixes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Sorted and without overlap. The flag is set for a prefix.
    parts: Vec<(Vec<u8>, bool)>,
    filter: Option<Filter>,
}

type Predicate = dyn Fn(&[u8]) -> bool + Send + Sync;

/// Printed and compared by its description.
#[derive(Clone)]
struct Filter {
    description: String,
    keeps: Arc<Predicate>,
}

impl fmt::Debug for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}

impl PartialEq for Filter {
    fn eq(&self, other: &Self) -> bool {
        self.description == other.description
    }
}

impl Eq for Filter {}

impl Selection {
    /// An empty prefix selects all keys.
    pub fn new(keys: Vec<Vec<u8>>, prefixes: Vec<Vec<u8>>) -> Self {
        let keys = keys.into_iter().map(|key| (key, false));
        let mut parts: Vec<_> = prefixes.into_iter().map(|it| (it, true)).chain(keys).collect();
        parts.sort_by(|one, other| one.0.cmp(&other.0).then(other.1.cmp(&one.1)));
        parts.dedup_by(|(later, _), part| covers(part, later));
        Self { parts, filter: None }
    }

    /// Of the keys in [`Self::parts`], selects only those that `keeps` accepts. Different filters need different
    /// descriptions.
    #[must_use]
    pub fn filtered(
        self,
        description: String,
        keeps: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { filter: Some(Filter { description, keeps: Arc::new(keeps) }), ..self }
    }

    /// Whether the key is selected. The empty key never is: a restore that raises revisions leaves such a row.
    pub fn contains(&self, key: &[u8]) -> bool {
        let before = self.parts.partition_point(|(start, _)| start.as_slice() <= key);
        let part = before.checked_sub(1).and_then(|last| self.parts.get(last));
        !key.is_empty()
            && part.is_some_and(|part| covers(part, key))
            && self.filter.as_ref().is_none_or(|filter| (filter.keeps)(key))
    }

    /// Each key or prefix in the order of the keys, and whether it is a prefix. No key is in two parts.
    /// With a filter, a part also has keys that are not selected.
    pub fn parts(&self) -> impl Iterator<Item = (&[u8], bool)> {
        self.parts.iter().map(|(start, is_prefix)| (start.as_slice(), *is_prefix))
    }
}

fn covers((start, is_prefix): &(Vec<u8>, bool), key: &[u8]) -> bool {
    if *is_prefix { key.starts_with(start) } else { key == start }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::*;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        vec(select(&b"\\\\nx4f\n\xc3\xa4\xff'\x1b"[..]), 0..7)
    }

    proptest! {
        #[test]
        fn a_shown_key_is_safe_and_can_be_typed_again(key in key()) {
            let shown = show_key(&key);
            prop_assert!(shown.chars().all(is_printable));
            prop_assert_eq!(parse_key(shown.as_bytes()), key.clone());
        }

        #[test]
        fn a_selection_has_its_keys_and_prefixes_once(
            keys in vec(vec(0..2_u8, 0..4), 0..4),
            prefixes in vec(vec(0..2_u8, 0..4), 0..4),
            key in vec(0..2_u8, 1..5),
        ) {
            let is_in = keys.contains(&key) || prefixes.iter().any(|it| key.starts_with(it));
            let selection = Selection::new(keys, prefixes);
            prop_assert_eq!(selection.contains(&key), is_in);
            let parts = selection.parts.iter().filter(|part| covers(part, &key));
            prop_assert_eq!(parts.count(), usize::from(is_in));
        }
    }

    #[test]
    fn only_what_is_unsafe_or_ambiguous_is_escaped() {
        for (key, shown) in [
            ("/größe/it's".as_bytes(), "/größe/it's"),
            (br"C:\dir", r"C:\dir"),
            (br"a\nb", r"a\\nb"),
            (b"a\nb", r"a\nb"),
            (b"/odd/\xff\xfe", r"/odd/\xff\xfe"),
        ] {
            assert_eq!(show_key(key), shown);
        }
        assert_eq!(printable(b"a\n\x1b[2J\xff\xe2\x80\xae"), "a\n\\x1b[2J\\xff\\xe2\\x80\\xae");
    }
}
