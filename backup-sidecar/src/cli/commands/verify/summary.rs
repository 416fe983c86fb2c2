//! The last line of a verification that has passed.

use std::fmt;

use super::log::{LogResult, LogState};
use crate::terminal::output::counted;

/// What was checked.
#[derive(Default)]
pub(super) struct Summary {
    backups: usize,
    has_log: bool,
    /// The backups that were rebuilt from an earlier one and the change log.
    rebuilt: usize,
    /// The backups that no change log connects to an earlier one.
    unconnected: usize,
}

impl Summary {
    /// Counts a good backup, with the results for the log before and after it.
    pub(super) fn add(&mut self, before: Option<&LogResult>, after: Option<&LogResult>) {
        let before = before.map(|it| it.found);
        self.backups += 1;
        self.has_log |= after.is_some();
        self.rebuilt += usize::from(before == Some(LogState::Good));
        self.unconnected += usize::from(before == Some(LogState::None));
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let log = if self.has_log { " and the change log" } else { "" };
        write!(out, "verification passed: checked {}{log}", counted(self.backups, "backup"))?;
        if self.rebuilt > 0 {
            write!(out, ", and rebuilt {} from the log", counted(self.rebuilt, "backup"))?;
        }
        if self.unconnected > 0 {
            write!(out, ". A backup can be restored even if no change log leads to it")?;
        }
        Ok(())
    }
}
