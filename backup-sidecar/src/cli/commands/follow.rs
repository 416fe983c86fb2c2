//! `follow`: writes the change log of any etcd.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, bail};
use archive::formats::layout::ArchivePath;
use archive::stores::Store;
use archive_reader::input;
use etcd::ClusterId;
use jiff::SignedDuration;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::backup::EtcdBackup;
use crate::backup::attachments::Attachments;
use crate::backup::pipeline::Rate;
use crate::change_log::members::find;
use crate::change_log::{BackupRequests, Backups, ChangeLog, Ending, Limits, Settings};
use crate::error::BackupError;
use crate::flags::args::{EncryptionArgs, EtcdArgs, OwnerArgs, StoreArgs};
use crate::flags::attach::AttachArgs;
use crate::flags::config;
use crate::lineage::{Owner, compare};
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::metrics::LogMetrics;
use crate::reading::opened::open_store;
use crate::retention::key_drop::KeyDropArgs;
use crate::terminal::output;

/// How long the exit waits for a backup that the log needs.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// An unencrypted log looks for encrypted backups after ten times `--max-loss`, within these limits.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_mins(1);

/// Arguments of `follow`.
#[derive(Debug, clap::Args)]
pub(crate) struct FollowArgs {
    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub owner: OwnerArgs,
    #[command(flatten)]
    pub encryption: EncryptionArgs,
    #[command(flatten)]
    pub attach: AttachArgs,
    #[command(flatten)]
    pub key_drop: KeyDropArgs,

    /// The longest span of changes that may be lost if only the store survives
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = input::duration)]
    pub max_loss: SignedDuration,

    /// How far back every revision stays restorable, such as 24h, 7d or 1w
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = input::duration)]
    pub keep: SignedDuration,

    /// Maximum MB per second to read from etcd for the backups that the log needs; 0 means no limit
    #[arg(long, value_name = "MB", env = "ETCD_BACKUP_RATE", default_value_t = 0)]
    pub rate: u32,
}

/// The flags that concern only the backups.
struct BackupFlags {
    rate: Option<Rate>,
    attachments: Attachments,
    accepted: Option<String>,
    skips_hold: bool,
}

/// Runs until a stop signal, then stores the changes received so far.
pub(crate) async fn run(args: FollowArgs) -> anyhow::Result<()> {
    let accepted = args.owner.accept_uid.clone();
    let owner = Owner::try_from(args.owner)?;
    let members = EtcdConnection::try_from(args.etcd)?;
    let location = config::location(&args.store.store)?;
    let keys = config::keys(&args.store.key, &args.encryption.escrow)?;
    let attachments = args.attach.checked(&keys)?;
    let mut signals = telemetry::StopSignals::new()?;
    let stop = CancellationToken::new();
    let signalled = stop.clone();
    drop(tokio::spawn(async move {
        signals.next().await;
        signalled.cancel();
    }));
    let store: Arc<dyn Store> = Arc::new(open_store(&location, keys).await?);
    let (archive, mut cluster) = first_archive(&owner, &members, &*store).await?;
    members.warn_of_v2_keys().await;
    let mut guard = JoinSet::new();
    if !args.encryption.no_encryption {
        if let Some(refusal) = refusal(&store, &archive).await {
            bail!(refusal);
        }
        if store.keys().is_empty() {
            let pause = args.max_loss.unsigned_abs().saturating_mul(10);
            let pause = pause.clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
            guard.spawn(stop_when_encrypted(store.clone(), archive.clone(), pause, stop.clone()));
        }
    }
    let mut settings = Settings {
        members,
        cluster_info: ClusterInfoSource::None,
        archive,
        max_loss: args.max_loss.unsigned_abs(),
        keep: args.keep,
        lock: location.lock(),
        limits: Limits::default(),
    };
    let (rate, skips_hold) = (Rate::from_megabytes(args.rate), !args.key_drop.hold_before_key_drop);
    let flags = BackupFlags { rate, attachments, accepted, skips_hold };
    loop {
        let archive = &settings.archive;
        output::note(format!(
            "writing the changes of {archive} to {}; press Ctrl-C to stop",
            store.name()
        ));
        let writing = write(&owner, cluster, &settings, &flags, &store, &stop);
        match Box::pin(writing).await? {
            Ending::Stopped => {
                if let Some(Ok(Some(refusal))) = guard.join_next().await {
                    bail!(refusal);
                }
                return Ok(());
            }
            Ending::Crashed => bail!("the change log ended unexpectedly"),
            Ending::Failed(problem) => bail!(problem),
            Ending::Moved(next, id) => {
                tracing::warn!(
                    "etcd was restored or replaced, so the change log of {archive} ends"
                );
                (settings.archive, cluster) = (next, Some(id));
            }
        }
    }
}

