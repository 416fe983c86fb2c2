//! Runs one *session*: all tasks that back up etcd into one *archive*, the folder of one UID.
//!
//! The scheduler takes backups, and the *change log* stores etcd's writes between them. [`Protection`] checks the
//! encryption keys, and mirrors the first store to a second one, the *copy*. The [`Survey`] maintains the other
//! archives of the cluster's name. The remaining tasks watch for problems.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use archive::location::StoreUrl;
use etcd::ClusterId;
use futures::FutureExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::archive_choice::ChosenArchive;
use super::options::Options;
use super::reporter::{Reporter, new_metrics};
use super::runner::Runner;
use super::survey::Survey;
use super::{crash_loop, etcd_watch, files, setup};
use crate::backup::EtcdBackup;
use crate::change_log::{ChangeLog, Ending};
use crate::clock::{Clock, latch::Latch, now};
use crate::cluster_archive::ClusterArchive;
use crate::lineage::Owner;
use crate::members::cluster_info::ClusterInfoSource;
use crate::scheduler::{Command, Scheduler, SharedLog, SharedState, Spread};
use crate::server::log_task;
use crate::server::protection::Protection;
use crate::server::settings::Settings;

/// Commands that may wait for the scheduler.
const MAX_COMMANDS: usize = 16;
/// After a restore, how long the next session waits for the log to store the last writes of the old etcd.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the scheduler lists the store, which is how it learns of backups that the command `once` has taken.
const LIST_INTERVAL: Duration = Duration::from_secs(45);

/// Runs until the process stops, the log fails, or the archive must be chosen again ([`Ending::Moved`]). Returns after
/// the last write to the archive.
///
/// `present` and `term` are etcd's state and Raft term when the archive was chosen.
pub(super) async fn run(
    options: &Options,
    reporter: &Reporter,
    ChosenArchive { store, archive, present, term }: ChosenArchive,
    stop: &CancellationToken,
) -> anyhow::Result<Ending> {
    let (settings, protection) = options.settings(archive.uid())?;
    let backup = etcd_backup(options, &settings, &protection)?;
    let first = ClusterArchive::new(store, archive.clone(), &options.store, Clock::system());
    let mut shared = SharedState::new(now());
    shared.copy = protection.copy_archive();
    let mut survey = Survey {
        options,
        reporter,
        // Share the open store now. The scheduler would open it too late for the log, which starts first.
        first: shared.archive.get_or_init(|| Arc::new(first)).clone(),
        copy: shared.copy.clone(),
        retention: settings.retention,
        copy_retention: settings.copy_retention,
        lock: backup.lock,
        copy_lock: protection.copy_lock(),
        keep_log: settings.change_log.map(|log| log.keep),
        // The survey's first round sets this to the last write to any archive of the name.
        last_write_at_start: None,
        // Wakes the survey after a backup of an etcd that may lack the data of an earlier one.
        review_due: Arc::default(),
        // Set if a backup could not be related to the earlier ones, because etcd or a store did not answer.
        needs_retry: false,
    };
    let (mut registry, metrics) = new_metrics();
    let (send, commands) = mpsc::channel(MAX_COMMANDS);
    let log_writing = settings.log(&backup).map(|settings| {
        metrics.log.register(registry.registry());
        let (log, work) = ChangeLog::checked_by(metrics.log.clone(), shared.checks.clone());
        shared.log = SharedLog::new(log, settings.keep);
        // With a derived UID, the log ends by itself if etcd was restored.
        log_task::run(work.owned_by(options.owner()), settings, shared.clone(), send.clone())
    });
    let mut protection_task = protection.start(&shared, send.clone(), registry.registry());
    let mut log_writing = Box::pin(or_never(log_writing)).fuse();
    reporter.begin_session(archive.uid(), shared.clone(), registry, metrics.clone());

    // Done once a job has stored a backup or found etcd unchanged.
    let first_success = Latch::default();
    let runner = Arc::new(Runner {
        backup,
        owner: options.owner(),
        archive: archive.clone(),
        cluster: ClusterId(present.cluster),
        log: shared.log.writer().map(|log| log.state.clone()),
        reporter: reporter.clone(),
        first_success: first_success.clone(),
        review_due: survey.review_due.clone(),
        stop: stop.clone(),
    });
    let keys = options.keys.clone();
    // The default `Spread` adds no delay to the schedule.
    let context = settings.into_context(keys, Spread::default(), Some(runner.clone()), metrics);
    let scheduler = Scheduler::new(context, shared.clone(), commands, stop.clone())
        .with_key_file(options.key_file.clone());
    // Request a backup at once, because only an attempt shows that the settings work. It stores nothing if etcd is
    // unchanged. The request is dropped if a backup that the log has ordered is stored first.
    drop(send.try_send(Command::BackupDue));
    let mut scheduling = JoinSet::new();
    let log_waiter = runner.clone();
    scheduling.spawn(async move {
        // Until the log follows etcd, a backup of a restored etcd would count as data from before the restore.
        log_waiter.wait_for_log().await;
        scheduler.run().await;
    });

    let surveying = async {
        // The survey compares this archive's last backup with the earlier ones, so that backup must be of this etcd.
        first_success.wait().await;
        survey.run().await;
    };
    let watching = etcd_watch::until_replaced(
        &options.members,
        reporter,
        &shared,
        send.clone(),
        present,
        term,
    );
    let ending = tokio::select! {
        ending = &mut log_writing => ending,
        cluster = Box::pin(watching) => Ending::Moved(archive, cluster),
        Some(ended) = scheduling.join_next() => {
            ended.context("the scheduler crashed")?;
            Ending::Stopped
        }
        () = protection_task.crashed() => bail!("the task for keys and the copy ended unexpectedly"),
        never = list_regularly(send.clone()) => match never {},
        // The survey returns if a store was down during a backup and is back, so that the archive is chosen again.
        () = Box::pin(surveying) => Ending::Moved(archive, runner.cluster),
        never = Box::pin(crash_loop::watch(&shared, Clock::system())) => match never {},
        never = Box::pin(setup::watch(options, &shared)) => match never {},
        never = Box::pin(files::watch(options, reporter, &shared, &first_success, send)) => match never {},
    };
    // With `needs_retry`, `Moved` proves no restore: the survey may have requested a new session.
    if matches!(ending, Ending::Moved(..)) && !survey.needs_retry {
        tracing::warn!(archive = %runner.archive, "etcd was restored or replaced");
    }
    scheduling.shutdown().await;
    // The log makes progress only while its future is polled.
    tokio::select! {
        () = end_log(&shared.log, &ending) => {}
        _ = &mut log_writing => {}
    }
    if matches!(ending, Ending::Stopped) && first_success.is_done() {
        // Takes a last backup if a file from `--attach` has changed. If no job has succeeded yet, the first job after
        // the next start stores the file instead.
        files::store_changes(&runner.backup, runner.cluster, &shared).await;
    }
    // This copies once more, so it comes after the last backup and the last changes are stored.
    protection_task.finish().await;
    Ok(ending)
}

