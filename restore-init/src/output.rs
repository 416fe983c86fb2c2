//! Prints the progress messages of a restore.
//!
//! They go to standard output, which is the log of a container. Standard error is for errors only, because cron
//! sends a mail for each line. With `--json` standard output contains only the report, and messages go to standard
//! error if that is a terminal.

use std::{
    fmt::Display,
    io::{IsTerminal, Write, stderr, stdout},
    sync::atomic::{AtomicBool, Ordering},
};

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
    if IS_QUIET.load(Ordering::Relaxed) {
        return;
    }
    if IS_JSON.load(Ordering::Relaxed) {
        hint(line);
    } else {
        drop(writeln!(stdout(), "{line}"));
    }
}

/// Prints a line for a person: on standard error, and only if that is a terminal.
pub(crate) fn hint(line: impl Display) {
    if stderr().is_terminal() {
        drop(writeln!(stderr(), "{line}"));
    }
}
