//! The command line before it is checked; [`crate::config`] has the checked types.

mod moments;

use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};
use jiff::Timestamp;

use crate::{log::FollowArgs, serve::ServeArgs, user::UserArgs};

pub(crate) use moments::{DiffArgs, GetArgs, KeysArgs, PutBackArgs};

const EXAMPLES: &str = "\
Examples:
  Back up any etcd into a folder, and list the backup:
    etcd-backup-sidecar once --endpoints http://127.0.0.1:2379 --store file:///backups --cluster kv
    etcd-backup-sidecar list --store file:///backups

  The same with TLS and an S3 store (keys from the environment, as for every AWS tool):
    etcd-backup-sidecar once --cluster kv --endpoints https://10.0.0.1:2379 \\
      --cacert ca.crt --cert client.crt --key client.key \\
      --store 's3://bucket/prefix?endpoint=http://minio:9000'

  Restore: fetch the database and restore it with etcdutl:
    etcd-backup-sidecar fetch latest -o kv.db --store file:///backups
    etcdutl snapshot restore kv.db --data-dir new

  The same with only gunzip, from the path that `show` prints:
    gunzip -c data.db.gz > kv.db

  The database as it was at revision 812345, just before a mistake:
    etcd-backup-sidecar fetch --revision 812345 -o kv.db --store file:///backups

Exit codes: 0 success, 1 failed, 2 the command line cannot be used.";

const STORE: &str = "\
Where the backups are: s3://BUCKET/PREFIX?endpoint=URL, file:///FOLDER, gs://BUCKET/PREFIX or \
az://ACCOUNT/CONTAINER/PREFIX. Credentials are never in this URL; they come from the environment";

/// Takes, verifies, stores and serves backups of etcd clusters.
#[derive(Debug, Parser)]
#[command(version, after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub command: Command,

    /// Log level: error, warn, info, debug, trace, or target=level. Absent: info for serve, warn for the
    /// others. Logs go to standard error
    #[arg(long, global = true, value_name = "LEVEL", env = "ETCD_BACKUP_LOG")]
    pub log: Option<String>,

    /// Log format: text or json
    #[arg(
        long,
        global = true,
        value_name = "FORMAT",
        env = "ETCD_BACKUP_LOG_FORMAT",
        default_value = "text"
    )]
    pub log_format: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Takes backups by schedule and on demand, and answers the operator
    Serve(ServeArgs),
    /// Takes one backup now and prints its ID
    Once(OnceArgs),
    /// Lists the time ranges that change logs cover, then the backups, newest first
    List(ListArgs),
    /// Shows the details of one backup, or the changes around a revision or a time
    Show(ShowArgs),
    /// Reads backups from the store, checks every byte and records the result
    Verify(VerifyArgs),
    /// Deletes backups that no rule keeps, and unfinished ones that are older than a day
    Prune(PruneArgs),
    /// Writes a backup's uncompressed database into a file, for etcdutl
    Fetch(FetchArgs),
    /// Lists the keys as they were at a revision or a time
    Keys(KeysArgs),
    /// Prints a key's value as it was at a revision or a time
    Get(GetArgs),
    /// Lists the changes between two revisions or times, in order. Use it to find the revision before a mistake
    Diff(DiffArgs),
    /// Compares the keys of a running etcd with those at a revision or a time. With --yes, restores the earlier keys
    PutBack(PutBackArgs),
    /// Writes every change of an etcd into the store, until it is stopped
    Follow(FollowArgs),
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct StoreArgs {
    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument, help = STORE)]
    pub store: String,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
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

    /// Only backups of the cluster with this UID; after a restore a cluster has another one
    #[arg(long, value_name = "UID", env = "ETCD_BACKUP_UID", value_parser = credentials::argument)]
    pub uid: Option<String>,
}

