//! `once`: takes one backup now.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use archive::deleting::{abandoned, keep};
use archive::formats::attachments::Attached;
use archive::formats::manifest::{Manifest, Reason};
use archive_reader::KeyDrop;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::backup::EtcdBackup;
use crate::backup::job::{BackupJob, BackupOutcome, BackupRunner, Progress};
use crate::backup::pipeline::Rate;
use crate::clock::now;
use crate::error::{BackupError, Usage};
use crate::flags::args::{EncryptionArgs, EtcdArgs, OwnerArgs, ScopeArgs, StoreArgs};
use crate::flags::attach::AttachArgs;
use crate::flags::config::client_url;
use crate::lineage::Owner;
use crate::lineage::succession::{Review, needs_review};
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::reading::opened::OpenStore;
use crate::retention::key_drop;
use crate::terminal::output;
use crate::terminal::progress::Bar;
use crate::terminal::signals::interrupted;

/// The removal of an interrupted backup takes a few small calls.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
pub(crate) struct OnceArgs {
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

    /// Why the backup is taken. `before-recovery` and `final` can back up a single surviving member without a quorum;
    /// `scheduled` stores nothing if nothing has changed since the last backup
    #[arg(long, value_enum, default_value_t = ReasonArg::OnDemand)]
    pub reason: ReasonArg,

    /// Client URL of the member to back up, also without quorum. Default: chosen automatically
    #[arg(long, value_name = "URL")]
    pub member: Option<String>,

    /// Maximum MB per second to read from etcd, so that its clients are not slowed down; 0 means no limit
    #[arg(long, value_name = "MB", env = "ETCD_BACKUP_RATE", default_value_t = 0)]
    pub rate: u32,

    /// Protect the backup from retention, as `prune --keep` does
    #[arg(long)]
    pub keep: bool,
}

/// The reason for a backup. The names are the same as in manifests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ReasonArg {
    Scheduled,
    OnDemand,
    BeforeRecovery,
    BeforeUpgrade,
    Final,
}

impl From<ReasonArg> for Reason {
    fn from(reason: ReasonArg) -> Self {
        match reason {
            ReasonArg::Scheduled => Self::Scheduled,
            ReasonArg::OnDemand => Self::OnDemand,
            ReasonArg::BeforeRecovery => Self::BeforeRecovery,
            ReasonArg::BeforeUpgrade => Self::BeforeUpgrade,
            ReasonArg::Final => Self::Final,
        }
    }
}

pub(super) async fn run(args: OnceArgs) -> anyhow::Result<()> {
    if args.keep && args.reason == ReasonArg::Scheduled {
        let advice = "`--reason scheduled` may store nothing that --keep could keep; pass only one";
        return Err(Usage(advice.into()).into());
    }
    let accepted = args.owner.accept_uid.clone();
    let owner = Owner::try_from(args.owner)?;
    let members = EtcdConnection::try_from(args.etcd)?;
    let is_tls = members.tls.is_some();
    let member = args.member.map(|url| client_url("--member", &url, is_tls)).transpose()?;
    let opened =
        OpenStore::with_escrow(&args.store, &ScopeArgs::default(), &args.encryption.escrow).await?;
    let rate = Rate::from_megabytes(args.rate);
    let (lock, stop) = (opened.location.lock(), CancellationToken::new());
    let (cluster_info, guards_encryption) =
        (ClusterInfoSource::None, !args.encryption.no_encryption);
    let backup = EtcdBackup {
        members,
        owner,
        cluster_info,
        copy: None,
        lock,
        rate,
        guards_encryption,
        is_service: false,
        attachments: args.attach.checked(&opened.store.keys())?,
        stop: stop.clone(),
    };
    // The acceptance needs a backup that it applies to.
    let reason = match args.reason {
        ReasonArg::Scheduled if accepted.is_some() => Reason::OnDemand,
        reason => reason.into(),
    };
    let job = BackupJob { reason, request: None, member, cluster: None };
    let counts = Arc::new(Progress::default());
    let running = backup.run(opened.store.clone(), job, counts.clone());
    let transferred = || [counts.received(), counts.expected(), counts.sent()];
    let mut work = pin!(Bar::new("backup", opened.is_quiet).follow(transferred, running));
    let outcome = tokio::select! {
        outcome = &mut work => outcome.map_err(|problem| anyhow!(problem))?,
        () = interrupted() => {
            stop.cancel();
            finish_interrupted(work).await?
        }
    };
    let problem = match &outcome {
        BackupOutcome::Unchanged => {
            print_unchanged(args.store.json)?;
            backup.attachments.read().await.problem()
        }
        BackupOutcome::Stored { manifest, key_drop, .. } => {
            warn_of_drop(key_drop.as_deref());
            print_result(manifest, args.store.json)?;
            if args.reason == ReasonArg::Scheduled {
                warn_if_first(&opened, manifest);
            }
            if args.keep {
                let kept = keep::begin(&*opened.store, &manifest.archive()?, manifest.id).await;
                kept.context("the backup is stored, but not protected from retention")?;
            }
            remove_abandoned(&opened, manifest).await;
            if needs_review(manifest) {
                Box::pin(review(&opened, &backup, manifest, accepted.as_deref())).await?;
            }
            manifest.attachments.valid().and_then(Attached::problem)
        }
    };
    if let Some(problem) = problem {
        bail!("the backup is stored, but without some files: {problem}");
    }
    if backup.members.has_v2_keys().await == Some(true) {
        bail!("the backup is stored, but {}", api::decisions::recoverability::v2_keys_message());
    }
    Ok(())
}

