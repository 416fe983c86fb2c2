//! The command line of `run` before it is checked; [`super::config::Config`] is the checked form.

use std::path::PathBuf;

use archive::formats::layout::OUTSIDE_KUBERNETES;
use archive_reader::Jump;

use crate::data_dir::member::MemberArgs;

/// Templates and env files leave variables empty, which means unset.
fn quota(text: &str) -> Result<i64, std::num::ParseIntError> {
    if text.is_empty() { Ok(0) } else { text.parse() }
}

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "these are flags")]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub common: CommonArgs,

    /// The moment to restore: a revision, a time such as 2026-11-24T03:00:00Z or '10m ago', or `latest`, which is the
    /// end of the change log. With --backup, the restore starts from that backup
    #[arg(long, value_name = "MOMENT", allow_hyphen_values = true)]
    pub at: Option<String>,

    /// If that exact state cannot be restored, restore the last one before it instead of refusing
    #[arg(long)]
    pub allow_inexact: bool,

    /// Refuse if the result may not be what you mean. Pass =false to accept all doubts
    #[arg(long, value_name = "BOOL", action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_value_t = true, default_missing_value = "true", hide_possible_values = true)]
    pub strict: bool,

    /// The data directory to create. It must be missing or empty, and must not be a mount point. If etcd runs with
    /// --wal-dir, replace that directory with `member/wal` afterwards
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,

    #[command(flatten)]
    pub member: MemberArgs,

    /// Add N to the revision, and mark all older revisions as compacted. A client that saw later revisions then gets an
    /// error and reads again, instead of missing changes. Default: auto, which continues about 1000000000 after the
    /// highest stored revision of the cluster's name, and after every earlier `run` from this store
    #[arg(long, value_name = "N")]
    pub bump_revision: Option<Jump>,

    /// Do not raise the revision. Only safe if no client remembers one
    #[arg(long, conflicts_with = "bump_revision")]
    pub keep_revisions: bool,

    /// Leave out all leases and their keys, such as locks and leader keys. With =false, former holders get
    /// their locks back
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          hide_possible_values = true)]
    pub skip_leased: Option<bool>,

    /// Restore even if the change log shows that etcd required passwords and the backup has none. Anybody can then read
    /// the restored data
    #[arg(long)]
    pub without_passwords: bool,

    /// ID of this restore. If the data directory has the same ID, the restore is already done. Default: derived from
    /// the flags that choose the data and the member
    #[arg(long, value_name = "ID")]
    pub restore_id: Option<String>,

    /// The file for the container's termination message; only written if it exists
    #[arg(long, value_name = "FILE", default_value = "/dev/termination-log")]
    pub termination_log: PathBuf,

    /// Print the termination message on standard output
    #[arg(long)]
    pub json: bool,
}

/// The flags that `run` and `drill` share.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CommonArgs {
    /// Where the backup is: `s3://BUCKET/PREFIX?endpoint=…&region=…`, a folder, `gs://…`, `az://…`,
    /// a backup sidecar, `https://HOST:19999`, or a snapshot file. Credentials come from the environment and the
    /// usual files, never from the URL
    #[arg(long, value_parser = credentials::argument, value_name = "URL")]
    pub from: String,

    /// Use the backup with this ID alone. With --at, start from this backup. `latest` includes the change log
    #[arg(long, value_name = "ID", default_value = "latest")]
    pub backup: String,

    /// SHA-256 of the backup's manifest; a backup with any other content is refused
    #[arg(long, value_name = "SHA256")]
    pub manifest_digest: Option<String>,

    /// Namespace of the cluster that was backed up. Default: `_`, for one outside Kubernetes
    #[arg(long, value_parser = credentials::argument, value_name = "NAMESPACE")]
    pub namespace: Option<String>,

    /// Name of the cluster that was backed up; a sidecar knows its own
    #[arg(long, value_parser = credentials::argument, value_name = "NAME")]
    pub cluster: Option<String>,

    /// UID of the cluster that was backed up, if several clusters had its name
    #[arg(long, value_parser = credentials::argument, value_name = "UID")]
    pub uid: Option<String>,

    /// Folder with tls.crt, tls.key and ca.crt, for a sidecar
    #[arg(long, value_name = "DIR")]
    pub tls_dir: Option<PathBuf>,

    /// The age identity file of encrypted backups. With it, only a backup that one of its keys has written is restored.
    /// It also decrypts a snapshot file
    #[arg(long, value_name = "FILE", env = "ETCD_BACKUP_KEY_FILE")]
    pub key_file: Option<PathBuf>,

    /// For a sidecar with a copy: read only the first store, or only the copy. Default: both
    #[arg(long, value_name = "STORE", value_parser = [api::init_protocol::drill::FIRST, api::init_protocol::drill::COPY])]
    pub only: Option<String>,

    /// The restored etcd's flag of the same name: the size at which it refuses writes. If the data is smaller,
    /// a NOSPACE alarm in the backup is removed
    #[arg(
        long,
        value_name = "BYTES",
        env = "ETCD_QUOTA_BACKEND_BYTES",
        default_value_t = 0,
        value_parser = quota,
        allow_negative_numbers = true
    )]
    pub quota_backend_bytes: i64,

    /// Let this etcdutl write the data directory, which takes longer and twice the disk space. It must have the version
    /// of the etcd that will run. Default: etcdutl is only used for versions other than 3.5.11 to 3.7, from PATH or
    /// /usr/local/bin. For etcd 3.4, this is its etcdctl
    #[arg(long, value_name = "FILE")]
    pub etcdutl: Option<PathBuf>,
}

impl CommonArgs {
    pub(crate) fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(OUTSIDE_KUBERNETES)
    }
}
