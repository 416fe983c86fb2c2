//! `serve`: runs the sidecar of a cluster, or protects an etcd without the operator.

mod standalone;

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::backup::pipeline::Rate;
use crate::flags::args::KeyArgs;
use crate::flags::config::keys;
use crate::server::{self, Options};
use standalone::StandaloneArgs;

/// Run the backup scheduler and the HTTP API.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ServeArgs {
    /// Protect any etcd, without the operator, a configuration file or the API. Needs --store and --cluster
    #[arg(long, conflicts_with_all = ["config", "listen", "tls_dir", "read_only", "spread"])]
    pub standalone: bool,

    /// The JSON configuration file.
    #[arg(long, value_name = "FILE", default_value = api::sidecar_protocol::paths::CONFIG)]
    pub config: PathBuf,

    /// Address of the API (mutual TLS). Default: port 19999 on all IPv4 and IPv6 addresses.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<SocketAddr>,

    /// Address of /healthz, /readyz and /metrics (plain HTTP). Default: port 8080 on all IPv4 and IPv6 addresses, or
    /// --health-port with --standalone.
    #[arg(long, value_name = "ADDRESS")]
    pub health_listen: Option<SocketAddr>,

    /// Folder with tls.crt, tls.key and ca.crt for the API. They are reloaded when they change.
    #[arg(long, value_name = "FOLDER", default_value = api::sidecar_protocol::paths::TLS)]
    pub tls_dir: PathBuf,

    /// Only serve existing backups: do not take or delete any, and do not connect to etcd.
    #[arg(long)]
    pub read_only: bool,

    /// Maximum MB per second to read from etcd, so that its clients are not slowed down; 0 means no limit. Backups
    /// before a recovery, a restore in place, a hibernation or a cluster's deletion are never limited.
    #[arg(long, value_name = "MB", env = "ETCD_BACKUP_RATE", default_value_t = 100)]
    pub rate: u32,

    /// Shift a cron schedule by a share of this time, which follows from the cluster's UID. The delay is at most half
    /// the schedule's period.
    #[arg(long, value_name = "TIME", value_parser = archive_reader::input::duration)]
    pub spread: Option<jiff::SignedDuration>,

    /// The copy: another store that gets all backups and the change log. Reads use both stores. With
    /// --standalone, the default is `ETCD_BACKUP_COPY`.
    #[arg(long, value_name = "URL", value_parser = credentials::argument)]
    pub copy_to: Option<String>,

    /// Folder with the cluster's Secrets, as the operator mounts them. Every backup includes them.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["standalone", "read_only"])]
    pub secrets_dir: Option<PathBuf>,

    #[command(flatten)]
    pub key: KeyArgs,

    #[command(flatten)]
    pub alone: StandaloneArgs,
}

pub(super) async fn run(args: ServeArgs) -> anyhow::Result<()> {
    let ServeArgs {
        standalone,
        config,
        listen,
        health_listen,
        tls_dir,
        read_only,
        rate,
        spread,
        copy_to,
        secrets_dir,
        key,
        alone,
    } = args;
    let rate = Rate::from_megabytes(rate);
    if standalone {
        let options = alone.into_options(&key, copy_to, rate, health_listen)?;
        return Box::pin(server::standalone::run(options)).await;
    }
    alone.refuse_flags()?;
    let keys = keys(&key, &[])?;
    let user = alone.etcd.user.try_into()?;
    server::run(Options {
        config,
        listen,
        health_listen,
        tls_dir,
        read_only,
        keys,
        key_file: key.key_file.filter(|file| file.is_file()),
        secrets_dir,
        copy_to,
        rate,
        spread,
        user,
    })
    .await
}
