//! How old the newest backup may become, and how often a repair may take one.

use jiff::SignedDuration;

use crate::resources::spec::backup::BackupPolicy;

/// Seconds between backups if the policy names none, as in the 2017 operator.
const DEFAULT_INTERVAL: i64 = 1800;
/// Intervals that may pass without a backup.
const INTERVALS: i32 = 3;

/// The highest age that the policy allows. `None` with a schedule, since the time between its runs differs.
pub fn age_limit(policy: &BackupPolicy) -> Option<SignedDuration> {
    if let Some(rpo) = policy.rpo {
        return Some(rpo.get());
    }
    if policy.schedule.is_some() {
        return None;
    }
    let seconds = policy.backup_interval_in_second.filter(|seconds| *seconds > 0);
    Some(SignedDuration::from_secs(seconds.unwrap_or(DEFAULT_INTERVAL)).saturating_mul(INTERVALS))
}

/// How long to wait after this many repairs in a row. Each extra backup pushes an older one out of `maxBackups`.
pub fn pause_after(repairs: u32) -> SignedDuration {
    SignedDuration::from_mins(5 << (repairs.clamp(1, 7) - 1))
}