/// Why nothing may be written without a key. A store that fails must not keep the log from running.
async fn refusal(store: &Arc<dyn Store>, archive: &ArchivePath) -> Option<BackupError> {
    let checking = Box::pin(compare::refuse_unencrypted(store, archive));
    timeout(BACKUP_TIMEOUT, checking).await.ok()?.err().filter(|problem| problem.is_final)
}

/// Stops an unencrypted log once an encrypted backup appears, because a restore with the key would ignore the log.
async fn stop_when_encrypted(
    store: Arc<dyn Store>,
    archive: ArchivePath,
    pause: Duration,
    stop: CancellationToken,
) -> Option<BackupError> {
    let watching = async {
        loop {
            sleep(pause).await;
            if let Some(refusal) = refusal(&store, &archive).await {
                return refusal;
            }
        }
    };
    let refusal = stop.run_until_cancelled(watching).await;
    stop.cancel();
    refusal
}

/// The archive of the etcd cluster that answers, and the cluster ID if the UID is derived from it.
async fn first_archive(
    owner: &Owner,
    members: &EtcdConnection,
    store: &dyn Store,
) -> anyhow::Result<(ArchivePath, Option<ClusterId>)> {
    if let Owner::Known(archive) = owner {
        return Ok((archive.clone(), None));
    }
    let found = find(members, &ClusterInfoSource::None).await?;
    let Some(first) = found.first() else { bail!("no etcd member has answered") };
    let id = first.status.cluster_id;
    Ok((owner.current_archive(store, id, None).await?, Some(id)))
}

/// Writes the log and its backups into one archive.
async fn write(
    owner: &Owner,
    cluster: Option<ClusterId>,
    settings: &Settings,
    flags: &BackupFlags,
    store: &Arc<dyn Store>,
    stop: &CancellationToken,
) -> anyhow::Result<Ending> {
    let (log, work) = ChangeLog::new(LogMetrics::default());
    let (snapshots, orders) = BackupRequests::new();
    let backups = Backups {
        runner: EtcdBackup {
            members: settings.members.clone(),
            owner: Owner::Known(settings.archive.clone()),
            cluster_info: ClusterInfoSource::None,
            copy: None,
            lock: settings.lock,
            rate: flags.rate,
            guards_encryption: false,
            is_service: false,
            attachments: flags.attachments.clone(),
            stop: CancellationToken::new(),
        },
        cluster,
        store: store.clone(),
        archive: settings.archive.clone(),
        keep: settings.keep,
        skips_hold: flags.skips_hold,
        state: log.state.clone(),
        accepted: flags.accepted.clone(),
        review_due: Notify::new(),
    };
    let (work, end) = (work.owned_by(owner.clone()), CancellationToken::new());
    let mut writing = pin!(work.run(settings.clone(), store.clone(), snapshots, end.clone()));
    let finished = tokio::select! {
        biased;
        ending = &mut writing => return Ok(ending),
        finished = back_up_until(stop, &log, &backups, orders) => finished,
    };
    end.cancel();
    let ending = writing.await;
    finished.map(|()| ending)
}

/// Takes backups until `stop`. Succeeds only if all received changes and the ordered backups are stored.
async fn back_up_until(
    stop: &CancellationToken,
    log: &ChangeLog,
    backups: &Backups,
    orders: mpsc::Receiver<String>,
) -> anyhow::Result<()> {
    let finish = CancellationToken::new();
    let mut taking = pin!(backups.run(orders, &finish));
    let flushing = async {
        stop.cancelled().await;
        log.stop().await
    };
    let is_stored = tokio::select! {
        is_stored = flushing => is_stored,
        failed = &mut taking => {
            log.stop().await;
            return Ok(failed?);
        }
    };
    if !is_stored {
        let why = log.state.status().problem;
        bail!(
            "the last changes were not stored: {}",
            why.as_deref().unwrap_or("the store is too slow")
        );
    }
    finish.cancel();
    let late = anyhow!(
        "stopped before the backup that the change log needs was stored; run `follow` again, or take one with `once`"
    );
    Ok(timeout(BACKUP_TIMEOUT, taking).await.map_err(|_| late)??)
}
