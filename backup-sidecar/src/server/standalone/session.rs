//! Runs one session: all tasks that back up etcd into one archive.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use archive::stores::location::StoreUrl;
use etcd::ClusterId;
use futures::FutureExt;
use futures::future::{Fuse, LocalBoxFuture};
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::archive_choice::ChosenArchive;
use super::options::Options;
use super::reporter::{Reporter, new_metrics};
use super::runner::Runner;
use super::survey::Survey;
use super::{crash_loop, etcd_watch, files, setup};
use crate::backup::EtcdBackup;
use crate::change_log::{self, ChangeLog, Ending};
use crate::clock::{Clock, latch::Latch, now};
use crate::cluster_archive::ClusterArchive;
use crate::lineage::{Owner, present::Present};
use crate::members::cluster_info::ClusterInfoSource;
use crate::metrics::Metrics;
use crate::scheduler::{Command, Scheduler, SharedLog, SharedState, Spread};
use crate::server::log_task;
use crate::server::protection::{self, Protection};
use crate::server::settings::Settings;

/// Commands that may wait for the scheduler.
const MAX_COMMANDS: usize = 16;
/// After a restore, how long the next session waits for the log to store the last writes of the old etcd.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the scheduler lists the store, which is how it learns of backups that the command `once` has taken.
const LIST_INTERVAL: Duration = Duration::from_secs(45);

/// Backs up etcd into the chosen archive until the process stops, the log fails, or the archive must be chosen again
/// ([`Ending::Moved`]).
///
/// `Ok` is returned after the last write to the archive, so the next session can start at once. An error means that a
/// setting is invalid or a task has crashed. It skips the orderly shutdown, so the process must exit.
pub(super) async fn run(
    options: &Options,
    reporter: &Reporter,
    chosen: ChosenArchive,
    stop: &CancellationToken,
) -> anyhow::Result<Ending> {
    let (archive, present, term) = (chosen.archive.clone(), chosen.present, chosen.term);
    let (commands, inbox) = mpsc::channel(MAX_COMMANDS);
    let mut session = Session::start(options, reporter, chosen, &commands, inbox, stop)?;

    let exit = Box::pin(session.run_until_exit(commands, present, term)).await;
    let ending = match exit {
        Exit::LogEnded(ending) => ending,
        Exit::EtcdReplaced(cluster) => Ending::Moved(archive, cluster),
        Exit::StoreIsBack => Ending::Moved(archive, session.runner.cluster),
        Exit::SchedulerEnded(result) => {
            result.context("the scheduler crashed")?;
            Ending::Stopped
        }
        Exit::ProtectionCrashed => bail!("the task for keys and the copy ended unexpectedly"),
    };
    // With `needs_retry`, `Moved` proves no restore: the survey may have requested a new session.
    if matches!(ending, Ending::Moved(..)) && !session.survey.needs_retry {
        tracing::warn!(archive = %session.runner.archive, "etcd was restored or replaced");
    }

    Box::pin(session.shut_down(&ending)).await;
    Ok(ending)
}

/// What has ended a session.
enum Exit {
    LogEnded(Ending),
    /// etcd was restored or replaced, and has this cluster ID now.
    EtcdReplaced(ClusterId),
    /// A store that was down during a backup answers again. The archive may have been chosen without it.
    StoreIsBack,
    /// The process is stopping, or the scheduler has crashed.
    SchedulerEnded(Result<(), JoinError>),
    ProtectionCrashed,
}

/// The tasks of a session, and what they share. Fields drop in this order, so an error aborts the scheduler first.
struct Session<'a> {
    scheduler: JoinSet<()>,
    runner: Arc<Runner>,
    /// Not spawned, so the log makes progress only while this is polled. Pending for ever if there is no log, or once
    /// it has ended.
    log: Fuse<LocalBoxFuture<'static, Ending>>,
    protection: protection::Running,
    survey: Survey<'a>,
    shared: SharedState,
    options: &'a Options,
    reporter: &'a Reporter,
}

impl<'a> Session<'a> {
    /// Spawns the scheduler and the task for keys and the copy. The rest starts in [`Self::run_until_exit`].
    fn start(
        options: &'a Options,
        reporter: &'a Reporter,
        ChosenArchive { store, archive, present, .. }: ChosenArchive,
        commands: &mpsc::Sender<Command>,
        inbox: mpsc::Receiver<Command>,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let (settings, protection) = options.settings(archive.uid())?;
        let backup = etcd_backup(options, &settings, &protection)?;
        let first = ClusterArchive::new(store, archive.clone(), &options.store, Clock::system());
        let mut shared = SharedState::new(now());
        shared.copy = protection.copy_archive();
        // Share the open store now. The scheduler would open it too late for the log, which starts first.
        let first = shared.archive.get_or_init(|| Arc::new(first)).clone();
        let survey = Survey::new(options, reporter, &settings, &protection, first, backup.lock);

        let (mut registry, metrics) = new_metrics();
        let log = if let Some(log_settings) = settings.log(&backup) {
            metrics.log.register(registry.registry());
            prepare_log(log_settings, options.owner(), &metrics, &mut shared, commands.clone())
        } else {
            let etcd = (backup.members.clone(), backup.cluster_info.clone());
            log_task::watch_users(etcd, archive.clone(), shared.clone(), commands.clone())
                .boxed_local()
        };
        let protection = protection.start(&shared, commands.clone(), registry.registry());
        reporter.begin_session(archive.uid(), shared.clone(), registry, metrics.clone());

        let runner = Arc::new(Runner {
            backup,
            owner: options.owner(),
            archive,
            cluster: ClusterId(present.cluster),
            log: shared.log.writer().map(|log| log.state.clone()),
            reporter: reporter.clone(),
            first_success: Latch::default(),
            review_due: survey.review_due.clone(),
            stop: stop.clone(),
        });
        let keys = options.keys.clone();
        let no_delay = Spread::default();
        let context = settings.into_context(keys, no_delay, Some(runner.clone()), metrics);
        let scheduler = Scheduler::new(context, shared.clone(), inbox, stop.clone());
        // Request a backup at once, because only an attempt shows that the settings work. It stores nothing if etcd is
        // unchanged. The request is dropped if a backup that the log has ordered is stored first.
        drop(commands.try_send(Command::BackupDue));
        let scheduler = spawn_scheduler(scheduler, runner.clone());

        let log = log.fuse();
        Ok(Self { scheduler, runner, log, protection, survey, shared, options, reporter })
    }

