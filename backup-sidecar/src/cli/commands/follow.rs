//! `follow`: writes the change log of any etcd.

use std::future::pending;
use std::sync::Arc;

use anyhow::{anyhow, bail};
use api::duration::Duration;
use archive::{layout::ArchivePath, manifest::Reason, store::Store};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::backup::job::{BackupJob, BackupRunner, Progress};
use crate::backup::pipeline::Rate;
use crate::backup::{EtcdBackup, Owner};
use crate::change_log::members::find;
use crate::change_log::{ChangeLog, Limits, Settings, Snapshots};
use crate::cli::args::{EtcdArgs, OwnerArgs, StoreArgs};
use crate::cli::{config, output};
use crate::members::Members;
use crate::members::cluster_info::ClusterInfoSource;
use crate::metrics::LogMetrics;

/// The pause after a backup that failed.
const PAUSE: std::time::Duration = std::time::Duration::from_secs(10);

/// Arguments of `follow`.
#[derive(Debug, clap::Args)]
pub(crate) struct FollowArgs {
    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub owner: OwnerArgs,

    /// The longest span of changes that may be lost if only the store survives
    #[arg(long, value_name = "TIME", default_value = "2s")]
    pub max_loss: Duration,

    /// How far back every revision stays restorable
    #[arg(long, value_name = "TIME", default_value = "24h")]
    pub keep: Duration,

    /// The most MB per second to read from etcd for a backup that the log starts from; 0: no limit
    #[arg(long, value_name = "MB", env = "ETCD_BACKUP_RATE", default_value_t = 0)]
    pub rate: u32,
}

/// Runs until a stop signal, then stores the changes received so far.
pub(crate) async fn run(args: FollowArgs) -> anyhow::Result<()> {
    let owner = Owner::try_from(args.owner)?;
    let members = Members::try_from(args.etcd)?;
    let location = config::location(&args.store.store)?;
    let mut signals = telemetry::StopSignals::new()?;
    let store: Arc<dyn Store> = location.open(config::store_timeouts()?).await?;
    let archive = archive_of(&owner, &members).await?;
    let (snapshots, orders) = Snapshots::new();
    let backup = EtcdBackup {
        members: members.clone(),
        owner,
        cluster_info: ClusterInfoSource::None,
        lock: location.lock(),
        rate: Rate::from_megabytes(args.rate),
        stop: CancellationToken::new(),
    };
    let settings = Settings {
        members,
        cluster_info: ClusterInfoSource::None,
        archive: archive.clone(),
        max_loss: args.max_loss.into(),
        keep: args.keep.get(),
        lock: location.lock(),
        limits: Limits::default(),
    };
    output::remark(format!(
        "writing the changes of {archive} into {}; Ctrl-C ends it",
        store.name()
    ));
    let (log, work) = ChangeLog::new(LogMetrics::default());
    let stop = CancellationToken::new();
    let stopping = async {
        signals.next().await;
        log.stop().await;
        stop.cancel();
        pending().await
    };
    tokio::select! {
        () = work.run(settings, store.clone(), snapshots, stop.clone()) => {
            if stop.is_cancelled() { Ok(()) } else { Err(anyhow!("the change log broke off")) }
        }
        failed = take_backups(&backup, &store, orders) => Err(failed),
        never = stopping => never,
    }
}

/// The archive of the etcd cluster that answers.
async fn archive_of(owner: &Owner, members: &Members) -> anyhow::Result<ArchivePath> {
    if let Owner::Known(archive) = owner {
        return Ok(archive.clone());
    }
    let found =
        find(members, &ClusterInfoSource::None).await.map_err(|problem| anyhow!(problem))?;
    let Some(first) = found.first() else { bail!("no member of etcd has answered") };
    Ok(owner.archive(first.status.cluster_id)?)
}

/// Takes the backups that the log requests. Returns only after a permanent failure.
async fn take_backups(
    backup: &EtcdBackup,
    store: &Arc<dyn Store>,
    mut orders: mpsc::Receiver<String>,
) -> anyhow::Error {
    while let Some(id) = orders.recv().await {
        loop {
            let (reason, request) = (Reason::OnDemand, Some(id.clone()));
            let job = BackupJob { reason, request, member: None, cluster: None };
            match backup.run(store.clone(), job, Arc::new(Progress::default())).await {
                Ok(_) => break,
                Err(problem) if problem.is_final => return anyhow!(problem),
                Err(problem) => {
                    tracing::warn!("the backup that the log begins with failed: {problem}");
                }
            }
            sleep(PAUSE).await;
        }
    }
    pending().await
}
