//! Watches the attachments, the files from `--attach`.
//!
//! If etcd belongs to a Kubernetes that encrypts Secrets at rest, they can be read after a restore only with the API
//! server's encryption configuration. So this module also checks that this file is attached and can decrypt a sample.

use std::sync::Arc;
use std::time::Duration;

use archive::formats::{attachments::Files, manifest::Reason};
use encryption::{AtRest, DecryptError, KeyLabel};
use etcd::{ClusterId, KeyValue, Window};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::options::Options;
use super::reporter::Reporter;
use crate::backup::EtcdBackup;
use crate::backup::job::{BackupJob, BackupRunner};
use crate::checks::Subject;
use crate::clock::latch::Latch;
use crate::error::BackupError;
use crate::scheduler::{Command, SharedState};
use crate::server::changed_files::ChangedFiles;

const INTERVAL: Duration = Duration::from_secs(5);
/// The limit for a backup at shutdown. systemd kills a service 90 seconds after the stop signal, and the chart's pod
/// has 120.
const LAST_BACKUP_TIMEOUT: Duration = Duration::from_mins(1);
/// Where Kubernetes keeps what it is most often told to encrypt.
const SECRETS: &[u8] = b"/registry/secrets/";
const SAMPLED_SECRETS: u16 = 64;

const NOT_ATTACHED: &str = "Kubernetes encrypts values in this etcd, and its encryption configuration is not attached to \
    the backups, so restored Secrets would be unreadable; attach it (in the chart: attachKeys). Or keep a copy elsewhere, \
    for k3s and RKE2 of the server token, and pass --keys-kept-elsewhere (in the chart: keysKeptElsewhere)";

/// Reports files that cannot be read, and requests a backup when a file has changed. Requests begin after
/// `first_success`, the first job that has stored a backup or found etcd unchanged, because that job stores changed
/// files anyway.
pub(super) async fn watch(
    options: &Options,
    reporter: &Reporter,
    shared: &SharedState,
    first_success: &Latch,
    commands: mpsc::Sender<Command>,
) -> ! {
    let mut changes = ChangedFiles::default();
    let mut before: Option<Files> = None;
    loop {
        let commands = first_success.is_done().then_some(&commands);
        let is_listed = !shared.status.current().unlisted;
        // Reads the files. With `commands`, it also requests a backup if the newest one lacks their content.
        let files = changes.check(&options.attachments, shared, commands).await;
        let problem = files.problem().map(|problem| {
            let message = format!("{problem}; backups are stored without it");
            BackupError::new("AttachmentUnreadable", message)
        });
        // Until the store is listed, files cannot be compared with the newest backup, so the check must not pass yet.
        // Without attachments there is nothing to compare, and a file that cannot be read fails the check either way.
        if is_listed || files.is_empty() || problem.is_some() {
            reporter.report(Subject::Attachments, problem);
        }
        let has_changed = before.is_some_and(|before| before != files);
        before = Some(files);
        // `Survey::run` makes the first check, and repeats it regularly.
        if has_changed {
            check_encryption_at_rest(options, reporter).await;
        }
        sleep(INTERVAL).await;
    }
}

/// Takes a backup at shutdown if a file has changed. Otherwise a restore would combine the latest data, from the change
/// log, with the old file.
pub(super) async fn store_changes(backup: &EtcdBackup, cluster: ClusterId, shared: &SharedState) {
    // Without a good backup, there is no old file that a restore could use.
    let Some((newest, archive)) = shared.newest_good().zip(shared.archive.get()) else { return };
    let files = backup.attachments.read().await;
    // A change of the encryption key counts as a difference too. A file that only the backup has does not, because a
    // new backup would lack that file.
    if !files.differ_from(newest.attachments.as_ref(), &archive.store().keys()) {
        return;
    }
    // Nobody has ordered this backup, so it has no request ID, and `run` chooses the member.
    let job = BackupJob {
        reason: Reason::Scheduled,
        request: None,
        member: None,
        cluster: Some(cluster),
    };
    let unwatched_progress = Arc::default();
    let running = backup.run(archive.store().clone(), job, unwatched_progress);
    let why = match timeout(LAST_BACKUP_TIMEOUT, running).await {
        Ok(Ok(_)) => return,
        Ok(Err(problem)) => problem.message,
        Err(_) => "the backup has timed out".to_owned(),
    };
    tracing::warn!("stopping although no backup has the current attachments: {why}");
}

/// Reports whether the attached files can decrypt a sample of Kubernetes' Secrets. If the sample cannot be read, the
/// last result stays.
pub(super) async fn check_encryption_at_rest(options: &Options, reporter: &Reporter) {
    let Some(sample) = Box::pin(first_secrets(options)).await else { return };
    let problem = match attached_keys(&options.attachments.read().await) {
        Some(keys) => sample.iter().find_map(|secret| why_unreadable(&keys, secret)),
        None if options.are_keys_kept_elsewhere => None,
        // Only an encrypted value has a label, its prefix `k8s:enc:…`.
        None => sample
            .iter()
            .any(|it| KeyLabel::of(&it.value).is_some())
            .then(|| NOT_ATTACHED.to_owned()),
    };
    reporter.report(Subject::AtRest, problem.map(|why| BackupError::new("EncryptedAtRest", why)));
}

/// Returns the keys in the attached encryption configurations, or `None` if no file looks like one. An invalid
/// configuration adds no keys, so it is reported as not decrypting the Secrets, instead of as not attached.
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

/// Explains why `keys` cannot decrypt the Secret. `None` if they can, or if it is not encrypted.
fn why_unreadable(keys: &AtRest, secret: &KeyValue) -> Option<String> {
    let label = KeyLabel::of(&secret.value)?;
    let has_valid_configuration = !keys.is_empty();
    match keys.decrypt(&secret.key, &secret.value) {
        Ok(_) => None,
        // The key is in an external key management service (KMS), so a valid configuration is all that can be checked.
        Err(DecryptError::Kms(_)) if has_valid_configuration => None,
        Err(_) => Some(format!(
            "the attached encryption configuration does not decrypt the Secrets with the {label}, so they would be \
             unreadable after a restore; attach the file that the API server uses"
        )),
    }
}

/// Reads only the first Secrets, because all of them may have hundreds of megabytes. `None` if no voter answers,
/// or the read fails for any reason.
async fn first_secrets(options: &Options) -> Option<Vec<KeyValue>> {
    let any_cluster_id = None;
    let members = options.members.find(any_cluster_id, Window::default()).await.ok()?;
    // `pages` makes linearizable reads, which a learner refuses.
    let member = members.iter().find(|member| !member.status.is_learner)?;
    // Revision 0 is the current one, and the range has no end other than that of the prefix.
    let mut pages = member.client.pages(SECRETS, 0).between(SECRETS, None, SAMPLED_SECRETS);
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
