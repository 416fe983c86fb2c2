//! The condition `BackupHealthy` before it has a time and a generation.

use api::condition::{self, status};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::k8s::seconds;

/// What the condition says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCondition {
    /// True, False or Unknown.
    pub status: &'static str,
    /// CamelCase.
    pub reason: String,
    /// A sentence. It names times and not ages, so that it changes only when something happens.
    pub message: String,
}

pub(super) fn unhealthy(reason: &str, message: String) -> BackupCondition {
    BackupCondition { status: status::FALSE, reason: reason.to_owned(), message }
}

pub(super) fn condition_of(
    health: BackupCondition,
    before: Option<&Condition>,
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let same = before.filter(|before| before.status == health.status);
    Condition {
        type_: condition::BACKUP_HEALTHY.into(),
        status: health.status.into(),
        reason: health.reason,
        message: health.message,
        observed_generation: generation,
        last_transition_time: same
            .map_or_else(|| seconds(now), |same| same.last_transition_time.clone()),
    }
}
