//! Reports attached files and Secrets that differ from the newest backup, and makes a backup due for them.

use api::sidecar_protocol::attachments::{SavedSecret, USERS};
use archive::formats::attachments::Files;
use tokio::sync::mpsc;

use super::users_backup;
use crate::backup::attachments::{Attachments, Renewal};
use crate::checks::Difference;
use crate::clock::now;
use crate::scheduler::{Command, SharedState};

#[derive(Default)]
pub(super) struct ChangedFiles {
    renewal: Renewal,
    difference: Difference,
    /// The version of the declared users' Secret that was last stored, or for which a backup was ordered.
    users_version: Option<String>,
}

impl ChangedFiles {
    /// Returns the files as they are now. Without `commands`, no backup is requested.
    pub(super) async fn check(
        &mut self,
        attachments: &Attachments,
        shared: &SharedState,
        commands: Option<&mpsc::Sender<Command>>,
    ) -> Files {
        // In this order, so that the backup is older than the files.
        let is_running = shared.status.current().running.is_some();
        let newest = shared.newest_good();
        let files = attachments.read().await;
        // The first backup brings the files anyway, and one that is running may.
        let Some((newest, archive)) = newest.zip(shared.archive.get()) else { return files };
        let (attached, keys) = (newest.attachments.as_ref(), archive.store().keys());
        let (differs, version) = (files.differ_from(attached, &keys), users_version(&files));
        self.difference.update(differs, newest.id.start(), now());
        shared.status.update_evidence(|it| {
            it.files_changed = self.difference.since();
            it.users_version.clone_from(&version);
        });
        let Some(commands) = commands.filter(|_| !is_running) else { return files };
        if self.users_version != version {
            if !differs || users_backup::order(shared, commands).await {
                self.users_version = version;
            }
        } else if self.renewal.is_due(&files, attached, &keys) {
            tracing::info!(
                "the newest backup lacks the current attachments, so another one is due"
            );
            drop(commands.send(Command::BackupDue).await);
        }
        files
    }
}

fn users_version(files: &Files) -> Option<String> {
    let wanted = SavedSecret::Users.attachment(USERS);
    let (_, content) = files.contents().find(|(name, _)| name.to_string() == wanted)?;
    let users: serde_json::Value = serde_json::from_slice(content).ok()?;
    users.get("version")?.as_str().map(str::to_owned)
}
