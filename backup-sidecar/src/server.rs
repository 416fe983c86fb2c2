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
mod changed_files;
mod changed_spec;
mod client_name;
mod handover;
mod health;
mod key_file;
pub(crate) mod listener;
mod log_task;
mod protection;
mod saved_secrets;
mod settings;
pub(crate) mod standalone;
#[cfg(test)]
mod tests;
mod tls;
mod users_backup;
mod write_timeout;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::api::names::ports;
use ::api::sidecar_protocol::paths;
use anyhow::{Context, bail};
use archive::formats::layout::ArchivePath;
use futures::future::OptionFuture;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::backup::attachments::Attachments;
use crate::backup::{EtcdBackup, job::BackupRunner, pipeline::Rate};
use crate::change_log::{self, ChangeLog};
use crate::checks::Subject;
use crate::error::Usage;
use crate::lineage::Owner;
use crate::members::announcement_file::AnnouncementFile;
use crate::members::{EtcdConnection, announced::Announced, cluster_info::ClusterInfoSource};
use crate::metrics::{self, Metrics};
use crate::scheduler::SharedLog;
use crate::scheduler::{Scheduler, SchedulerContext, SharedState, Spread};
use crate::server::api::{Api, LiveEtcd};
use crate::server::client_name::ClientName;
use crate::server::handover::Handover;
use crate::server::health::Health;
use crate::server::listener::{Clients, Limits, Server, listen};
use crate::server::protection::Protection;
use crate::server::saved_secrets::SecretWatch;
use crate::server::settings::Settings;
use crate::server::tls::Certificates;

/// Commands that may wait for the scheduler.
const MAX_COMMANDS: usize = 64;
/// How often the certificate files are read again. Kubernetes updates a mounted Secret within about a minute, so
/// ten seconds more do no harm.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The checked flags of `serve`.
#[derive(Debug)]
pub(crate) struct Options {
    pub config: PathBuf,
    pub listen: Option<SocketAddr>,
    pub health_listen: Option<SocketAddr>,
    pub tls_dir: PathBuf,
    pub read_only: bool,
    pub keys: encryption::Keys,
    /// Where `keys` are from, unless that is a pipe, which cannot be read again.
    pub key_file: Option<PathBuf>,
    /// The folder with the Secrets that backups include.
    pub secrets_dir: Option<PathBuf>,
    /// The URL of the copy.
    pub copy_to: Option<String>,
    pub rate: Option<Rate>,
    pub spread: Option<jiff::SignedDuration>,
    pub user: Option<etcd::User>,
}

/// Serves until SIGTERM or SIGINT. A backup that runs at that time is finished first. The scheduler opens the store,
/// and retries until that succeeds.
pub(crate) async fn run(args: Options) -> anyhow::Result<()> {
    // Install the handlers first. The kernel drops signals for which process 1 of a container has no handler, and the
    // pod would stay until its grace period is over.
    let stop =
        telemetry::stop_on_signal().context("cannot install handlers for SIGTERM and SIGINT")?;
    let settings = Settings::load(&args.config, args.read_only);
    let mut settings = settings.map_err(|sentences| Usage(sentences.join("\n")))?;
    let protection =
        Protection::new(args.keys.clone(), args.copy_to.as_ref(), args.read_only, &settings)?;
    let initial = (&settings.config).into();
    let is_in_pod = args.config == Path::new(paths::CONFIG);
    let announced = if is_in_pod {
        Announced::shared_through(AnnouncementFile::of_pod())
    } else {
        Announced::default()
    };
    let cluster_info = ClusterInfoSource::ConfigFile {
        path: args.config.clone(),
        initial,
        announced: announced.clone(),
    };
    let secrets = secret_watch(&args, &settings, cluster_info.clone())?;
    let is_scheduled = !args.read_only && !settings.config.policy.suspend;
    let spec = is_scheduled.then(|| cluster_info.clone());
    let backup = EtcdBackup {
        members: EtcdConnection::of_sidecar(&settings.config, args.user.clone()),
        owner: Owner::Known(settings.archive.clone()),
        cluster_info,
        copy: protection.copy_archive(),
        lock: settings.config.store.parse::<archive::stores::location::StoreUrl>()?.lock(),
        rate: args.rate,
        // The spec is explicit about encryption.
        guards_encryption: false,
        is_service: false,
        attachments: secrets.as_ref().map_or_default(|watch| watch.secrets.clone()),
        // Never cancelled: the scheduler drops the future of a backup that it aborts.
        stop: CancellationToken::new(),
    };
    if !args.read_only {
        settings.log_policy();
    }
    let log = settings.log(&backup).map(|log| (log, settings.config.policy.change_log.is_none()));
    let users = is_scheduled
        .then(|| ((backup.members.clone(), backup.cluster_info.clone()), settings.archive.clone()));
    let handover = Handover::of(&settings.config).filter(|_| is_in_pod);
    let live = (!args.read_only).then(|| LiveEtcd::from(&backup));
    let copy_runner = Arc::new(EtcdBackup { lock: protection.copy_lock(), ..backup.clone() });
    let runner: Option<Arc<dyn BackupRunner>> =
        if args.read_only { None } else { Some(Arc::new(backup)) };
    let mut registry = telemetry::Metrics::new(metrics::PREFIX, env!("CARGO_PKG_VERSION"));
    let metrics = Metrics::register(registry.registry());
    let spread = Spread::new(args.spread.unwrap_or_default(), &settings.config.cluster.uid);
    let client = settings.client.take();
    let context = settings.into_context(protection.keys.clone(), spread, runner, metrics);
    let parts = Parts {
        log,
        users,
        handover,
        protection,
        secrets,
        spec,
        copy_runner,
        live,
        client,
        announced,
    };
    Box::pin(serve(&args, context, parts, registry, stop)).await
}

