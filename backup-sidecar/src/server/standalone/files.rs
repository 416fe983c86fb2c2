//! Watches the attachments, and reports values that nobody could decrypt after the loss of the control plane.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use archive::attachments::Files;
use archive::manifest::Reason;
use encryption::{AtRest, DecryptError, KeyLabel};
use etcd::{ClusterId, KeyValue, Window};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::options::Options;
use super::reporter::Board;
use crate::backup::EtcdBackup;
use crate::backup::job::{BackupJob, BackupRunner};
use crate::checks::Subject;
use crate::clock::latch::Latch;
use crate::error::BackupError;
use crate::scheduler::{Command, SharedState};
use crate::server::changed_files::ChangedFiles;

const INTERVAL: Duration = Duration::from_secs(5);
/// systemd kills a service 90 seconds after the stop signal, and the chart's pod has 120.
const LAST_BACKUP_TIMEOUT: Duration = Duration::from_mins(1);
/// Where Kubernetes keeps what it is most often told to encrypt.
const SECRETS: &[u8] = b"/registry/secrets/";
const SAMPLE: u16 = 64;

const NOT_ATTACHED: &str = "Kubernetes encrypts values in this etcd, and its encryption configuration is not attached to \
    the backups, so restored Secrets would be unreadable; attach it (in the chart: attachKeys). Or keep a copy elsewhere, \
    for k3s and RKE2 of the server token, and pass --keys-kept-elsewhere (in the chart: keysKeptElsewhere)";

/// Reports files that cannot be read. After the first backup check, makes a backup due when a file has changed.
pub(super) async fn watch(
    options: &Options,
    board: &Board,
    shared: &SharedState,
    first_success: &Latch,
    commands: mpsc::Sender<Command>,
) -> Infallible {
    let mut changes = ChangedFiles::default();
    let mut before = None;
    loop {
        let commands = first_success.is_done().then_some(&commands);
        let is_listed = !shared.status.current().unlisted;
        let files = changes.check(&options.attachments, shared, commands).await;
        let problem = files.problem().map(|problem| {
            let message = format!("{problem}; backups are stored without it");
            BackupError::new("AttachmentUnreadable", message)
        });
        if is_listed || files.is_empty() || problem.is_some() {
            board.report(Subject::Attachments, problem);
        }
        if before.replace(files.clone()).is_some_and(|before| before != files) {
            check_encryption_at_rest(options, board).await;
        }
        sleep(INTERVAL).await;
    }
}

/// Takes a last backup if a file has changed. Otherwise `latest` would have the new data with the old file.
pub(super) async fn store_changes(backup: &EtcdBackup, cluster: ClusterId, shared: &SharedState) {
    let Some((newest, archive)) = shared.newest_good().zip(shared.archive.get()) else { return };
    let files = backup.attachments.read().await;
    if !files.differ_from(newest.attachments.as_ref(), &archive.store().keys()) {
        return;
    }
    let job = BackupJob {
        reason: Reason::Scheduled,
        request: None,
        member: None,
        cluster: Some(cluster),
    };
    let running = backup.run(archive.store().clone(), job, Arc::default());
    let why = match timeout(LAST_BACKUP_TIMEOUT, running).await {
        Ok(Ok(_)) => return,
        Ok(Err(problem)) => problem.message,
        Err(_) => "the backup has timed out".to_owned(),
    };
    tracing::warn!("stopping although no backup has the current attachments: {why}");
}

/// While etcd does not answer, the last finding stays.
pub(super) async fn check_encryption_at_rest(options: &Options, board: &Board) {
    let Some(sample) = Box::pin(first_secrets(options)).await else { return };
    let problem = match attached_keys(&options.attachments.read().await) {
        Some(keys) => sample.iter().find_map(|secret| why_unreadable(&keys, secret)),
        None if options.are_keys_kept_elsewhere => None,
        None => sample
            .iter()
            .any(|it| KeyLabel::of(&it.value).is_some())
            .then(|| NOT_ATTACHED.to_owned()),
    };
    board.report(Subject::AtRest, problem.map(|why| BackupError::new("EncryptedAtRest", why)));
}

/// `None` if no file is meant to be an encryption configuration. One that is invalid adds no keys.
fn attached_keys(files: &Files) -> Option<AtRest> {
    let mut keys: Option<AtRest> = None;
    for (name, content) in files.contents() {
        let file = name.as_str().rsplit('/').next().unwrap_or_default();
        if file.starts_with("encryption-config")
            || String::from_utf8_lossy(content).contains("EncryptionConfiguration")
        {
            drop(keys.get_or_insert_default().add(file, content));
        }
    }
    keys
}

fn why_unreadable(keys: &AtRest, secret: &KeyValue) -> Option<String> {
    let label = KeyLabel::of(&secret.value)?;
    match keys.decrypt(&secret.key, &secret.value) {
        Ok(_) => None,
        // Only the KMS could tell more than that the configuration is valid.
        Err(DecryptError::Kms(_)) if !keys.is_empty() => None,
        Err(_) => Some(format!(
            "the attached encryption configuration does not decrypt the Secrets with the {label}, so they would be \
             unreadable after a restore; attach the file that the API server uses"
        )),
    }
}

/// All of them may have hundreds of megabytes.
async fn first_secrets(options: &Options) -> Option<Vec<KeyValue>> {
    let members = options.members.find(None, Window::default()).await.ok()?;
    let member = members.iter().find(|one| !one.status.is_learner)?;
    let mut pages = member.client.pages(SECRETS, 0).between(SECRETS, None, SAMPLE);
    Some(pages.next().await.ok()?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problem with a Secret of this value, if this encryption configuration is attached.
    fn problem(configuration: &'static str, value: &str) -> Option<String> {
        let mut files = Files::default();
        files.insert("kubernetes/encryption-config.yaml".parse().unwrap(), configuration.into());
        let secret = KeyValue {
            key: [SECRETS, b"shop/a"].concat(),
            value: value.into(),
            create_revision: 2,
            mod_revision: 2,
            version: 1,
            lease: 0,
        };
        why_unreadable(&attached_keys(&files).unwrap(), &secret)
    }

    #[test]
    fn a_secret_that_only_a_kms_can_decrypt_is_not_reported() {
        let configuration = r#"{"resources": [{"providers": [{"kms": {"name": "vault"}}]}]}"#;
        assert_eq!(problem(configuration, "k8s:enc:kms:v2:vault:plum"), None);
    }

    #[test]
    fn an_empty_encryption_configuration_is_reported_if_a_secret_needs_a_key() {
        let why = problem("", "k8s:enc:aescbc:v1:new:plum").unwrap();
        assert!(why.contains("does not decrypt") && why.contains("new"), "{why}");
        assert!(problem("", "k8s:enc:kms:v2:vault:plum").is_some());
        assert_eq!(problem("", "plum"), None);
    }
}