/// Configures the backups into this session's archive.
fn etcd_backup(
    options: &Options,
    settings: &Settings,
    protection: &Protection,
) -> anyhow::Result<EtcdBackup> {
    Ok(EtcdBackup {
        members: options.members.clone(),
        // The session has already chosen the archive, so a backup must not derive it from etcd's cluster ID again.
        owner: Owner::Known(settings.archive.clone()),
        cluster_info: ClusterInfoSource::None,
        copy: protection.copy_archive(),
        // For how long the store protects new objects from deletion.
        lock: options.store.parse::<StoreUrl>()?.lock(),
        rate: options.rate,
        // Whether to refuse an unencrypted backup after an encrypted one.
        guards_encryption: options.guards_encryption,
        attachments: options.attachments.clone(),
        // Never cancelled: the scheduler drops the future of a backup that it aborts.
        stop: CancellationToken::new(),
    })
}

/// Makes the scheduler list the store at each [`LIST_INTERVAL`].
async fn list_regularly(commands: mpsc::Sender<Command>) -> Infallible {
    loop {
        sleep(LIST_INTERVAL).await;
        drop(commands.try_send(Command::BackupsChanged));
    }
}

async fn or_never<T>(future: Option<impl Future<Output = T>>) -> T {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}

/// Stores the changes received so far, and stops the log.
async fn end_log(log: &SharedLog, ending: &Ending) {
    if let Some(writer) = log.writer() {
        // `writer.stop` only flushes, with a short timeout that suits a process that exits. Wait longer after a
        // restore, because etcd no longer has these changes, so they could not be read again.
        if matches!(ending, Ending::Moved(..)) {
            writer.flush(FLUSH_TIMEOUT).await;
        }
        writer.stop().await;
    }
    // Ends the log for good, and waits for its last write.
    log.end().await;
}
