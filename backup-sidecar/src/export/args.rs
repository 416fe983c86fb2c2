//! The flags of `export`, which prints the manifests that rebuild a lost Cluster from its store.

use std::path::PathBuf;

use api::decisions::export_command::{NOTED_KEY_ID, TOOLS};
use archive::formats::layout::BackupId;
use archive_reader::{Target, input};
use encryption::KeyId;

use crate::flags::args::{KeyArgs, STORE};
use crate::reading::moment;

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct ExportArgs {
    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument, help = STORE)]
    pub(super) store: String,

    /// The namespace of the lost Cluster. The new one gets the same, except in a rehearsal
    #[arg(long, value_name = "NAMESPACE", env = "ETCD_BACKUP_NAMESPACE", value_parser = credentials::argument)]
    pub(super) namespace: String,

    /// The name of the Cluster
    #[arg(long, value_name = "NAME", env = "ETCD_BACKUP_CLUSTER", value_parser = credentials::argument)]
    pub(super) cluster: String,

    /// The UID of the lost Cluster, if several had the name
    #[arg(long, value_name = "UID", env = "ETCD_BACKUP_UID", value_parser = credentials::argument)]
    pub(super) uid: Option<String>,

    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true,
          help = moment::HELP)]
    pub(super) at: Option<Target>,

    /// If that exact state is not stored, use the last one before it
    #[arg(long)]
    pub(super) allow_inexact: bool,

    #[arg(long, value_name = "BOOL", action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_value_t = true, default_missing_value = "true", hide_possible_values = true,
          help = moment::STRICT)]
    pub(super) strict: bool,

    /// The file with the secret escrow key. It decrypts the key file that is stored with each backup, and takes the
    /// place of --key-file
    #[arg(long, value_name = "FILE")]
    pub(super) escrow_key: Option<PathBuf>,

    /// The ID of the backup key, which `kubectl etcd status` has shown. It proves that the stored key file is not
    /// forged. Can be repeated
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = key_id)]
    pub(super) key_id: Vec<KeyId>,

    #[command(flatten)]
    pub(super) key: KeyArgs,

    /// Accept unencrypted backups, or an escrow key without --key-id. Anybody who can write to the store could have
    /// forged the result, so this needs --output, and you must review that file
    #[arg(long, conflicts_with = "key_id")]
    pub(super) trust_store: bool,

    /// The tool that will take the Cluster back. The operator makes it the manager of the fields that kubectl applies
    #[arg(long, value_name = "TOOL", value_parser = TOOLS)]
    pub(super) managed_by: Option<String>,

    /// Leave out the Cluster, because Git or Helm owns it
    #[arg(long)]
    pub(super) secrets_only: bool,

    /// Leave out the Cluster and all Secrets from the backup's attachments, and print only the Secret of the backup key
    #[arg(long, conflicts_with_all = ["secrets_only", "files_from"])]
    pub(super) key_only: bool,

    /// Take the spec and the Secrets from this backup, if those of the restored one are damaged or missing
    #[arg(long, value_name = "ID")]
    pub(super) files_from: Option<BackupId>,

    /// Also print a Secret with the S3 access key that this command has in its environment
    #[arg(long)]
    pub(super) with_store_credentials: bool,

    /// Continue although the change log was written in the last three minutes
    #[arg(long)]
    pub(super) allow_running_source: bool,

    /// Rehearse the rebuild in this new namespace, while production runs. Pipe the output into `kubectl create -f -`
    #[arg(long, value_name = "NAMESPACE", value_parser = credentials::argument,
          conflicts_with_all = ["secrets_only", "key_only"])]
    pub(super) rehearse_in: Option<String>,

    /// Check the keys and the attachments, and print only a summary
    #[arg(long, conflicts_with = "output")]
    pub(super) check: bool,

    /// Write the manifests into this new file, with mode 0600
    #[arg(short, long, value_name = "FILE")]
    pub(super) output: Option<PathBuf>,
}

impl ExportArgs {
    /// Whether the output includes the Cluster, and not only Secrets.
    pub(super) fn wants_cluster(&self) -> bool {
        !self.secrets_only && !self.key_only
    }
}

/// Parses `--key-id`. Accepts upper case and surrounding spaces, because people copy the ID from their notes.
fn key_id(text: &str) -> Result<KeyId, String> {
    if text == NOTED_KEY_ID {
        let remedy = "replace it with the ID in your saved rebuild command, because one from the store may be forged; if \
                      you have none, pass --trust-store --output FILE instead, and review that file";
        return Err(remedy.to_owned());
    }
    text.trim().to_ascii_lowercase().parse()
}