/// The connection to etcd. The flags have the same names as in etcdctl.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct EtcdArgs {
    /// Client URLs of members, separated by commas; the others are found by the member list. Default: in a
    /// sidecar's pod its cluster, with the sidecar's credentials; elsewhere the etcd of this machine at port 2379, by
    /// https if certificates are given
    #[arg(long, value_name = "URLS", value_delimiter = ',', env = "ETCDCTL_ENDPOINTS")]
    pub endpoints: Vec<String>,

    /// The CA certificates of the members (PEM). Absent on a control-plane node of kubeadm: the CA and client
    /// certificates in /etc/kubernetes/pki/etcd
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
          default_value = archive::layout::OUTSIDE_KUBERNETES)]
    pub namespace: String,

    /// The UID of the Cluster object. Absent: derived from etcd's cluster ID
    #[arg(long, value_name = "UID", env = "ETCD_BACKUP_UID", value_parser = credentials::argument)]
    pub uid: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct OnceArgs {
    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub owner: OwnerArgs,

    /// The reason; `before-recovery` and `final` also back up a single surviving member without quorum,
    /// `scheduled` stores nothing if nothing has changed since the last backup
    #[arg(long, value_enum, default_value_t = ReasonArg::OnDemand)]
    pub reason: ReasonArg,

    /// Client URL of the member to back up, also without quorum. Absent: chosen automatically
    #[arg(long, value_name = "URL")]
    pub member: Option<String>,

    /// The most MB per second to read from etcd, so that its clients are not slowed down; 0: no limit
    #[arg(long, value_name = "MB", env = "ETCD_BACKUP_RATE", default_value_t = 0)]
    pub rate: u32,
}

/// The reason for a backup. The names are the same as in manifests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReasonArg {
    Scheduled,
    OnDemand,
    BeforeRecovery,
    BeforeUpgrade,
    Final,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ShowArgs {
    /// The backup, as `list` shows it, or `latest`
    #[arg(required_unless_present_any = ["revision", "time"])]
    pub id: Option<String>,

    /// The changes around this revision, from the change log
    #[arg(long, value_name = "N", conflicts_with = "time")]
    pub revision: Option<u64>,

    /// The changes around this time, such as 2026-11-24T03:00:00Z
    #[arg(long, value_name = "TIME", conflicts_with = "id")]
    pub time: Option<Timestamp>,

    /// How many revisions are shown up to that moment, and after it
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub around: u64,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// The backup, as `list` shows it, or `latest`
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub id: Option<String>,
    /// Verify all backups
    #[arg(long)]
    pub all: bool,
    /// Also compute the hash that `etcdutl snapshot status` prints; needs space for the database in TMPDIR
    #[arg(long)]
    pub hash: bool,
    /// Also rebuild the backup from the one before it and the change log, and compare all rows; needs space for both in TMPDIR
    #[arg(long)]
    pub change_log: bool,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PruneArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
    #[command(flatten)]
    pub keep: KeepArgs,

    /// Keep this backup permanently, regardless of the rules of this and later calls. May be repeated
    #[arg(long = "keep", value_name = "ID")]
    pub keep_ids: Vec<String>,

    /// Undo --keep for this backup. May be repeated
    #[arg(long = "unkeep", value_name = "ID")]
    pub unkeep_ids: Vec<String>,

    /// Only print what would be deleted, and why
    #[arg(long)]
    pub dry_run: bool,
}

/// A backup is kept as long as any of these rules applies to it.
#[derive(Debug, Clone, Copy, clap::Args)]
#[group(id = "keep", required = true, multiple = true)]
pub(crate) struct KeepArgs {
    /// The newest N; 0 keeps all
    #[arg(long, value_name = "N")]
    pub max_backups: Option<u32>,
    /// The newest N
    #[arg(long, value_name = "N")]
    pub keep_last: Option<u32>,
    /// The newest of each hour, for the last N hours that have one
    #[arg(long, value_name = "N")]
    pub keep_hourly: Option<u32>,
    /// The newest of each day (UTC), for the last N days that have one
    #[arg(long, value_name = "N")]
    pub keep_daily: Option<u32>,
    /// The newest of each week (from Monday, UTC), for the last N weeks that have one
    #[arg(long, value_name = "N")]
    pub keep_weekly: Option<u32>,
    /// The newest of each month (UTC), for the last N months that have one
    #[arg(long, value_name = "N")]
    pub keep_monthly: Option<u32>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct FetchArgs {
    /// The backup, as `list` shows it, or `latest`. Optional with --revision or --time
    #[arg(required_unless_present_any = ["revision", "time"])]
    pub id: Option<String>,

    /// The database as it was after this revision of etcd, with all keys, values, versions and leases
    #[arg(long, value_name = "N", conflicts_with = "time")]
    pub revision: Option<u64>,

    /// The database as it was at this time, such as 2026-11-24T03:00:00Z, if a change log was written then; otherwise the
    /// last backup that was begun at this time or before
    #[arg(long, value_name = "TIME", conflicts_with = "id")]
    pub time: Option<Timestamp>,

    /// Keep the whole history up to the revision. By default, values that the change log overwrites are dropped as in a
    /// compaction, because the whole history may exceed etcd's quota
    #[arg(long)]
    pub keep_revisions: bool,

    /// The file to write; it appears only after every byte was checked
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,

    /// Replace the file if it exists
    #[arg(long)]
    pub force: bool,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}
