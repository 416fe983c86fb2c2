//! The command line of `drill`.

use std::path::PathBuf;

use archive_reader::{Target, input};
use jiff::SignedDuration;

use crate::restore::args::CommonArgs;

#[derive(Debug, clap::Args)]
pub(crate) struct DrillArgs {
    #[command(flatten)]
    pub common: CommonArgs,

    /// With --backup: `latest` for the change log after that backup too, or its ID for the backup alone
    #[arg(long, value_name = "MOMENT", value_parser = input::moment)]
    pub at: Option<Target>,

    /// The longest acceptable time from the start of the restore to etcd's first write, such as 2m
    #[arg(long, value_name = "TIME", value_parser = input::duration)]
    pub rto: Option<SignedDuration>,

    /// The folder for the temporary data, which needs the size of the database and 256 MiB. If a drill is killed, the
    /// next one removes its data. Default: TMPDIR
    #[arg(long, value_name = "DIR")]
    pub work_dir: Option<PathBuf>,

    /// The etcd to start. Default: the one beside etcdutl, or from PATH or /usr/local/bin
    #[arg(long, value_name = "FILE")]
    pub etcd: Option<PathBuf>,

    /// An etcd of another version, which is started instead if only it can read the backup
    #[arg(long, value_name = "FILE", env = "ETCD_DRILL_FALLBACK_ETCD", conflicts_with = "etcdutl")]
    pub fallback_etcd: Option<PathBuf>,

    /// The setting that selects this etcd, such as a Helm value. The result names it if etcd cannot read the backup
    #[arg(long, value_name = "NAME")]
    pub version_setting: Option<String>,

    #[command(flatten)]
    pub live: LiveArgs,

    /// The file for the container's termination message; only written if it exists
    #[arg(long, value_name = "FILE", default_value = "/dev/termination-log")]
    pub termination_log: PathBuf,

    /// Print the termination message on standard output
    #[arg(long)]
    pub json: bool,
}

/// The running etcd. The flags have the same names as in etcdctl.
#[derive(Debug, clap::Args)]
pub(crate) struct LiveArgs {
    /// Client URLs of the running etcd to compare with, separated by commas. Every voter that answers is read, so
    /// pass all members. Default: the etcd of a sidecar; with a store, nothing is compared
    #[arg(long, value_name = "URLS", value_delimiter = ',', env = "ETCDCTL_ENDPOINTS")]
    pub endpoints: Vec<String>,

    /// Also compare with the other members, at the client URLs that they advertise
    #[arg(long, requires = "endpoints")]
    pub all_members: bool,

    /// CA certificates of the members (PEM)
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CACERT")]
    pub cacert: Option<PathBuf>,

    /// The client certificate (PEM), if etcd requires one
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CERT", requires_all = ["key", "cacert"])]
    pub cert: Option<PathBuf>,

    /// The key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", env = "ETCDCTL_KEY", requires = "cert")]
    pub key: Option<PathBuf>,

    /// An etcd user that may read all keys, as NAME or NAME:PASSWORD
    #[arg(long, value_name = "NAME", env = "ETCDCTL_USER", hide_env_values = true)]
    pub user: Option<String>,

    /// That user's password. Prefer the variable, because other users can see flags
    #[arg(
        long,
        value_name = "PASSWORD",
        env = "ETCDCTL_PASSWORD",
        hide_env_values = true,
        requires = "user"
    )]
    pub password: Option<String>,
}