pub(super) fn warn_of_drop(found: Option<&KeyDrop>) {
    if let Some(found) = found {
        output::warn(key_drop::warning(found));
    }
}

/// The folder of a missing mount, or a mistyped prefix, looks like a new store.
fn warn_if_first(opened: &OpenStore, manifest: &Manifest) {
    if manifest.follows.valid().is_some_and(|earlier| earlier.last_started().is_none()) {
        output::warn(format!(
            "this is the first backup of {} in {}; if you expected earlier ones, check the store's URL, and that its \
             volume is mounted",
            manifest.cluster.name,
            opened.store.name()
        ));
    }
}

/// Compares a new history with the earlier ones. After a signal, the next backup does that.
async fn review(
    opened: &OpenStore,
    backup: &EtcdBackup,
    manifest: &Manifest,
    accepted: Option<&str>,
) -> anyhow::Result<()> {
    let archive = &manifest.archive()?;
    let review = Review { store: &opened.store, archive, members: &backup.members, accepted };
    let problem = tokio::select! {
        problem = Box::pin(review.list_and_run()) => problem,
        () = interrupted() => None,
    };
    // Clusters with UIDs of the user's choice may share a name on purpose, and cron would send a mail for each backup.
    let is_first = manifest.lineage.valid().is_some_and(|lineage| lineage.began == manifest.id);
    if is_first || matches!(backup.owner, Owner::ByEtcd { .. }) {
        problem.iter().for_each(output::warn);
    }
    Ok(())
}

fn print_unchanged(is_json: bool) -> anyhow::Result<()> {
    if is_json {
        return output::json(&serde_json::json!({"unchanged": true}));
    }
    output::line("unchanged since the last backup; nothing was written")
}

/// Waits until the interrupted backup has removed its objects or has completed. A second signal ends the wait.
async fn finish_interrupted(
    backup: impl Future<Output = Result<BackupOutcome, BackupError>>,
) -> anyhow::Result<BackupOutcome> {
    let ended = tokio::select! {
        ended = timeout(CLEANUP_TIMEOUT, backup) => ended.ok(),
        () = interrupted() => None,
    };
    match ended {
        Some(Ok(outcome)) => Ok(outcome),
        Some(Err(_)) => bail!("interrupted; the partial backup was removed"),
        None => bail!(
            "interrupted; the partial upload is not listed, and `once` or `prune` will remove it after a day"
        ),
    }
}

/// Removes uploads that were abandoned over a day ago. In a cluster with a sidecar the sidecar does that.
async fn remove_abandoned(opened: &OpenStore, manifest: &Manifest) {
    let work = async {
        let folder = manifest.archive()?.folder()?;
        let found = abandoned::find(&*opened.store, &folder, now()).await?;
        abandoned::remove(&*opened.store, &found).await
    };
    if let Err(error) = work.await {
        tracing::warn!(%error, "abandoned uploads cannot be removed");
    }
}

pub(super) fn print_result(manifest: &Manifest, is_json: bool) -> anyhow::Result<()> {
    if is_json { output::json(manifest) } else { output::line(manifest.id.to_string()) }
}
