//! When the newest backup becomes too old.

use api::decisions::recoverability::age_limit;
use api::resources::spec::BackupPolicy;
use jiff::{SignedDuration, Timestamp};

use crate::calendar::Cron;

/// When a backup from the time `last` becomes too old. One run of a schedule may be missed, and two may not. `spread` is
/// the longest delay of such a run.
pub fn deadline(
    policy: &BackupPolicy,
    last: Timestamp,
    spread: SignedDuration,
) -> Option<Timestamp> {
    if let Some(limit) = age_limit(policy) {
        return last.saturating_add(limit).ok();
    }
    let cron =
        Cron::new(policy.schedule.as_ref()?, policy.time_zone.as_deref().unwrap_or("UTC")).ok()?;
    let second = cron.next_after(cron.next_after(last)?)?;
    second.saturating_add(spread.min(second.duration_since(last) / 2)).ok()
}
