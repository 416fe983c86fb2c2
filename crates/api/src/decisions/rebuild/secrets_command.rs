//! The command that brings back the Secrets for which a rebuild from Git waits.

use crate::decisions::export_command::{ExportCommand, NOTED_KEY_ID};
use crate::resources::spec::backup::BackupPolicy;

/// The command for the backups of the cluster `uid` in `store`. `None` if they are not encrypted, or not in a bucket.
pub fn secrets_command(
    namespace: &str,
    cluster: &str,
    uid: &str,
    policy: &BackupPolicy,
    store: &str,
) -> Option<String> {
    policy.encryption.as_ref()?;
    let (uid, key_id) = (Some(uid), Some(NOTED_KEY_ID));
    ExportCommand { namespace, cluster, uid, key_id, is_secrets_only: true, managed_by: None }
        .line(policy, store)
}
