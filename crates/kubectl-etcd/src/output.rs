//! Results go to standard output, and everything else to standard error. Colors appear only on a terminal.

use std::io::{self, IsTerminal, Write};

use anyhow::{Result, bail};
use console::style;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use crate::args::Format;

/// The current time.
#[expect(clippy::disallowed_methods, reason = "the plugin reads the clock only here")]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}

/// Text from a status or a key must not control the terminal.
pub(crate) fn plain(text: &str) -> String {
    let escaped =
        |it: char| if it.is_control() { it.escape_default().collect() } else { it.to_string() };
    text.chars().map(escaped).collect()
}

pub(crate) fn line(text: &str) -> Result<()> {
    Ok(writeln!(io::stdout(), "{text}")?)
}

pub(crate) fn object(format: Format, object: &impl Serialize) -> Result<()> {
    match format {
        Format::Json => line(&serde_json::to_string_pretty(object)?),
        Format::Yaml => line(serde_saphyr::to_string(object)?.trim_end()),
    }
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
    write!(io::stderr(), "{question} [y/N] ")?;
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
