//! Runs the change log beside the scheduler, or without one only its watch of etcd's users.
//!
//! The scheduler takes the backups that the log requests, keeps the backups that the log starts from, and stops the log
//! before the archive is deleted.

use std::future::pending;
use std::time::Duration;

use api::sidecar_protocol::{BackupOrder, RequestState};
use archive::formats::layout::ArchivePath;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::change_log::{self, BackupRequests, ChangeLog, Ending, Settings, Stage, State, Work};
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::metrics::LogMetrics;
use crate::scheduler::{Command, SharedState};

/// How often to check whether the scheduler has opened the store.
const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How often to check the backup that the log has ordered.
const ORDER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Writes the log, except while it must pause. It resumes as a new process would. Returns only if it ends by itself.
pub(super) async fn run(
    mut work: Work,
    settings: Settings,
    shared: SharedState,
    commands: mpsc::Sender<Command>,
) -> Ending {
    let log = &shared.log;
    let ending = loop {
        let pause = log.stop.child_token();
        let ending =
            Box::pin(write(work, settings.clone(), &shared, commands.clone(), &pause)).await;
        if log.stop.is_cancelled() || !pause.is_cancelled() {
            break ending;
        }
        let Some(successor) = log.replace_writer(None).map(ChangeLog::retire) else { break ending };
        tracing::warn!(
            "the change log pauses, because the next backup needs all the room; enlarge the volume"
        );
        shared.status.update_evidence(|it| (it.is_log_paused, it.users_changed) = (true, None));
        if log.stop.run_until_cancelled(log.wait_for_pause(false)).await.is_none() {
            break ending;
        }
        tracing::info!("the change log resumes");
        let (writer, next) = successor();
        work = next;
        log.replace_writer(Some(writer));
        shared.status.update_evidence(|it| it.is_log_paused = false);
    };
    log.ended.mark_done();
    if log.stop.is_cancelled() {
        pending::<()>().await;
    }
    ending
}

/// Waits until the store is open, then writes the log. Cancels `stop` when the log must pause.
async fn write(
    work: Work,
    settings: Settings,
    shared: &SharedState,
    commands: mpsc::Sender<Command>,
    stop: &CancellationToken,
) -> Ending {
    let writing = async {
        let store = loop {
            if let Some(archive) = shared.archive.get() {
                break archive.store().clone();
            }
            if let (Some(log), Some(failing)) =
                (shared.log.writer(), shared.status.current().failing)
            {
                log.state.fails(Stage::Store, failing.message);
            }
            sleep(STORE_CHECK_INTERVAL).await;
        };
        if let Some(log) = shared.log.writer() {
            log.state.works(Stage::Store);
        }
        let (snapshots, orders) = BackupRequests::new();
        let cluster_info = settings.cluster_info.clone();
        let writing = work.run(settings, store, snapshots, stop.clone());
        tokio::join!(writing, order(orders, commands, &cluster_info, shared)).0
    };
    let pausing = async {
        shared.log.wait_for_pause(true).await;
        stop.cancel();
        pending::<()>().await;
    };
    let announcing = async {
        let Some(log) = shared.log.writer() else { return pending().await };
        announce(&log.state, shared).await;
    };
    tokio::select! {
        ending = writing => ending,
        () = announcing => Ending::Crashed,
        () = pausing => Ending::Crashed,
    }
}

/// Orders a backup whenever etcd's users change. Returns only if that fails.
pub(super) async fn watch_users(
    (etcd, cluster_info): (EtcdConnection, ClusterInfoSource),
    archive: ArchivePath,
    shared: SharedState,
    commands: mpsc::Sender<Command>,
) -> Ending {
    let store = loop {
        if let Some(archive) = shared.archive.get() {
            break archive.store().clone();
        }
        sleep(STORE_CHECK_INTERVAL).await;
    };
    let state = State::new(LogMetrics::default(), shared.checks.clone());
    let (snapshots, orders) = BackupRequests::new();
    let watching = change_log::watch_without_log(
        (&etcd, &cluster_info),
        (store, archive),
        snapshots,
        state.clone(),
    );
    // The orders end with the scheduler, which then ends the process.
    let ordering = async {
        tokio::join!(order(orders, commands, &cluster_info, &shared), announce(&state, &shared))
    };
    tokio::select! {
        () = Box::pin(watching) => {}
        _ = ordering => {}
    }
    Ending::Crashed
}