    /// Drives all tasks until one of them ends the session. The survey and the watchers are then cancelled, and the
    /// others are left for [`Self::shut_down`].
    ///
    /// `present` and `term` are etcd's state and Raft term when the archive was chosen.
    async fn run_until_exit(
        &mut self,
        commands: mpsc::Sender<Command>,
        present: Present,
        term: u64,
    ) -> Exit {
        let (options, reporter, shared) = (self.options, self.reporter, &self.shared);
        let first_success = &self.runner.first_success;
        let survey = &mut self.survey;
        let surveying = async move {
            // The survey compares this archive's last backup with the earlier ones, so that backup must be of this etcd.
            first_success.wait().await;
            survey.run().await;
        };
        let watching_etcd = etcd_watch::until_replaced(
            &options.members,
            reporter,
            shared,
            commands.clone(),
            present,
            term,
        );
        let monitoring = monitor(options, reporter, shared, first_success, commands);
        tokio::select! {
            ending = &mut self.log => Exit::LogEnded(ending),
            cluster = Box::pin(watching_etcd) => Exit::EtcdReplaced(cluster),
            Some(result) = self.scheduler.join_next() => Exit::SchedulerEnded(result),
            () = self.protection.crashed() => Exit::ProtectionCrashed,
            () = Box::pin(surveying) => Exit::StoreIsBack,
            never = Box::pin(monitoring) => match never {},
        }
    }

    /// Stops the scheduler, the log and the copy, in this order, so that the copy's last round has all that was stored.
    async fn shut_down(mut self, ending: &Ending) {
        self.scheduler.shutdown().await;
        tokio::select! {
            () = end_log(&self.shared.log, ending) => {}
            _ = &mut self.log => {}
        }
        if matches!(ending, Ending::Stopped) && self.runner.first_success.is_done() {
            // Takes a last backup if a file from `--attach` has changed. If no job has succeeded yet, the first job after
            // the next start stores the file instead.
            files::store_changes(&self.runner.backup, self.runner.cluster, &self.shared).await;
        }
        self.protection.finish().await;
    }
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
        lock: options.store.parse::<StoreUrl>()?.lock(),
        rate: options.rate,
        guards_encryption: options.guards_encryption,
        is_service: true,
        attachments: options.attachments.clone(),
        // Never cancelled: the scheduler drops the future of a backup that it aborts.
        stop: CancellationToken::new(),
    })
}

/// Creates the change log in `shared`, and returns the future that writes it.
fn prepare_log(
    settings: change_log::Settings,
    owner: Owner,
    metrics: &Metrics,
    shared: &mut SharedState,
    commands: mpsc::Sender<Command>,
) -> LocalBoxFuture<'static, Ending> {
    let (log, work) = ChangeLog::checked_by(metrics.log.clone(), shared.checks.clone());
    shared.log = SharedLog::new(log, settings.keep);
    // With a derived UID, the log ends by itself if etcd was restored.
    let work = work.owned_by(owner);
    log_task::run(work, settings, shared.clone(), commands).boxed_local()
}

/// Returns a set with this one task, because a set aborts its tasks when it is dropped.
fn spawn_scheduler(scheduler: Scheduler, runner: Arc<Runner>) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        // Until the log follows etcd, a backup of a restored etcd would count as data from before the restore.
        runner.wait_for_log().await;
        scheduler.run().await;
    });
    task
}

/// Runs the watchers that never end a session. They only report problems and send commands to the scheduler.
async fn monitor(
    options: &Options,
    reporter: &Reporter,
    shared: &SharedState,
    first_success: &Latch,
    commands: mpsc::Sender<Command>,
) -> ! {
    let listing = list_regularly(commands.clone());
    tokio::select! {
        never = listing => never,
        never = Box::pin(crash_loop::watch(shared, Clock::system())) => never,
        never = Box::pin(setup::watch(options, shared)) => never,
        never = Box::pin(files::watch(options, reporter, shared, first_success, commands)) => never,
    }
}

/// Makes the scheduler list the store at each [`LIST_INTERVAL`].
async fn list_regularly(commands: mpsc::Sender<Command>) -> ! {
    loop {
        sleep(LIST_INTERVAL).await;
        drop(commands.try_send(Command::BackupsChanged));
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
