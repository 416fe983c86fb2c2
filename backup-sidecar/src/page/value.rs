//! A value as the page shows it.

use archive::base::digest::Digest;
use encryption::AtRest;
use serde::Serialize;

use crate::reading::plain;

/// The bytes of text that are sent. A binary value grows fourfold by its escapes.
const LONGEST: usize = 1 << 20;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Shown {
    text: String,
    is_cut: bool,
    size: usize,
    /// Two values with the same text may still differ.
    sha256: String,
}

/// The page compares two such texts line by line.
pub(super) fn shown(at_rest: &AtRest, key: &[u8], value: &[u8]) -> Shown {
    let mut text = plain::text(at_rest, key, value);
    let is_cut = text.len() > LONGEST;
    text.truncate(text.floor_char_boundary(LONGEST));
    Shown { text, is_cut, size: value.len(), sha256: Digest::of(value).to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(value: &[u8]) -> Shown {
        super::shown(&AtRest::default(), b"/key", value)
    }

    #[test]
    fn a_long_value_is_cut_between_characters_and_says_so() {
        let long = shown("€".repeat(LONGEST).as_bytes());
        assert_eq!((long.is_cut, long.text.len(), long.size), (true, LONGEST - 1, 3 * LONGEST));
        assert!(!shown(b"short").is_cut);
    }

    #[test]
    fn a_kubernetes_object_is_shown_as_yaml() {
        let object =
            br#"{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"red"}}"#;
        assert!(shown(object).text.contains("\nkind: Widget\n"));
    }
}