/// Tells a waiting operator of the log's news and of etcd's users, and the log of the newest backup. Never returns.
async fn announce(state: &State, shared: &SharedState) {
    let (mut users, mut seen) = (state.users_changed.subscribe(), state.seen_users.subscribe());
    let mut backups = shared.backups.subscribe();
    loop {
        tokio::select! {
            () = state.next_news() => shared.status.announce(),
            Ok(()) = backups.changed() => state.set_newest_backup(shared.newest_good().map(|it| it.id)),
            Ok(()) = users.changed() => {
                let changed = *users.borrow();
                shared.status.update_evidence(|evidence| evidence.users_changed = changed);
            }
            Ok(()) = seen.changed() => {
                let seen = seen.borrow().clone();
                shared.status.update_evidence(|evidence| evidence.seen_users = seen);
            }
        }
    }
}

/// Orders the backups that the log asks for, and reports those that fail. The scheduler retries them.
async fn order(
    mut orders: mpsc::Receiver<String>,
    commands: mpsc::Sender<Command>,
    cluster_info: &ClusterInfoSource,
    shared: &SharedState,
) {
    let mut awaited: Option<String> = None;
    loop {
        let id = tokio::select! {
            id = orders.recv() => id,
            () = sleep(ORDER_CHECK_INTERVAL), if awaited.is_some() => {
                awaited = awaited.filter(|id| report(id, shared));
                continue;
            }
        };
        let Some(id) = id else { return };
        if awaited.as_ref().is_some_and(|awaited| is_reminder(&id, awaited, shared)) {
            continue;
        }
        let order = BackupOrder { reason: "on-demand".to_owned(), ..BackupOrder::default() };
        let (reply, answer) = oneshot::channel();
        // After a restore the log orders a backup for its new run, which replaces this one.
        let needed_for = cluster_info.read().await.etcd_cluster_id;
        if commands.send(Command::Order { id: id.clone(), order, needed_for, reply }).await.is_err()
        {
            return;
        }
        match answer.await {
            Ok(Err(refusal)) => {
                tracing::warn!("the backup that the change log needs was not taken: {refusal}");
            }
            _ => awaited = Some(id),
        }
    }
}

/// Whether maintenance orders a backup for a run whose first backup is still under way. That takes minutes for a large
/// database. The ID of such an order extends the ID of the first.
fn is_reminder(id: &str, awaited: &str, shared: &SharedState) -> bool {
    let state = shared.status.order(awaited).map(|order| order.state);
    id.strip_prefix(awaited).is_some_and(|rest| rest.starts_with('-'))
        && matches!(state, Some(RequestState::Pending | RequestState::Uploading))
}

/// Shows the failure of this order in the status of the log. Returns whether the backup is still missing.
fn report(id: &str, shared: &SharedState) -> bool {
    let Some(log) = shared.log.writer() else { return false };
    let order = shared.status.order(id).filter(|order| match order.state {
        RequestState::Stored => false,
        // The order was refused, and the next backup of any kind replaces it.
        RequestState::Failed => shared.status.current().failing.is_some(),
        _ => true,
    });
    let Some(order) = order else {
        log.state.works(Stage::Backup);
        log.state.backup_stored();
        return false;
    };
    if let Some(why) = order.message {
        log.state.fails(
            Stage::Backup,
            format!("the backup that the change log needs is failing: {why}"),
        );
    }
    true
}
