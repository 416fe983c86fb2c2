//! Writes `tracing` events to standard error, as text for people or as JSON for machines.

use std::{
    fmt,
    io::{self, IsTerminal},
    str::FromStr,
};

use tracing::Event;
use tracing_subscriber::{
    EnvFilter, Layer, Registry,
    field::RecordFields,
    filter::{LevelFilter, ParseError},
    fmt::{
        FmtContext, FormatEvent, FormatFields,
        format::{DefaultFields, Writer},
    },
    layer::SubscriberExt,
    util::{SubscriberInitExt, TryInitError},
};

use crate::escape::{PrintableJson, printable};

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// One readable line per event; coloured on a terminal.
    #[default]
    Text,
    /// One JSON object per event. The fields of the event are separate from the fields of its spans.
    Json,
}

/// Why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum LoggingError {
    /// The level cannot be parsed.
    #[error(
        "invalid log level {level:?}; use error, warn, info, debug or trace, or a list such as \
         info,etcd_operator=debug"
    )]
    BadLevel {
        /// The level as given.
        level: String,
        /// The error of the parser.
        source: ParseError,
    },
    /// A word is not a level. `tracing` would use it as the name of a target, and log nothing else.
    #[error(
        "unknown log level {word:?}; use error, warn, info, debug or trace, or {word}=debug if you mean a module"
    )]
    UnknownLevel {
        /// The word.
        word: String,
    },
    /// The format is neither `text` nor `json`.
    #[error("unknown log format {0:?}; use text or json")]
    BadFormat(String),
    /// Logging is already set up.
    #[error("logging is already set up; do it once, at the start of main")]
    AlreadySet(#[from] TryInitError),
}

impl FromStr for LogFormat {
    type Err = LoggingError;

    fn from_str(text: &str) -> Result<Self, LoggingError> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            other => Err(LoggingError::BadFormat(other.to_owned())),
        }
    }
}

/// Sets up logging to standard error without a buffer. `level` is a level or a list of `target=level`. An empty
/// text means `info`, because a manifest may leave the variable empty.
pub fn init_logging(format: LogFormat, level: &str) -> Result<(), LoggingError> {
    let colour = io::stderr().is_terminal();
    Registry::default().with(layer(format, level, io::stderr, colour)?).try_init()?;
    Ok(())
}

/// Like [`init_logging`], for a command that soon exits. It prints only warnings and errors, as `warning: …`.
pub fn init_warnings() -> Result<(), LoggingError> {
    let lines = tracing_subscriber::fmt::layer().with_writer(io::stderr).fmt_fields(Printable);
    Registry::default()
        .with(lines.event_format(Warning).with_filter(LevelFilter::WARN))
        .try_init()?;
    Ok(())
}

/// Escapes the fields of events and spans. The colours are added around them.
struct Printable;

impl FormatFields<'_> for Printable {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'_>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(text.as_bytes()).replace('\n', r"\n"))
    }
}

/// A line without a time and a module.
struct Warning;

