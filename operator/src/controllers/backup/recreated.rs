//! A `Backup` that was recreated from an export has lost its status. It finds its stored data, or fails.

#[cfg(test)]
mod tests;

use api::resources::{Backup, BackupPhase, BackupStatus};

use crate::apply::backup_objects::diff::status_of;
use crate::error::SidecarError;
use crate::sidecar::client::SidecarClient;
use crate::spec::stored_backup::StoredAs;

/// The status while no sidecar can be asked. Its cluster may be restored much later, so this has no deadline.
pub fn waiting(backup: &Backup) -> BackupStatus {
    let name = &backup.spec.cluster_name;
    let message = format!(
        "this object was recreated; waiting for the backup sidecar of Cluster {name} to look up its stored backup"
    );
    status(BackupPhase::Pending, message)
}

/// The status according to the stores of this sidecar.
pub async fn look_up(stored: StoredAs<'_>, sidecar: &SidecarClient) -> BackupStatus {
    let StoredAs { uid, id } = stored;
    let is_plain = |text: &str| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let found =
        if is_plain(uid) && is_plain(id) { sidecar.backup(id, uid).await } else { Ok(None) };
    match found {
        Ok(Some(stored)) => status_of(&stored),
        Ok(None) => missing(stored),
        Err(SidecarError::Refused { status, .. }) if status.as_u16() == 400 => missing(stored),
        Err(error) => {
            status(BackupPhase::Pending, format!("looking up the stored backup {id}: {error}"))
        }
    }
}

fn missing(StoredAs { uid, id }: StoredAs<'_>) -> BackupStatus {
    let message = format!(
        "this object was recreated, but the cluster's stores do not have its backup {id} of the cluster with UID \
         {uid}: check spec.backup, and recreate this object"
    );
    status(BackupPhase::Failed, message)
}

fn status(phase: BackupPhase, message: String) -> BackupStatus {
    BackupStatus { phase: Some(phase), message: Some(message), ..BackupStatus::default() }
}
