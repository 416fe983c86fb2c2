//! The arguments that several commands share; [`super::config`] has the checked types.

use std::path::PathBuf;

use super::user::UserArgs;

pub(crate) const STORE: &str = "Location of the backups: s3://BUCKET/PREFIX?endpoint=URL, a folder, gs://BUCKET/PREFIX or \
                                az://ACCOUNT/CONTAINER/PREFIX. Credentials come from the environment, never from this URL";

pub(crate) const FILE: &str = "The output of `etcdctl snapshot save` or a copy of member/snap/db, plain or in gzip, zlib, \
                               zstd, tar, zip or age; - for standard input";

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct StoreArgs {
    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument, help = STORE)]
    pub store: String,

    #[command(flatten)]
    pub key: KeyArgs,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// A store or a snapshot file, for commands that only read.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct SourceArgs {
    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument, help = STORE,
          required_unless_present = "file")]
    pub store: Option<String>,

    #[arg(long, value_name = "FILE", help = format!("Read this file instead of a store. {FILE}"))]
    pub file: Option<PathBuf>,

    #[command(flatten)]
    pub key: KeyArgs,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

impl SourceArgs {
    /// Ignores the file.
    pub fn of_store(&self) -> StoreArgs {
        let store = self.store.clone().unwrap_or_default();
        StoreArgs { store, key: self.key.clone(), json: self.json }
    }
}

#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct KeyArgs {
    /// The age identity file of encrypted backups. Its last key encrypts. With it, only backups that one of its keys
    /// has written are used. It also decrypts a snapshot file
    #[arg(long, value_name = "FILE", env = "ETCD_BACKUP_KEY_FILE")]
    pub key_file: Option<PathBuf>,
}

/// How new backups are encrypted.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct EncryptionArgs {
    /// An age public key to which the key file is encrypted in each backup, as key.age. Can be repeated
    #[arg(
        long,
        value_name = "PUBLIC_KEY",
        value_delimiter = ',',
        env = "ETCD_BACKUP_ESCROW",
        requires = "key_file"
    )]
    pub escrow: Vec<String>,

    /// Write unencrypted data even if the newest backup is encrypted
    #[arg(long, env = "ETCD_BACKUP_NO_ENCRYPTION", conflicts_with = "key_file")]
    pub no_encryption: bool,
}

/// A backup is kept as long as any of these rules applies to it.
#[derive(Debug, Clone, Copy, clap::Args)]
#[group(id = "keep", multiple = true)]
pub(crate) struct KeepArgs {
    /// Keep the newest N; 0 keeps all
    #[arg(long, value_name = "N")]
    pub max_backups: Option<u32>,
    /// Keep the newest N
    #[arg(long, value_name = "N")]
    pub keep_last: Option<u32>,
    /// Keep the newest of each hour, for the last N hours that have one
    #[arg(long, value_name = "N")]
    pub keep_hourly: Option<u32>,
    /// Keep the newest of each day (UTC), for the last N days that have one
    #[arg(long, value_name = "N")]
    pub keep_daily: Option<u32>,
    /// Keep the newest of each week (from Monday, UTC), for the last N weeks that have one
    #[arg(long, value_name = "N")]
    pub keep_weekly: Option<u32>,
    /// Keep the newest of each month (UTC), for the last N months that have one
    #[arg(long, value_name = "N")]
    pub keep_monthly: Option<u32>,
}

impl From<KeepArgs> for archive::deleting::retention::Policy {
    fn from(keep: KeepArgs) -> Self {
        Self {
            max_backups: keep.max_backups,
            keep_last: keep.keep_last,
            keep_hourly: keep.keep_hourly,
            keep_daily: keep.keep_daily,
            keep_weekly: keep.keep_weekly,
            keep_monthly: keep.keep_monthly,
            ..Self::default()
        }
    }
}

/// Selects backups.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct ScopeArgs {
    /// Only backups of this cluster
    #[arg(long, value_name = "NAME", env = "ETCD_BACKUP_CLUSTER", value_parser = credentials::argument)]
    pub cluster: Option<String>,

    /// Only backups from this Kubernetes namespace; _ for clusters outside Kubernetes
    #[arg(long, value_name = "NAMESPACE", env = "ETCD_BACKUP_NAMESPACE", value_parser = credentials::argument)]
    pub namespace: Option<String>,

    /// Only backups of the cluster with this UID. A restored cluster has a new UID
    #[arg(long, value_name = "UID", env = "ETCD_BACKUP_UID", value_parser = credentials::argument)]
    pub uid: Option<String>,

    /// For the plugin: read the clusters that --uid was restored from too, as without --uid
    #[arg(long, hide = true)]
    pub with_ancestors: bool,
}

/// The connection to etcd. The flags have the same names as in etcdctl.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct EtcdArgs {
    /// Client URLs of members, separated by commas; the other members are discovered. Default: in a sidecar's pod, its
    /// cluster with the sidecar's credentials; elsewhere, port 2379 of this machine, with https if certificates are set
    #[arg(long, value_name = "URLS", value_delimiter = ',', env = "ETCDCTL_ENDPOINTS")]
    pub endpoints: Vec<String>,

    /// CA certificates of the members (PEM). Default on a kubeadm control-plane node: the CA and client certificates in
    /// /etc/kubernetes/pki/etcd
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CACERT")]
    pub cacert: Option<PathBuf>,

    /// The client certificate (PEM), if etcd requires one
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CERT", requires = "key")]
    pub cert: Option<PathBuf>,

    /// The key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", env = "ETCDCTL_KEY", requires = "cert")]
    pub key: Option<PathBuf>,

    #[command(flatten)]
    pub user: UserArgs,
}

/// Names the archive that is written.
#[derive(Debug, clap::Args)]
pub(crate) struct OwnerArgs {
    /// The name of the cluster in the store
    #[arg(long, value_name = "NAME", env = "ETCD_BACKUP_CLUSTER", value_parser = credentials::argument)]
    pub cluster: String,

    /// The cluster's Kubernetes namespace; _ outside Kubernetes
    #[arg(long, value_name = "NAMESPACE", env = "ETCD_BACKUP_NAMESPACE", value_parser = credentials::argument,
          default_value = archive::formats::layout::OUTSIDE_KUBERNETES)]
    pub namespace: String,

    /// Accept the etcd with this UID as the successor of an earlier one whose data it lacks. The warning names the UID
    #[arg(long, value_name = "UID")]
    pub accept_uid: Option<String>,

    /// The UID of the Cluster object. Default: derived from etcd's cluster ID
    #[arg(long, value_name = "UID", env = "ETCD_BACKUP_UID", value_parser = credentials::argument)]
    pub uid: Option<String>,
}
