//! What commands print: results to standard output, everything else to standard error.
//!
//! All text is escaped here, because any of it may come from etcd or a store. What a command says does not depend on
//! whether it has a terminal.

use std::cell::RefCell;
use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Write};

use jiff::Timestamp;
use serde::ser::{Error, Serialize, SerializeSeq, Serializer};
use serde_json::Value;
use telemetry::{PrintableJson, printable};

/// Prints a line of the result. Fails when the reader has closed the pipe, as after `| head`.
pub(crate) fn line(text: impl AsRef<str>) -> anyhow::Result<()> {
    Ok(writeln!(io::stdout().lock(), "{}", printable(text.as_ref().as_bytes()))?)
}

/// Prints stored data. It is exact except on a terminal, so that it can be piped into `etcdctl put` or `kubectl apply`.
pub(crate) fn data(bytes: &[u8]) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        return line(printable(bytes.strip_suffix(b"\n").unwrap_or(bytes)));
    }
    out.write_all(bytes)?;
    Ok(out.flush()?)
}

/// Prints a line on standard error, such as which data a command has used. cron mails such lines, so a scheduled
/// command prints none after an ordinary success.
pub(crate) fn note(text: impl Display) {
    drop(writeln!(io::stderr(), "{}", printable(text.to_string().as_bytes())));
}

pub(crate) fn warn(text: impl Display) {
    note(format_args!("warning: {text}"));
}

/// Prints any number of lines, up to the first error.
pub(crate) fn lines<E: Into<anyhow::Error>>(
    lines: impl Iterator<Item = Result<String, E>>,
) -> anyhow::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    for line in lines {
        writeln!(out, "{}", printable(line.map_err(Into::into)?.as_bytes()))?;
    }
    Ok(out.flush()?)
}

pub(crate) fn json(value: &impl Serialize) -> anyhow::Result<()> {
    let mut out = PrintableJson(BufWriter::new(io::stdout().lock()));
    serde_json::to_writer_pretty(&mut out, value).map_err(io::Error::from)?;
    writeln!(out)?;
    Ok(out.flush()?)
}

/// A JSON array whose items are never in memory together. It can be printed once.
pub(crate) struct Streamed<'a, T>(RefCell<Box<dyn Iterator<Item = Result<T, String>> + 'a>>);

impl<'a, T> Streamed<'a, T> {
    pub(crate) fn new<E: Display>(items: impl Iterator<Item = Result<T, E>> + 'a) -> Self {
        Self(RefCell::new(Box::new(items.map(|item| item.map_err(|error| error.to_string())))))
    }
}

impl<T: Serialize> Serialize for Streamed<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut array = serializer.serialize_seq(None)?;
        for item in &mut *self.0.borrow_mut() {
            array.serialize_element(&item.map_err(S::Error::custom)?)?;
        }
        array.end()
    }
}

/// An object with the fields of both.
pub(crate) fn merged(mut one: Value, other: Value) -> Value {
    if let (Some(fields), Value::Object(more)) = (one.as_object_mut(), other) {
        fields.extend(more);
    }
    one
}

/// `1 key`, `2 keys`.
pub(crate) fn counted(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

pub(crate) fn table<const N: usize>(
    headings: [&str; N],
    rows: &[[String; N]],
) -> anyhow::Result<()> {
    let headings = headings.map(str::to_owned);
    let one_line = |cell: &String| printable(cell.as_bytes()).replace('\n', r"\n");
    let rows: Vec<_> = rows.iter().map(|row| row.each_ref().map(one_line)).collect();
    let mut widths = [0; N];
    for row in std::iter::once(&headings).chain(&rows) {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    for row in std::iter::once(&headings).chain(&rows) {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}"));
        line(cells.collect::<Vec<_>>().join("  ").trim_end())?;
    }
    Ok(())
}

/// A number of bytes for people: `1.2 GiB`.
pub(crate) fn bytes(number: u64) -> String {
    indicatif::HumanBytes(number).to_string()
}

/// The hash of a database as `etcdutl snapshot status -w table` prints it; its JSON has the number.
pub(crate) fn hash(number: u32) -> String {
    format!("etcdutl's hash {number:x}")
}

/// A time for people, in whole seconds.
pub(crate) fn time(time: Timestamp) -> String {
    Timestamp::from_second(time.as_second()).unwrap_or(time).to_string()
}

pub(crate) fn is_terminal() -> bool {
    io::stderr().is_terminal()
}
