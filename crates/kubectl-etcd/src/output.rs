//! Results go to standard output, and everything else to standard error. Colors appear only on a terminal.

use std::io::{self, IsTerminal, Write};

use anyhow::{Result, bail};
use console::style;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use crate::args::Format;

#[expect(clippy::disallowed_methods, reason = "the plugin reads the clock only here")]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}

/// Whether the character can move the cursor or reorder the line.
fn is_unsafe(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Text from a status or a key must not control the terminal.
pub(crate) fn plain(text: &str) -> String {
    let escaped =
        |it: char| if is_unsafe(it) { it.escape_default().collect() } else { it.to_string() };
    text.chars().map(escaped).collect()
}

pub(crate) fn line(text: &str) -> Result<()> {
    Ok(writeln!(io::stdout(), "{text}")?)
}

pub(crate) fn object(format: Format, object: &impl Serialize) -> Result<()> {
    let text = match format {
        Format::Json => serde_json::to_string_pretty(object)?,
        Format::Yaml => serde_saphyr::to_string(object)?,
    };
    // JSON decodes the escapes to the same text. YAML does so only in double quotes.
    let escapes = matches!(format, Format::Json) || io::stdout().is_terminal();
    line(&if escapes { with_json_escapes(text.trim_end()) } else { text.trim_end().to_owned() })
}

fn with_json_escapes(text: &str) -> String {
    let escaped = |it: char| {
        if is_unsafe(it) && it != '\n' {
            format!("\\u{:04x}", u32::from(it))
        } else {
            it.to_string()
        }
    };
    text.chars().map(escaped).collect()
}

pub(crate) fn note(text: &str) {
    drop(writeln!(io::stderr(), "{}", plain(text)));
}

pub(crate) fn warn(text: &str) {
    drop(writeln!(io::stderr(), "{} {}", style("warning:").for_stderr().yellow(), plain(text)));
}

pub(crate) fn error(text: &str) {
    drop(writeln!(io::stderr(), "{} {}", style("error:").for_stderr().red(), plain(text)));
}

/// Fails unless the user answers yes on a terminal.
pub(crate) fn confirm(question: &str) -> Result<()> {
    if !io::stdin().is_terminal() {
        bail!(
            "nothing was changed, because there is no terminal to ask on; pass --yes to go ahead"
        );
    }
    write!(io::stderr(), "{} [y/N] ", plain(question))?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        bail!("cancelled; the cluster was not changed");
    }
    Ok(())
}

/// A span in its two largest units, as kubectl prints ages.
pub(crate) fn span(span: SignedDuration) -> String {
    let seconds = span.as_secs().max(0);
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    match seconds {
        ..120 => format!("{seconds}s"),
        120..7_200 => format!("{minutes}m"),
        7_200..172_800 => format!("{hours}h{}m", minutes % 60),
        _ => format!("{days}d{}h", hours % 24),
    }
}

pub(crate) fn bytes(count: i64) -> String {
    indicatif::HumanBytes(count.try_into().unwrap_or_default()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_text_nor_json_controls_a_terminal() {
        let text = "a\u{1b}\u{9b}\u{202e}ß";
        assert_eq!(plain(text), r"a\u{1b}\u{9b}\u{202e}ß");
        let json = with_json_escapes(&serde_json::to_string_pretty(&[text]).unwrap());
        assert_eq!(json, "[\n  \"a\\u001b\\u009b\\u202eß\"\n]");
    }
}
