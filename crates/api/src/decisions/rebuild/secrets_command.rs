//! The command that brings back the Secrets for which a rebuild from Git waits.

use crate::decisions::export_command::{NOTED_KEY_ID, command_for};
use crate::resources::spec::backup::BackupPolicy;

/// The command for the backups of the cluster `uid` in `store`. `None` if they are not encrypted, or not in a bucket.
pub fn secrets_command(
    namespace: &str,
    cluster: &str,
    uid: &str,
    policy: &BackupPolicy,
    store: &str,
) -> Option<String> {
    let is_secrets_only = true;
    command_for(namespace, cluster, Some(uid), policy, store, NOTED_KEY_ID, is_secrets_only)
}