impl FormatEvent<Registry, Printable> for Warning {
    fn format_event(
        &self,
        context: &FmtContext<'_, Registry, Printable>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        write!(writer, "warning: ")?;
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

fn layer<W: io::Write + 'static>(
    format: LogFormat,
    level: &str,
    writer: impl Fn() -> W + Send + Sync + 'static,
    colour: bool,
) -> Result<Box<dyn Layer<Registry> + Send + Sync>, LoggingError> {
    let (filter, lines) = (filter(level)?, tracing_subscriber::fmt::layer());
    Ok(match format {
        LogFormat::Text => {
            let lines = lines.with_writer(writer).with_ansi(colour);
            lines.fmt_fields(Printable).with_filter(filter).boxed()
        }
        LogFormat::Json => {
            let lines = lines.with_writer(move || PrintableJson(writer()));
            lines.json().flatten_event(true).with_span_list(false).with_filter(filter).boxed()
        }
    })
}

fn filter(level: &str) -> Result<EnvFilter, LoggingError> {
    let parts = level.split(',').map(str::trim).filter(|part| !part.is_empty()).map(part);
    let parts = parts.collect::<Result<Vec<_>, _>>()?;
    let parts = if parts.is_empty() { "info".to_owned() } else { parts.join(",") };
    let failed = |source| LoggingError::BadLevel { level: level.to_owned(), source };
    EnvFilter::builder().parse(parts).map_err(failed)
}

/// Translates one part of the list for `tracing`.
fn part(text: &str) -> Result<String, LoggingError> {
    let (target, word) = text.rsplit_once('=').unwrap_or(("", text));
    if word.eq_ignore_ascii_case("warning") {
        return Ok(text.replace(word, "warn"));
    }
    // The name of a crate or a module without a level enables all its events.
    let is_name = word.contains(['_', ':', '[', ']', '{', '}']);
    if target.is_empty() && !is_name && word.parse::<LevelFilter>().is_err() {
        return Err(LoggingError::UnknownLevel { word: word.to_owned() });
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tracing::subscriber::with_default;

    use super::*;
    use crate::Secret;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn logged(format: LogFormat, level: &str, events: impl FnOnce()) -> String {
        let lines = Lines::default();
        let writer = lines.clone();
        let layer = layer(format, level, move || writer.clone(), false).unwrap();
        with_default(Registry::default().with(layer), events);
        String::from_utf8(lines.0.lock().unwrap().clone()).unwrap()
    }

    #[test]
    fn json_lines_keep_fields_apart_and_secrets_out() {
        let text = logged(LogFormat::Json, "info", || {
            let span = tracing::info_span!("reconcile", namespace = "orchard");
            let _in_span = span.enter();
            tracing::info!(member = "quince-1", password = %Secret::new("hunter2"), "promoted");
            tracing::debug!("not at this level");
        });
        let line: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(line["message"], "promoted");
        assert_eq!(line["member"], "quince-1");
        assert_eq!(line["password"], "[redacted]");
        assert_eq!(line["span"]["namespace"], "orchard");
    }

    #[test]
    fn no_field_controls_a_terminal_or_begins_a_line() {
        let name = "a\u{1b}[2J\r\n\u{7f}\u{9b}\u{202e}\u{202e}\u{61c}ß";
        let events = || {
            let _in_span = tracing::info_span!("backup", member = %name).entered();
            tracing::info!(member = %name, "{name}");
        };
        let [text, json] = [LogFormat::Text, LogFormat::Json].map(|it| logged(it, "info", events));
        for line in [&text, &json] {
            assert!(line.trim_end().chars().all(|it| matches!(it, ' '..='~' | 'ß')), "{line:?}");
        }
        assert_eq!(text.matches(r"\xe2\x80\xae\xd8\x9cß").count(), 3, "{text}");
        let line: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!([&line["message"], &line["member"], &line["span"]["member"]], [name; 3]);
    }

    #[test]
    fn text_lines_are_filtered_per_target() {
        let text = logged(LogFormat::Text, "warn,pear=debug", || {
            tracing::debug!(target: "pear", "seen");
            tracing::info!(target: "plum", "unseen");
        });
        assert!(text.contains("seen") && !text.contains("unseen"), "{text}");
    }

    #[test]
    fn the_word_warning_shows_warnings() {
        for level in ["warning", "Warning", "off,plum=warning"] {
            let text = logged(LogFormat::Text, level, || {
                tracing::warn!(target: "plum", "seen");
                tracing::info!(target: "plum", "no warning");
            });
            assert!(text.contains("seen") && !text.contains("no warning"), "{level}: {text}");
        }
    }

    #[test]
    fn a_word_that_is_no_level_is_refused() {
        for level in ["verbose", "info,loud", "wran", "6", "information"] {
            let error = layer(LogFormat::Text, level, io::stderr, false).err().unwrap().to_string();
            let word = level.rsplit(',').next().unwrap();
            assert!(error.contains(word) && error.contains("use error, warn, info"), "{error}");
        }
        for level in
            ["off", "WARN", " info , pear=debug", "info,etcd_operator", "kube::client,warn", "3"]
        {
            assert!(layer(LogFormat::Text, level, io::stderr, false).is_ok(), "{level}");
        }
    }

    #[test]
    fn an_empty_level_is_as_none() {
        let text = logged(LogFormat::Text, "", || tracing::info!("seen"));
        assert!(text.contains("seen"), "{text}");
    }

    #[test]
    fn a_level_that_cannot_be_read_is_refused_with_what_to_write() {
        let error = layer(LogFormat::Text, "etcd=loud", io::stderr, false).err().unwrap();
        assert!(error.to_string().contains("use error, warn, info"), "{error}");
    }

    #[test]
    fn formats_are_read_from_their_names() {
        assert_eq!("json".parse::<LogFormat>().unwrap(), LogFormat::Json);
        assert_eq!("text".parse::<LogFormat>().unwrap(), LogFormat::Text);
        assert!("yaml".parse::<LogFormat>().is_err());
    }
}
