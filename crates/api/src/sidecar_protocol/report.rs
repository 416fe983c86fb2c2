//! The sidecar's status, as the judge and the operator read it.
//!
//! [`SidecarStatus`] is the wire format. An optional part of it may be absent because nothing is wrong, because it is
//! not known yet, or because the sidecar is read-only. The conversion tells these apart.

#![allow(missing_docs, reason = "a comment would repeat the name")]

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use serde::Deserialize;

use super::checks::{Check, Checks};
use super::error::ApiError;
use super::evidence::{MissingSecret, OnlyInCopy, Plan, SeenUsers, StoreCheck};
use super::key_drop::KeyDropReport;
use super::status::{
    ChangeLogReport, CopyReport, Failing, LostBackups, RecentBackup, SidecarStatus,
};
use crate::resources::status::protection::KeyStatus;

/// A field without a comment means the same as in the wire format.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "SidecarStatus")]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Report {
    pub release: Option<String>,
    pub sequence: u64,

    // What the sidecar is doing.
    pub running: Option<String>,
    pub next: Option<Timestamp>,
    pub last_success: Option<Timestamp>,
    pub failing: Option<Failing>,
    /// `failing` is about retention or cleanup, so the store may still take backups.
    pub only_deletions_fail: bool,
    pub checks: CheckResults,

    // The first store.
    pub unlisted: bool,
    pub recent_backup: Option<RecentBackup>,
    pub backups: u64,
    pub backup_size: f64,
    pub earlier_backups: u64,
    pub log: Option<ChangeLogReport>,
    pub log_behind_since: Option<Timestamp>,
    pub is_log_paused: bool,
    pub store: StoreState,
    pub lost: Option<LostBackups>,
    pub diverged: Option<ApiError>,
    /// The last backup of each history.
    pub histories: Vec<String>,
    pub key_drop: Option<Box<KeyDropReport>>,

    // The copy.
    pub copy: Option<CopyReport>,
    pub no_copy: Option<String>,
    pub only_in_copy: Option<OnlyInCopy>,

    // Encryption.
    pub keys: Vec<KeyStatus>,
    /// A missing key, or a backup that is not authentic.
    pub key_problem: Option<ApiError>,
    pub removed_key: Option<String>,
    pub added_keys: Vec<String>,

    // What the newest backup lacks.
    pub files_changed: Option<Timestamp>,
    pub users_changed: Option<Timestamp>,
    pub seen_users: Option<SeenUsers>,
    pub users_version: Option<String>,
    pub settings_changed: Option<Timestamp>,
    /// Which Secrets cannot be attached, and why.
    pub unsaved_secrets: Option<String>,
    pub missing_secrets: Vec<MissingSecret>,
    pub has_v2_keys: bool,
}

/// What a recovery would find in the first store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreState {
    /// The sidecar sends no evidence: it is read-only, or has published nothing yet.
    NotReported,
    /// The sidecar checks the store, but has no result yet.
    NotCheckedYet,
    Checked(StoreCheck),
}

/// Which checks the sidecar runs, and what they have found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckResults {
    /// The sidecar is read-only, and will never say.
    NotReported,
    /// The sidecar is starting.
    NotKnownYet,
    Known(Checks),
}

impl Report {
    /// The same as from a sidecar that has just started.
    pub fn before_first_answer() -> Self {
        Self::from(SidecarStatus { unlisted: true, ..SidecarStatus::default() })
    }

    /// The IDs of the good backups in the copy, newest first, once it has been listed.
    pub fn copied_backups(&self) -> Option<&[String]> {
        self.copy.as_ref()?.backups.as_deref()
    }
}

impl StoreState {
    pub fn check(&self) -> Option<&StoreCheck> {
        match self {
            Self::Checked(check) => Some(check),
            Self::NotReported | Self::NotCheckedYet => None,
        }
    }

    /// What a recovery would restore, if a check has found a usable backup.
    pub fn plan(&self) -> Option<&Plan> {
        self.check()?.plan.as_ref()
    }
}

impl CheckResults {
    pub(crate) fn all(&self) -> &[Check] {
        match self {
            Self::Known(checks) => &checks.all,
            Self::NotReported | Self::NotKnownYet => &[],
        }
    }
}

impl From<SidecarStatus> for Report {
    fn from(status: SidecarStatus) -> Self {
        let protection = status.protection.unwrap_or_default();
        let has_evidence = protection.evidence.is_some();
        let evidence = protection.evidence.unwrap_or_default();
        let store = match evidence.store {
            Some(check) => StoreState::Checked(check),
            None if has_evidence => StoreState::NotCheckedYet,
            None => StoreState::NotReported,
        };
        let checks = match evidence.checks {
            Some(checks) => CheckResults::Known(checks),
            // A sidecar that has checks publishes them with its first listing at the latest.
            None if status.unlisted => CheckResults::NotKnownYet,
            None => CheckResults::NotReported,
        };
        Self {
            release: status.release,
            sequence: status.sequence,
            running: status.running,
            next: status.next,
            last_success: status.last_success,
            failing: status.failing,
            only_deletions_fail: protection.only_deletions_fail == Some(true),
            checks,
            unlisted: status.unlisted,
            recent_backup: status.recent_backup,
            backups: status.backups,
            backup_size: status.backup_size,
            earlier_backups: status.earlier_backups,
            log: status.log,
            log_behind_since: evidence.log_behind_since,
            is_log_paused: evidence.is_log_paused,
            store,
            lost: protection.lost,
            diverged: protection.diverged,
            histories: evidence.histories,
            key_drop: evidence.key_drop,
            copy: protection.copy,
            no_copy: evidence.no_copy,
            only_in_copy: evidence.only_in_copy,
            keys: protection.keys,
            key_problem: protection.problem,
            removed_key: evidence.removed_key,
            added_keys: evidence.added_keys,
            files_changed: evidence.files_changed,
            users_changed: evidence.users_changed,
            seen_users: evidence.seen_users,
            users_version: evidence.users_version,
            settings_changed: evidence.settings_changed,
            unsaved_secrets: protection.unsaved,
            missing_secrets: evidence.missing_secrets,
            has_v2_keys: evidence.has_v2_keys,
        }
    }
}
