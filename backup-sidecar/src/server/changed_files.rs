//! Reports attached files and Secrets that differ from the newest backup, and makes a backup due for them.

use archive::formats::attachments::Files;
use tokio::sync::mpsc;

use crate::backup::attachments::{Attachments, Renewal};
use crate::checks::Difference;
use crate::clock::now;
use crate::scheduler::{Command, SharedState};

#[derive(Default)]
pub(super) struct ChangedFiles {
    renewal: Renewal,
    difference: Difference,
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
        self.difference.update(files.differ_from(attached, &keys), newest.id.start(), now());
        shared.status.update_evidence(|it| it.files_changed = self.difference.since());
        if let Some(commands) = commands.filter(|_| !is_running)
            && self.renewal.is_due(&files, attached, &keys)
        {
            tracing::info!(
                "the newest backup lacks the current attachments, so another one is due"
            );
            drop(commands.send(Command::BackupDue).await);
        }
        files
    }
}
