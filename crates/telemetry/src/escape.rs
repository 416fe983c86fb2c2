//! Keeps text from etcd or a store from controlling a terminal. Output is escaped in a pipe too, because `tail` or
//! `kubectl logs` passes it on to one.

use std::io::{self, Write};

/// Whether a terminal shows the character as itself. The others move the cursor or reorder the line.
pub fn is_printable(letter: char) -> bool {
    !letter.is_control()
        && !matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Bytes as text that is safe on a terminal. Line breaks and tabs stay.
pub fn printable(value: &[u8]) -> String {
    let mut text = String::with_capacity(value.len());
    for chunk in value.utf8_chunks() {
        for letter in chunk.valid().chars() {
            if is_printable(letter) || matches!(letter, '\n' | '\t') {
                text.push(letter);
            } else {
                text.extend(letter.to_string().as_bytes().escape_ascii().map(char::from));
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// Writes JSON that is safe on a terminal and decodes to the same text. JSON itself escapes only the characters below
/// U+0020. Each write must consist of whole characters, as those of `serde_json` do.
pub struct PrintableJson<W>(pub W);

impl<W: Write> Write for PrintableJson<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut rest = str::from_utf8(bytes).map_err(io::Error::other)?;
        while let Some((at, letter)) =
            rest.char_indices().find(|(_, it)| *it > '~' && !is_printable(*it))
        {
            let (before, after) = rest.split_at(at);
            write!(self.0, "{before}\\u{:04x}", u32::from(letter))?;
            rest = after.strip_prefix(letter).unwrap_or_default();
        }
        self.0.write_all(rest.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
