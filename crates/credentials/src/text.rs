//! Cleans text that editors, shells and Windows have saved.

use crate::error::Unusable;

/// The quotes that may surround a copied value, also those of word processors.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// Decodes a file in UTF-8, or in UTF-16 with a byte order mark. Every line ends with LF. Invalid bytes become U+FFFD:
/// [`line`] refuses that character in a value, and in a comment it does no harm.
pub fn decode(bytes: &[u8]) -> Result<String, Unusable> {
    // NUL is valid UTF-8, so the parser of the text would report a misleading cause.
    if bytes.iter().take(2).any(|byte| *byte == 0) {
        let problem = "it is binary, or UTF-16 without a byte order mark";
        return Err(Unusable(format!("{problem}; save it as UTF-8")));
    }
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);
    // Few parsers end a line at a lone CR, so a comment in the first line would hide the whole file.
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// A value of one line, without the line end, spaces and quotes around it. `name` is the variable, or the
/// place in a file.
pub fn line(name: &str, text: &str) -> Result<String, Unusable> {
    let value = bare(text);
    if value.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER) {
        let problem = "contains a line break or another unprintable character";
        return Err(Unusable(format!("{name} {problem}; put the value on one line of plain text")));
    }
    Ok(value.to_owned())
}

/// Like [`line`], for values in HTTP headers, such as key IDs, tokens and regions. Accepts only printable ASCII
/// characters without spaces.
pub fn word(name: &str, text: &str) -> Result<String, Unusable> {
    let value = line(name, text)?;
    if value.contains(|c: char| !c.is_ascii_graphic()) {
        let problem = "contains a space or a non-ASCII character";
        return Err(Unusable(format!("{name} {problem}; copy the value again")));
    }
    Ok(value)
}

/// Like [`line`], for a command-line argument. clap adds the argument's name to the error.
pub fn argument(text: &str) -> Result<String, Unusable> {
    line("it", text)
}

/// Removes spaces and quotes around a value.
fn bare(text: &str) -> &str {
    let is_blank = |c: char| c.is_whitespace() || matches!(c, '\0' | '\u{FEFF}' | '\u{200B}');
    let mut text = text.trim_matches(is_blank);
    while let Some(inner) = unquoted(text) {
        text = inner.trim_matches(is_blank);
    }
    text
}

fn unquoted(text: &str) -> Option<&str> {
    QUOTES.into_iter().find_map(|(open, close)| text.strip_prefix(open)?.strip_suffix(close))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_around_a_value_does_not_count() {
        for text in
            ["key", "key\n", "key\r\n", " key\t", "\"key\"\n", "'key'", "“key”", "\u{FEFF}key"]
        {
            assert_eq!(word("KEY", text).unwrap(), "key", "{text:?}");
        }
        assert_eq!(line("KEY", "a b=").unwrap(), "a b=");
        assert_eq!(word("KEY", "\n").unwrap(), "");
        assert_eq!(word("KEY", "\"").unwrap(), "\"", "one quote is around nothing");
    }

    #[test]
    fn what_is_inside_a_value_is_refused_by_name_and_not_shown() {
        for (text, hint) in [("plum\nquince", "one line"), ("plum\u{FFFD}", "plain text")] {
            let refused = line("AWS_SECRET_ACCESS_KEY", text).unwrap_err().to_string();
            assert!(
                refused.starts_with("AWS_SECRET_ACCESS_KEY ") && refused.contains(hint),
                "{refused}"
            );
            assert!(!refused.contains("plum"), "{refused}");
        }
        for text in ["plum quince", "plüm"] {
            let refused = word("AWS_REGION", text).unwrap_err().to_string();
            assert!(refused.starts_with("AWS_REGION ") && !refused.contains("pl"), "{refused}");
        }
    }

    #[test]
    fn a_file_is_read_in_every_form_in_which_windows_saves_it() {
        let text = "[default]\r\nü = 1";
        let wide = |mark: &[u8], unit: fn(u16) -> [u8; 2]| {
            mark.iter().copied().chain(text.encode_utf16().flat_map(unit)).collect::<Vec<_>>()
        };
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xEF\xBB\xBF", text.as_bytes()].concat(),
            wide(&[0xFF, 0xFE], u16::to_le_bytes),
            wide(&[0xFE, 0xFF], u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).unwrap(), "[default]\nü = 1");
        }
        for bytes in [wide(&[], u16::to_le_bytes), wide(&[], u16::to_be_bytes)] {
            let refused = decode(&bytes).unwrap_err().to_string();
            assert!(refused.contains("UTF-16 without a byte order mark"), "{refused}");
        }
        assert_eq!(decode(b"# \xFCber").unwrap(), "# \u{FFFD}ber");
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn a_carriage_return_alone_ends_a_line() {
        assert_eq!(decode(b"# a\rb\r\rc\r\nd\r").unwrap(), "# a\nb\n\nc\nd\n");
    }
}