/// `None` if backups include no Secrets.
fn secret_watch(
    args: &Options,
    settings: &Settings,
    cluster_info: ClusterInfoSource,
) -> Result<Option<SecretWatch>, Usage> {
    let policy = &settings.config.policy;
    let is_wanted = policy.encryption.as_ref().is_some_and(|it| it.include_secrets);
    match &args.secrets_dir {
        None if is_wanted && !args.read_only => {
            Err(Usage("the policy has includeSecrets; pass --secrets-dir".into()))
        }
        None => Ok(None),
        Some(_) if args.keys.is_empty() => {
            Err(Usage("--secrets-dir: Secrets are always encrypted; pass --key-file".into()))
        }
        Some(folder) => {
            let secrets = Attachments::of_secrets(folder.clone());
            Ok(Some(SecretWatch { secrets, is_suspended: policy.suspend, cluster_info }))
        }
    }
}

/// What runs beside the scheduler, or is served.
struct Parts {
    /// With whether it is only the default.
    log: Option<(change_log::Settings, bool)>,
    /// The etcd whose users are watched if there is no log, and its archive.
    users: Option<((EtcdConnection, ClusterInfoSource), ArchivePath)>,
    handover: Option<Handover>,
    protection: Protection,
    secrets: Option<SecretWatch>,
    /// Where the spec is watched, if its changes may cause backups.
    spec: Option<ClusterInfoSource>,
    copy_runner: Arc<dyn BackupRunner>,
    live: Option<LiveEtcd>,
    client: Option<ClientName>,
    announced: Announced,
}

async fn serve(
    args: &Options,
    context: SchedulerContext,
    Parts { log, users, handover, protection, secrets, spec, copy_runner, live, client, announced }: Parts,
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
    shared.copy = protection.copy_archive();
    shared.announced = announced;
    let watching = secrets.map(|watch| {
        shared.checks.begin(Subject::Attachments);
        Box::pin(watch.run(shared.clone(), send.clone()))
    });
    let watching_spec =
        spec.map(|source| Box::pin(changed_spec::watch(source, shared.clone(), send.clone())));
    let writing = log.map(|(settings, is_default)| {
        metrics.log.register(registry.registry());
        let (log, work) = ChangeLog::checked_by(metrics.log.clone(), shared.checks.clone());
        shared.log = SharedLog::new(log, settings.keep);
        shared.log.is_default = is_default;
        log_task::run(work, settings, shared.clone(), send.clone())
    });
    let watching_users = users
        .map(|(etcd, archive)| log_task::watch_users(etcd, archive, shared.clone(), send.clone()));
    let protecting = protection.start(&shared, send.clone(), registry.registry());
    let limits = Limits::default();
    let ready = shared.ready.clone();
    let health = Health { ready, metrics: metrics.clone(), registry: Arc::new(registry), clock };
    let api =
        Api::new(shared.clone(), send, limits, metrics.clone(), args.read_only).with_live(live);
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
    let work = async {
        match (writing, watching_users) {
            (Some(writing), _) => writing.await,
            (None, Some(watching)) => Box::pin(watching).await,
            (None, None) => std::future::pending().await,
        }
    };
    // The operator reads the Secret only every five minutes.
    let watched_file = args.key_file.as_deref().filter(|_| !args.read_only);
    let scheduler =
        Scheduler::new(context, shared.clone(), commands, stop).with_copy_runner(copy_runner);
    let all = run_all(scheduler, &shared.log, handover, protecting, server, health);
    tokio::select! {
        ended = all => ended,
        never = key_file::watch(watched_file, &args.keys, &shared) => match never {},
        _ = work => bail!("the change log ended unexpectedly"),
        Some(()) = OptionFuture::from(watching) => bail!("the watch of the Secrets ended unexpectedly"),
        Some(()) = OptionFuture::from(watching_spec) => bail!("the watch of the spec ended unexpectedly"),
    }
}

/// The API serves until the scheduler has ended, so that the operator sees the result of the last backup.
async fn run_all(
    scheduler: Scheduler,
    log: &SharedLog,
    handover: Option<Handover>,
    mut protecting: protection::Running,
    server: Server,
    health: Server,
) -> anyhow::Result<()> {
    let end = CancellationToken::new();
    let mut scheduler = tokio::spawn(scheduler.run());
    let end_api = end.child_token();
    let mut server = tokio::spawn(server.run(end_api.clone()));
    let mut health = tokio::spawn(health.run_apart(end.clone()));
    tokio::select! {
        ended = &mut scheduler => ended.context("the scheduler crashed")?,
        ended = &mut server => bail!("the API server ended unexpectedly: {ended:?}"),
        ended = &mut health => bail!("the health server ended unexpectedly: {ended:?}"),
        () = protecting.crashed() => bail!("the task for keys and the copy ended unexpectedly"),
    }
    if let Some(writer) = log.writer() {
        if let Some(handover) = handover {
            end_api.cancel();
            let waiting = handover.wait(|| writer.state.is_following(), || server.is_finished());
            log.stop.run_until_cancelled(waiting).await;
        }
        writer.stop().await;
    }
    protecting.finish().await;
    end.cancel();
    server.await.context("the API server crashed")?;
    Ok(health.await.context("the health server crashed")??)
}
