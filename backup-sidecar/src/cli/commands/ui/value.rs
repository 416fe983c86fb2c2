//! A value as the page shows it.

use archive::digest::Digest;
use archive_reader::printable;
use serde::Serialize;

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

pub(super) fn shown(key: &[u8], value: &[u8]) -> Shown {
    let mut text = display_text(key, value);
    let is_cut = text.len() > LONGEST;
    text.truncate(text.floor_char_boundary(LONGEST));
    Shown { text, is_cut, size: value.len(), sha256: Digest::of(value).to_string() }
}

/// The page compares two such texts line by line.
fn display_text(_key: &[u8], value: &[u8]) -> String {
    printable(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_cut_between_characters_and_says_so() {
        let long = shown(b"k", "€".repeat(LONGEST).as_bytes());
        assert_eq!((long.is_cut, long.text.len(), long.size), (true, LONGEST - 1, 3 * LONGEST));
        assert!(!shown(b"k", b"short").is_cut);
    }
}
