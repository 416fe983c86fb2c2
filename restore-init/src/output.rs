//! Prints the progress messages of a restore.
//!
//! They go to standard output, which is the log of a container. Standard error is for errors only, because cron
//! sends a mail for each line. With `--json` standard output contains only the report, and there are no messages.
//! All text is escaped, because any of it may come from etcd or a store.

use std::{
    fmt::Display,
    io::{Write, stderr, stdout},
    sync::atomic::{AtomicBool, Ordering},
};

use telemetry::printable;

static IS_JSON: AtomicBool = AtomicBool::new(false);
static IS_QUIET: AtomicBool = AtomicBool::new(false);

/// To be called with `--json`.
pub(crate) fn reserve_stdout_for_json() {
    IS_JSON.store(true, Ordering::Relaxed);
}

/// Suppresses all messages, or allows them again.
pub(crate) fn set_quiet(is_quiet: bool) {
    IS_QUIET.store(is_quiet, Ordering::Relaxed);
}

/// Prints a line. Errors are ignored: the reader may have closed the pipe.
pub(crate) fn print(line: impl Display) {
    if !IS_QUIET.load(Ordering::Relaxed) && !IS_JSON.load(Ordering::Relaxed) {
        drop(writeln!(stdout(), "{}", printable(line.to_string().as_bytes())));
    }
}

/// Like [`print`], but with `--json` the line goes to standard error.
pub(crate) fn always(line: impl Display) {
    if IS_JSON.load(Ordering::Relaxed) { note(line) } else { print(line) }
}

/// Prints a line on standard error, also with `--json`.
pub(crate) fn note(line: impl Display) {
    drop(writeln!(stderr(), "{}", printable(line.to_string().as_bytes())));
}

pub(crate) fn warn(text: impl Display) {
    note(format_args!("warning: {text}"));
}
