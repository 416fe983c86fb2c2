//! `serve`: runs the sidecar of a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::backup::pipeline::Rate;
use crate::cli::user::UserArgs;
use crate::server::{self, Options};

/// Takes backups by schedule and on demand, and answers the operator.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ServeArgs {
    /// The configuration file, JSON.
    #[arg(long, value_name = "FILE", default_value = api::sidecar::paths::CONFIG)]
    pub config: PathBuf,

    /// Address of the API (mutual TLS). Default: port 19999 of all addresses, of IPv4 and IPv6.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<SocketAddr>,

    /// Address of /healthz, /readyz and /metrics (plain HTTP). Default: port 8080 of all addresses, of IPv4 and
    /// IPv6.
    #[arg(long, value_name = "ADDRESS")]
    pub health_listen: Option<SocketAddr>,

    /// Folder with tls.crt, tls.key and ca.crt for the API; read again when they change.
    #[arg(long, value_name = "FOLDER", default_value = api::sidecar::paths::TLS)]
    pub tls_dir: PathBuf,

    /// Only serve the backups in the archive: take none, delete none, and need no etcd.
    #[arg(long)]
    pub read_only: bool,

    /// The most MB per second to read from etcd, so that its clients are not slowed down; 0: no limit. Backups
    /// before a recovery and before a cluster's deletion have no limit.
    #[arg(long, value_name = "MB", env = "ETCD_BACKUP_RATE", default_value_t = 100)]
    pub rate: u32,

    #[command(flatten)]
    pub user: UserArgs,
}

pub(super) async fn run(args: ServeArgs) -> anyhow::Result<()> {
    let ServeArgs { config, listen, health_listen, tls_dir, read_only, rate, user } = args;
    let (rate, user) = (Rate::from_megabytes(rate), user.try_into()?);
    server::run(Options { config, listen, health_listen, tls_dir, read_only, rate, user }).await
}
