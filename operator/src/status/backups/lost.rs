//! Backups that have disappeared from the store, in the condition `BackupHealthy`. Pure.

use api::names::condition::BACKUPS_DISAPPEARED;
use api::sidecar_protocol::LostBackups;

use crate::k8s::seconds;

/// The sentence about a loss.
pub(super) fn note(lost: &LostBackups) -> String {
    let backups = match lost.backups {
        1 => "1 backup".to_owned(),
        count => format!("{count} backups"),
    };
    format!(
        "{backups} {BACKUPS_DISAPPEARED}{}: find out what deletes them, such as a lifecycle rule. To undelete \
         them in a bucket with versioning, see docs/rare.md#the-backups-were-deleted",
        seconds(lost.noticed).0
    )
}
