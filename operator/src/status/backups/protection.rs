//! The encryption keys and the copy, in the status. Pure.

use api::resources::status::{BackupServiceStatus, ClusterStatus, CopyStatus, KeyStatus};
use api::sidecar_protocol::Report;

use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::spec::backup::ValidatedBackup;

/// The keys in the report. A sidecar that has just started has not surveyed them yet.
pub(super) fn keys(status: &Report, before: Option<&BackupServiceStatus>) -> Vec<KeyStatus> {
    match before {
        Some(before) if status.keys.is_empty() => before.keys.clone(),
        _ => status.keys.clone(),
    }
}

/// The copy in the report. A restart of the sidecar does not end a lag: only a complete round does.
pub(super) fn copy(status: &Report, before: Option<&BackupServiceStatus>) -> Option<CopyStatus> {
    let report = status.copy.as_ref()?;
    let mut copy = before.and_then(|before| before.copy.clone()).unwrap_or_default();
    if let Some(ids) = &report.backups {
        (copy.backups, copy.recent_backup) =
            (i64::try_from(ids.len()).unwrap_or(i64::MAX), ids.first().cloned());
    }
    copy.behind_since = match report.behind_since {
        // This process has completed a round, so it knows how far the copy is.
        Some(since) if report.backups.is_some() && report.problem.is_none() => Some(seconds(since)),
        // A restarted sidecar may find an earlier start in the stores, or know none.
        Some(since) => Some(seconds(copy.behind_since.map_or(since, |known| known.0.min(since)))),
        None => copy.behind_since.filter(|_| report.backups.is_none()),
    };
    Some(copy)
}

/// Removes the keys if the policy has no encryption any more.
pub(super) fn only_wanted(
    backup: &ValidatedBackup,
    mut status: BackupServiceStatus,
) -> BackupServiceStatus {
    status.keys.retain(|_| backup.key.is_some());
    status
}

/// The Event for a key that begins to encrypt.
pub fn key_event(before: &ClusterStatus, after: &ClusterStatus) -> Option<ClusterEvent> {
    let current = |status: &ClusterStatus| {
        let keys = status.backup_service_status.iter().flat_map(|it| &it.keys);
        keys.max_by_key(|key| key.position).map(|key| key.id.clone())
    };
    let id = current(after).filter(|id| Some(id) != current(before).as_ref())?;
    let note = format!(
        "new backups are encrypted with key {id}; note this ID outside Kubernetes, to verify the key after a disaster"
    );
    Some(ClusterEvent { warning: false, reason: "BackupKeyCreated", note, pod: None })
}
