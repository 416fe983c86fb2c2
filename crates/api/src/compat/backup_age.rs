//! An estimate of when a backup becomes too old. Today's code asks the crate `schedule`, which knows the real runs.

use jiff::Timestamp;

use crate::decisions::recoverability::timing::age_limit;
use crate::resources::spec::backup::BackupPolicy;

/// When a backup of `last` becomes too old. With a schedule this is the run after the next one, estimated from the
/// time between `last` and `next`: one run may be missed, two may not.
pub fn deadline(
    policy: &BackupPolicy,
    last: Timestamp,
    next: Option<Timestamp>,
) -> Option<Timestamp> {
    let allowed = match age_limit(policy) {
        Some(limit) => limit,
        None => next.filter(|next| *next > last)?.duration_since(last).saturating_mul(2),
    };
    Some(last.checked_add(allowed).unwrap_or(Timestamp::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn deadline_of(policy: Value, next: Option<&str>) -> Option<String> {
        let policy: BackupPolicy = serde_json::from_value(policy).unwrap();
        let last = "2026-11-24T03:00:00Z".parse().unwrap();
        deadline(&policy, last, next.map(|next| next.parse().unwrap())).map(|at| at.to_string())
    }

    #[test]
    fn three_intervals_may_pass() {
        let at = |policy| deadline_of(policy, None).unwrap();
        assert_eq!(at(json!({"backupIntervalInSecond": 600})), "2026-11-24T03:30:00Z");
        assert_eq!(at(json!({})), "2026-11-24T04:30:00Z");
        assert_eq!(at(json!({"backupIntervalInSecond": 0})), "2026-11-24T04:30:00Z");
    }

    #[test]
    fn the_rpo_of_the_policy_counts() {
        assert_eq!(
            deadline_of(json!({"rpo": "2h", "schedule": "0 3 * * *"}), None).unwrap(),
            "2026-11-24T05:00:00Z"
        );
    }

    #[test]
    fn one_run_of_a_schedule_may_be_missed() {
        let daily = json!({"schedule": "0 3 * * *"});
        let next = Some("2026-11-25T03:00:00Z");
        assert_eq!(deadline_of(daily.clone(), next).unwrap(), "2026-11-26T03:00:00Z");
        assert_eq!(deadline_of(daily, None), None, "the next run is unknown");
    }
}
