//! Watches the Secrets that backups include: makes a backup due when one has changed, and reports those that cannot be
//! read.

use std::time::Duration;

use archive::attachments::Attached;
use archive::catalogue;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::backup::attachments::{Attachments, Renewal};
use crate::scheduler::{Command, SharedState};

const INTERVAL: Duration = Duration::from_secs(2);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// After the manifest could not be read.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The ID of the newest backup, and its attachments.
type Newest = (String, Option<Attached>);

pub(super) struct SecretWatch {
    pub(super) secrets: Attachments,
    pub(super) is_suspended: bool,
}

impl SecretWatch {
    /// Never returns. The store is read once for each new backup.
    pub(super) async fn run(self, shared: SharedState, commands: mpsc::Sender<Command>) {
        let mut renewal = Renewal::default();
        let mut newest: Option<Newest> = None;
        loop {
            sleep(INTERVAL).await;
            // In this order, so that the backup is older than the files.
            let status = shared.status.current();
            let files = self.secrets.read().await;
            shared.status.update_protection(|report| report.unsaved = files.problem());
            // A backup that is running, or the first one, may bring the files anyway.
            let is_waiting = self.is_suspended || status.running.is_some();
            let recent = status.recent_backup.filter(|_| !is_waiting);
            let Some((recent, archive)) = recent.zip(shared.archive.get()) else { continue };
            if newest.as_ref().is_none_or(|(id, _)| *id != recent.id) {
                let reading = async {
                    let id = recent.id.parse().ok()?;
                    catalogue::read(&**archive.store(), archive.path(), id).await.ok()
                };
                let read = timeout(READ_TIMEOUT, Box::pin(reading)).await.ok().flatten();
                newest = read.map(|read| (recent.id, read.manifest.attachments()));
            }
            // The scheduler reports a store that fails.
            let Some((_, attached)) = &newest else {
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            if renewal.is_due(&files, attached.as_ref(), &archive.store().keys()) {
                tracing::info!(
                    "the newest backup lacks the current Secrets, so another one is due"
                );
                drop(commands.send(Command::BackupDue).await);
            }
        }
    }
}
