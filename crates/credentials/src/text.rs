//! Cleans text that editors, shells and Windows have saved.

use crate::error::Unusable;

/// The quotes that may surround a copied value, also those of word processors.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// Decodes a file in UTF-8 or UTF-16, with or without a byte-order mark. Invalid bytes become U+FFFD: [`line`]
/// refuses that character in a value, and in a comment it does no harm. A CR that ends a line by itself becomes LF.
pub fn decode(bytes: &[u8]) -> String {
    let text = characters(bytes);
    let with_line_feeds = |line: &str| {
        let content = line.strip_suffix('\n').map_or(line, |it| it.trim_end_matches('\r'));
        line.replacen('\r', "\n", content.matches('\r').count())
    };
    text.split_inclusive('\n').map(with_line_feeds).collect()
}

fn characters(bytes: &[u8]) -> String {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let pairs = bytes.chunks(2).map(|pair| match *pair {
            [first, second] => unit([first, second]),
            _ => u16::from(b'?'),
        });
        char::decode_utf16(pairs).map(|one| one.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
    };
    match bytes {
        [0xFF, 0xFE, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => wide(rest, u16::from_be_bytes),
        [first, 0, ..] if *first != 0 => wide(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => wide(bytes, u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).trim_start_matches('\u{FEFF}').to_owned(),
    }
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
            wide(&[], u16::to_le_bytes),
            wide(&[], u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes), text);
        }
        assert_eq!(decode(b"# \xFCber"), "# \u{FFFD}ber");
        assert_eq!(decode(b""), "");
    }

    #[test]
    fn a_carriage_return_alone_ends_a_line() {
        assert_eq!(decode(b"# a\rb\r\rc\r\nd\r\r\ne\r"), "# a\nb\n\nc\r\nd\r\r\ne\n");
    }
}
