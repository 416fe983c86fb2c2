//! Watches the attachments, and reports values that nobody could decrypt after the loss of the control plane.

use std::convert::Infallible;
use std::time::Duration;

use archive::attachments::Files;
use etcd::Window;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::board::{Board, Topic};
use super::options::Options;
use crate::backup::attachments::Renewal;
use crate::error::BackupError;
use crate::scheduler::Command;

const INTERVAL: Duration = Duration::from_secs(5);
/// Where Kubernetes keeps what it is most often told to encrypt.
const SECRETS: &[u8] = b"/registry/secrets/";
const SAMPLE: u16 = 64;
const ENCRYPTED: &[u8] = b"k8s:enc:";

/// Reports files that cannot be read. After the first backup check, makes a backup due when a file has changed.
pub(super) async fn watch(
    options: &Options,
    board: &Board,
    checked: &CancellationToken,
    commands: mpsc::Sender<Command>,
) -> Infallible {
    let mut renewal = Renewal::default();
    loop {
        // In this order, so that the backup is older than the files.
        let is_checked = checked.is_cancelled();
        let attached = board.attached();
        let files = options.attachments.read().await;
        let problem = files.problem().map(|problem| {
            let message = format!("{problem}; backups are stored without it");
            BackupError::new("AttachmentUnreadable", message)
        });
        board.report(Topic::Attachments, problem);
        if is_checked && renewal.is_due(&files, attached.as_ref(), &options.keys) {
            drop(commands.try_send(Command::BackupDue));
        }
        sleep(INTERVAL).await;
    }
}

/// While etcd does not answer, the last finding stays.
pub(super) async fn check_encryption_at_rest(options: &Options, board: &Board) {
    if has_configuration(&options.attachments.read().await) {
        return board.report(Topic::AtRest, None);
    }
    let Some(is_encrypted) = Box::pin(are_secrets_encrypted(options)).await else { return };
    let message = "Kubernetes encrypts values in this etcd, and its encryption configuration is not attached to the \
                   backups; attach it, or keep a copy elsewhere, because restored Secrets are unreadable without it";
    board.report(Topic::AtRest, is_encrypted.then(|| BackupError::new("EncryptedAtRest", message)));
}

fn has_configuration(files: &Files) -> bool {
    files.contents().any(|(name, content)| {
        let file = name.as_str().rsplit('/').next().unwrap_or_default();
        file.starts_with("encryption-config")
            || String::from_utf8_lossy(content).contains("EncryptionConfiguration")
    })
}

/// Reads only the first Secrets, because all of them may have hundreds of megabytes.
async fn are_secrets_encrypted(options: &Options) -> Option<bool> {
    let members = options.members.find(None, Window::default()).await.ok()?;
    let member = members.iter().find(|one| !one.status.is_learner)?;
    let mut pages = member.client.pages(SECRETS, 0).between(SECRETS, None, SAMPLE);
    let page = pages.next().await.ok()?.unwrap_or_default();
    Some(page.iter().any(|secret| secret.value.starts_with(ENCRYPTED)))
}
