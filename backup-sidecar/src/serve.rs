//! `etcd-backup-sidecar serve`: backups by schedule and on demand, and the API for the operator.
//!
//! ```text
//!               commands                       run
//!  API (TLS) ───────────> scheduler (one task) ─────> BackupRunner ──> store
//!     ^  ^                  │        │ list, prune, delete             ^
//!     │  └── published ─────┘        └──────────> ClusterArchive ──────┤
//!     │      status (watch)                                            │
//!     └────────────── lists, streams, manifests ───────────────────────┘
//! ```
//!
//! Only the scheduler starts work, one piece at a time, so two backups never run at once. The API answers from
//! the published status and the store. `docs/backup-api.md` describes the API.

mod api;
mod change_log;
mod client_name;
mod clock;
mod cluster_archive;
mod health;
mod job;
mod listener;
mod options;
mod pins;
mod scheduler;
mod settings;
mod status;
#[cfg(test)]
mod tests;
mod tls;
mod write_timeout;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ::api::{ports, sidecar::SidecarConfig};
use anyhow::{Context, bail};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::log::{self, ChangeLog};
use crate::metrics::{self, Metrics};
use crate::serve::api::Api;
use crate::serve::change_log::SharedLog;
use crate::serve::client_name::ClientName;
use crate::serve::clock::Clock;
use crate::serve::health::Health;
use crate::serve::listener::{Clients, Limits, Server};
use crate::serve::scheduler::{Scheduler, SchedulerContext, SharedState};
use crate::serve::settings::Settings;
use crate::serve::tls::Certificates;

pub use job::{BackupJob, BackupOutcome, BackupRunner, Problem, Progress};
pub use options::ServeArgs;
#[cfg(test)]
pub(crate) use scheduler::tests::world;

/// Commands that may wait for the scheduler.
const MAX_COMMANDS: usize = 64;
/// How often the certificate files are read again. Kubernetes updates a mounted Secret within about a minute, so
/// ten seconds more do no harm.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Why `serve` ended or did not start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// Flags or the configuration file cannot be used; one sentence for each problem. Exit code 2.
    #[error("{}", .0.join("\n"))]
    Usage(Vec<String>),
    /// Any other failure. Exit code 1.
    #[error("{0:#}")]
    Failed(#[from] anyhow::Error),
}

/// Serves until SIGTERM or SIGINT. A backup that runs at that time is finished first.
///
/// `runner` is called once, with the checked configuration, unless the sidecar is `--read-only`. The scheduler
/// opens the store and repeats that until it succeeds.
pub async fn run(
    args: ServeArgs,
    runner: impl FnOnce(&SidecarConfig) -> anyhow::Result<Arc<dyn BackupRunner>>,
) -> Result<(), ServeError> {
    // Install the handlers first. The kernel drops signals for which process 1 of a container has no handler, and the
    // pod would stay until its grace period is over.
    let stop = telemetry::stop_on_signal().context("SIGTERM and SIGINT cannot be handled")?;
    let settings = Settings::load(&args.config, args.read_only).map_err(ServeError::Usage)?;
    let runner = if args.read_only { None } else { Some(runner(&settings.config)?) };
    let mut registry = telemetry::Metrics::new(metrics::PREFIX, env!("CARGO_PKG_VERSION"));
    let log = settings
        .change_log
        .map(|policy| change_log::settings(&args, &settings.config, &settings.archive, policy));
    let log = log.transpose()?;
    let context = SchedulerContext {
        schedule: settings.schedule,
        is_suspended: settings.config.policy.suspend,
        retention: settings.retention,
        archive: settings.archive,
        open: settings.open,
        url: settings.config.store,
        runner,
        clock: Clock::system(),
        metrics: Metrics::register(registry.registry()),
    };
    Ok(Box::pin(serve(&args, context, log, settings.client, registry, stop)).await?)
}

async fn serve(
    args: &ServeArgs,
    context: SchedulerContext,
    log: Option<log::Settings>,
    client: Option<ClientName>,
    mut registry: telemetry::Metrics,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let certificates = Certificates::read(&args.tls_dir, CERTIFICATE_CHECK_INTERVAL).await?;
    let [listener, health_listener] = [
        listen("--listen", args.listen, ports::SIDECAR)?,
        listen("--health-listen", args.health_listen, ports::SIDECAR_HEALTH)?,
    ];
    let addresses = [listener.local_addr()?, health_listener.local_addr()?];
    let (metrics, clock) = (context.metrics.clone(), context.clock.clone());
    let mut shared = SharedState::new(clock.now());
    let (send, commands) = mpsc::channel(MAX_COMMANDS);
    let writing = log.map(|settings| {
        metrics.log.register(registry.registry());
        let (log, work) = ChangeLog::new(metrics.log.clone());
        shared.log = SharedLog::new(log, settings.keep);
        change_log::run(work, settings, shared.clone(), send.clone())
    });
    let limits = Limits::default();
    let ready = shared.ready.clone();
    let health = Health { ready, metrics: metrics.clone(), registry: Arc::new(registry), clock };
    let api = Api::new(shared.clone(), send, limits, metrics.clone(), args.read_only);
    let server = Server {
        listener,
        clients: client.map(|name| Clients { name, refusal: api.refusal() }),
        routes: api.routes(),
        certificates: Some(Arc::new(certificates)),
        limits,
        metrics: metrics.clone(),
    };
    let health = Server {
        listener: health_listener,
        routes: health.routes(),
        certificates: None,
        clients: None,
        limits,
        metrics,
    };
    let [api, probes] = addresses;
    tracing::info!(%api, health = %probes, "serving");
    let log = shared.log.writer().cloned();
    let work = async {
        match writing {
            Some(writing) => writing.await,
            None => std::future::pending().await,
        }
    };
    let scheduler = Scheduler::new(context, shared, commands, stop);
    let all = run_all(scheduler, log, server, health);
    tokio::select! {
        ended = all => ended,
        () = work => bail!("the change log ended unexpectedly"),
    }
}

/// The API serves until the scheduler has ended, so that the operator sees the result of the last backup.
async fn run_all(
    scheduler: Scheduler,
    log: Option<ChangeLog>,
    server: Server,
    health: Server,
) -> anyhow::Result<()> {
    let end = CancellationToken::new();
    let mut scheduler = tokio::spawn(scheduler.run());
    let mut server = tokio::spawn(server.run(end.clone()));
    let mut health = tokio::spawn(health.run(end.clone()));
    tokio::select! {
        ended = &mut scheduler => ended.context("the scheduler crashed")?,
        ended = &mut server => bail!("the API server ended unexpectedly: {ended:?}"),
        ended = &mut health => bail!("the health server ended unexpectedly: {ended:?}"),
    }
    if let Some(log) = log {
        log.stop().await;
    }
    end.cancel();
    server.await.context("the API server crashed")?;
    health.await.context("the health server crashed")
}

fn listen(flag: &str, chosen: Option<SocketAddr>, port: u16) -> anyhow::Result<TcpListener> {
    let listener = telemetry::listen(chosen, port).and_then(TcpListener::from_std);
    listener.with_context(|| {
        let address = chosen.map_or_else(|| format!("port {port}"), |address| address.to_string());
        format!("{address} cannot be listened on; choose another {flag}")
    })
}
