//! Gives the proof what only the Cluster's status knows. Pure.

use api::decisions::recoverability::{Facts, Gap, Reported, Rule, unsaved_users};
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use api::sidecar_protocol::{Report, StoreState};

/// Raises the stored revision. Only a user's deletion lowers it, so a restarted sidecar cannot hide a loss.
pub(super) fn note_stored(after: &mut ClusterStatus, report: &Report) {
    if report.store == StoreState::NotReported {
        return;
    }
    let check = report.store.check();
    let reported = [
        report.recent_backup.as_ref().map(|recent| recent.revision),
        check.and_then(|check| check.reported_revision),
        report.store.plan().map(|plan| plan.revision),
    ];
    // Lower revisions belong to the history that a restore has replaced.
    let first = after.last_restore.as_ref().map_or(0, |last| last.revision);
    let highest = reported.into_iter().flatten().filter(|revision| *revision >= first).max();
    let deleted = check.and_then(|check| check.deleted_revision);
    let records = after.records_mut();
    records.stored_revision =
        records.stored_revision.filter(|stored| Some(*stored) > deleted).max(highest);
}

/// What this status contributes to the proof.
pub fn facts(cluster: &ClusterStatus, is_suspended: bool) -> Facts {
    let records = cluster.records();
    let restored = cluster.last_restore.as_ref().map(|last| last.time.0);
    let recent = cluster.backup_service_status.as_ref().and_then(|it| it.recent_backup.as_ref());
    Facts {
        is_suspended,
        is_down: cluster.restore.is_some() || !cluster.serves(),
        serving: cluster.cluster_id.clone().map(|id| (id, restored.unwrap_or_default())),
        credentials_changed: records.credentials.and_then(|it| it.changed).map(|time| time.0),
        reported: records.stored_revision.map(|revision| Reported {
            revision,
            time: recent.and_then(|it| it.creation_time.parse().ok()).unwrap_or_default(),
        }),
        ..Facts::default()
    }
}

/// What a recovery would lack during a documented delay.
pub(super) fn pending(report: &Report) -> Option<String> {
    Some(unsaved_users(report)?.problem.message)
}

/// The same for a rebuild, which takes the declared users from the spec and the Secrets in the newest backup.
pub(super) fn pending_spec(report: &Report) -> Option<String> {
    let changed = report.settings_changed.max(report.files_changed)?;
    let message =
        "the spec or a Secret has changed since the newest backup, so a rebuild would undo that";
    (changed >= report.store.plan()?.started).then(|| message.to_owned())
}

/// Whether the gap refutes that every moment up to now can be restored. A log that is merely behind says where it ends.
pub(super) fn breaks_range(gap: &Gap) -> bool {
    matches!(gap.rule, Rule::History | Rule::Reported | Rule::Objects)
        || gap.rule == Rule::Keys && gap.problem.reason == Reason::NotRecoverable.name()
}
