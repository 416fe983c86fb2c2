//! Limits the backups that close gaps, because each one pushes an older one out of `maxBackups`.

use std::time::Duration;

use api::decisions::recoverability::pause_after;
use tokio::time::Instant;

/// A gap that opens this long after a pause has ended counts as a new one.
const FORGOTTEN_AFTER: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct Repairs {
    in_a_row: u32,
    not_before: Option<Instant>,
    is_under_way: bool,
}

impl Repairs {
    /// Returns whether a repair may begin now.
    pub(super) fn begin(&mut self) -> bool {
        if self.not_before.is_some_and(|time| time.elapsed() > FORGOTTEN_AFTER) {
            self.in_a_row = 0;
        }
        self.is_under_way = self.not_before.is_none_or(|time| time <= Instant::now());
        self.is_under_way
    }

    pub(super) fn backup_succeeded(&mut self) {
        if std::mem::take(&mut self.is_under_way) {
            self.in_a_row = self.in_a_row.saturating_add(1);
            self.not_before = Some(Instant::now() + pause_after(self.in_a_row).unsigned_abs());
        }
    }
}
