//! How many backups a store keeps.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// How many backups are kept for how long. The newest of each hour, day, week or month counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::RETENTION)))]
pub struct Retention {
    /// Number of newest backups to keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_last: Option<i32>,
    /// Keep the last backup of each hour, for this many hours that have a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_hourly: Option<i32>,
    /// Keep the last backup of each day (UTC), for this many days that have a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<i32>,
    /// Keep the last backup of each week (from Monday, UTC), for this many weeks that have a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<i32>,
    /// Keep the last backup of each month (UTC), for this many months that have a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_monthly: Option<i32>,
}
