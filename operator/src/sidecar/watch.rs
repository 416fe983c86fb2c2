//! Watches the sidecar of each cluster: one task for each waits for a new status, then triggers a reconcile.
//!
//! ```text
//! reconcile ── watch(client) ──> task ── GET /v1/status?after=N&wait=30s ──> sidecar
//!     ^   └─── report() <──────── the last answer
//!     └─────── a trigger for each new answer
//! ```
//!
//! At rest this costs one open connection. A sidecar that cannot be reached is called less and less often. A sidecar
//! whose store cannot be listed still answers, so its status counts. After a restart of the operator all are called again.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::sidecar_protocol::{BackupList, Report, SidecarStatus};
use jiff::{SignedDuration, Timestamp};
use kube::runtime::reflector::ObjectRef;
use sidecar_client::StatusPoll;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use crate::clock;
use crate::error::SidecarError;
use crate::k8s::watches::GuardedCluster;
use crate::pace::Pace;
use crate::sidecar::client::SidecarClient;

pub type ClusterKey = ObjectRef<GuardedCluster>;

/// How many triggers may wait. More are dropped, since each cluster is reconciled regularly in any case.
const TRIGGERS: usize = 1024;
/// A new connection also shows that the Service and the certificates still work. With few clusters, each wait gets one.
const RECONNECT: SignedDuration = SignedDuration::from_secs(30);
/// For a moment after a rollout, the Service still leads to the terminating pod.
const ROUTING_DELAY: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 10 });
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Default)]
pub struct SidecarReport {
    /// Its status; `None` before the first answer.
    pub status: Option<Arc<Report>>,
    /// The stored backups, newest first; `None` before the first list.
    pub backups: Option<Arc<BackupList>>,
    /// Why the backups could not be listed since they may have changed.
    pub unlisted: Option<String>,
    pub unreachable: Option<Unreachable>,
    /// The hash of the configuration of the sidecar that has answered, if that is certain.
    pub config: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreachable {
    /// The time of the first failure.
    pub since: Timestamp,
    pub why: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SidecarPods {
    /// Whether one of them is ready.
    pub is_available: bool,
    /// The hash of their configuration; `None` while they are being replaced.
    pub config: Option<String>,
    /// Whether a pod of another release may answer. It is watched, but nobody else gets its client.
    pub is_outdated: bool,
}

/// After a change of the client or the pods, the task calls the sidecar at once.
type WatchTarget = Option<(Arc<SidecarClient>, SidecarPods)>;

struct SidecarWatch {
    target: watch::Sender<WatchTarget>,
    report: Arc<Mutex<SidecarReport>>,
    _task: AbortOnDropHandle<()>,
}

pub struct SidecarWatches {
    triggers: mpsc::Sender<ClusterKey>,
    watches: Mutex<HashMap<String, SidecarWatch>>,
}

impl SidecarWatches {
    pub fn new() -> (Self, mpsc::Receiver<ClusterKey>) {
        let (triggers, receiver) = mpsc::channel(TRIGGERS);
        (Self { triggers, watches: Mutex::default() }, receiver)
    }

    pub fn watch(
        &self,
        key: &ClusterKey,
        uid: &str,
        client: &Arc<SidecarClient>,
        pods: SidecarPods,
    ) -> SidecarReport {
        let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        let watch = watches.entry(uid.to_owned()).or_insert_with(|| self.start(key));
        watch.target.send_if_modified(|target| {
            let is_same = target.as_ref().is_some_and(|(known, known_pods)| {
                Arc::ptr_eq(known, client) && *known_pods == pods
            });
            *target = Some((Arc::clone(client), pods));
            !is_same
        });
        watch.report()
    }

    fn start(&self, key: &ClusterKey) -> SidecarWatch {
        let (target, targets) = watch::channel(None);
        let report = Arc::new(Mutex::new(SidecarReport::default()));
        let task = WatchTask {
            key: key.clone(),
            report: Arc::clone(&report),
            triggers: self.triggers.clone(),
            last_answer: None,
        };
        SidecarWatch {
            target,
            report,
            _task: AbortOnDropHandle::new(tokio::spawn(task.run(targets))),
        }
    }

    /// The client of a cluster's sidecar, if it is watched and not outdated.
    pub fn client(&self, uid: &str) -> Option<Arc<SidecarClient>> {
        let watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        let target = watches.get(uid)?.target.borrow().clone();
        target.filter(|(_, pods)| !pods.is_outdated).map(|(client, _)| client)
    }

    /// The last report of a cluster's sidecar; empty if it is not watched.
    pub fn report(&self, uid: &str) -> SidecarReport {
        let watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        watches.get(uid).map_or_default(SidecarWatch::report)
    }

    /// Whether a cluster's sidecar last reported that its backups, keys or copy fail, or that its log waits for the store.
    pub fn is_failing(&self, uid: &str) -> bool {
        let report = self.report(uid);
        report.unlisted.is_some()
            || report.status.is_some_and(|status| {
                status.failing.is_some()
                    || status.key_problem.is_some()
                    || status.log.as_ref().is_some_and(|it| it.waiting > 0 && it.problem.is_some())
                    || status.copy.as_ref().is_some_and(|copy| copy.problem.is_some())
            })
    }

    pub fn trigger(&self, key: &ClusterKey) {
        trigger(&self.triggers, key);
    }

    /// Ends the watches of all clusters but these.
    pub fn retain(&self, is_there: impl Fn(&str) -> bool) {
        let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        watches.retain(|uid, _| is_there(uid));
    }

    pub fn end(&self, uid: &str) {
        self.retain(|other| other != uid);
    }
}

fn trigger(triggers: &mpsc::Sender<ClusterKey>, key: &ClusterKey) {
    // Fails only when too many triggers wait.
    drop(triggers.try_send(key.clone()));
}

impl SidecarWatch {
    fn report(&self) -> SidecarReport {
        self.report.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

struct WatchTask {
    key: ClusterKey,
    report: Arc<Mutex<SidecarReport>>,
    triggers: mpsc::Sender<ClusterKey>,
    /// The status in `report` as it was sent. It is only compared with the next one.
    last_answer: Option<Arc<SidecarStatus>>,
}

impl WatchTask {
    async fn run(mut self, mut targets: watch::Receiver<WatchTarget>) {
        let (mut pause, mut poll) = (FIRST_PAUSE, StatusPoll::default());
        let (mut newest, mut routed_at) = (None, Instant::now());
        loop {
            let Some((client, pods)) = targets.borrow_and_update().clone() else {
                // The sender is dropped with the watch.
                if targets.changed().await.is_err() {
                    return;
                }
                continue;
            };
            if pods.config.is_some() && pods.config != newest {
                newest.clone_from(&pods.config);
                if self.last_answer.is_some() {
                    routed_at = Instant::now() + ROUTING_DELAY;
                }
            }
            let is_routed = routed_at <= Instant::now();
            let config = pods.config.filter(|_| is_routed);
            tokio::select! {
                () = sleep_until(routed_at), if !is_routed => {}
                changed = targets.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    (pause, poll) = (FIRST_PAUSE, StatusPoll::default());
                }
                is_well = self.ask(&client, config, &mut poll) => if is_well {
                    pause = FIRST_PAUSE;
                } else {
                    poll = StatusPoll::default();
                    let slept = pause.mul_f64(1.0 + fastrand::f64() / 2.0);
                    pause = match tokio::time::timeout(slept, targets.changed()).await {
                        Ok(Err(_)) => return,
                        Ok(Ok(())) => FIRST_PAUSE,
                        Err(_) => (pause * 2).min(LONGEST_PAUSE),
                    };
                }
            }
        }
    }

    /// Waits for one new status; `false` if the next call needs a pause.
    async fn ask(
        &mut self,
        client: &SidecarClient,
        config: Option<String>,
        poll: &mut StatusPoll,
    ) -> bool {
        let before = self.report();
        let waits = before.status.as_ref().is_some_and(|status| status.unlisted);
        // A sidecar that was unreachable may have restarted, and then its numbers begin again.
        let is_well = before.unreachable.is_none() && (waits || before.unlisted.is_none());
        if before.config != config {
            // The kept connection may lead to the old pod.
            *poll = StatusPoll::default();
        }
        let after = before.status.as_ref().map(|status| status.sequence);
        let status = match after.filter(|_| is_well && before.config == config) {
            Some(after) => {
                poll.next(client, after, Pace::now().stretch(RECONNECT).unsigned_abs()).await
            }
            None => Box::pin(client.status(None)).await,
        };
        match status {
            Ok(status) => Box::pin(self.update(client, &before, Arc::new(status), config)).await,
            Err(error) => {
                self.fail(&error);
                false
            }
        }
    }

    /// Converts and stores the status, and lists the backups if they may have changed.
    async fn update(
        &mut self,
        client: &SidecarClient,
        before: &SidecarReport,
        status: Arc<SidecarStatus>,
        config: Option<String>,
    ) -> bool {
        let previous = self.last_answer.replace(Arc::clone(&status));
        let is_replaced = before.config != config;
        let known = previous.as_ref().filter(|_| before.unlisted.is_none() && !is_replaced);
        let is_same = known.is_some_and(|known| is_same_list(known, &status));
        let mut report = SidecarReport {
            status: Some(Arc::new(Report::from(SidecarStatus::clone(&status)))),
            backups: before.backups.clone(),
            unlisted: before.unlisted.clone(),
            unreachable: None,
            // Until the list is replaced too.
            config: before.config.clone(),
        };
        if status.unlisted {
            // The sidecar is listing the store, and its status changes when it has finished.
            let why = status.failing.as_ref().map(|failing| failing.message.clone());
            let why = why.unwrap_or_else(|| "the sidecar has not listed the store yet".into());
            report.unlisted = Some(why);
        } else if !is_same || report.backups.is_none() {
            // The status is stored first, since a store that hangs delays the list.
            self.set(report.clone());
            match client.list().await {
                Ok(backups) => {
                    (report.backups, report.unlisted) = (Some(Arc::new(backups)), None);
                }
                Err(error) => report.unlisted = Some(error.to_string()),
            }
        }
        let is_listed = report.unlisted.is_none();
        let has_changed = is_replaced
            || before.unreachable.is_some()
            || !previous.as_ref().is_some_and(|previous| tells_the_same(previous, &status))
            || before.unlisted.is_none() != is_listed;
        self.set(SidecarReport { config, ..report });
        if has_changed {
            trigger(&self.triggers, &self.key);
        }
        is_listed || status.unlisted
    }

    fn fail(&self, error: &SidecarError) {
        let before = self.report();
        let since = before.unreachable.as_ref().map_or_else(clock::now, |before| before.since);
        let has_changed = before.unreachable.is_none();
        let unreachable = Some(Unreachable { since, why: error.to_string() });
        self.set(SidecarReport { unreachable, ..before });
        if has_changed {
            tracing::debug!(cluster = self.key.name, %error, "the backup sidecar cannot be reached");
            trigger(&self.triggers, &self.key);
        }
    }

    fn report(&self) -> SidecarReport {
        self.report.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, report: SidecarReport) {
        *self.report.lock().unwrap_or_else(PoisonError::into_inner) = report;
    }
}

/// Whether two statuses differ at most in how far a healthy change log reaches, which every answer changes.
fn tells_the_same(before: &SidecarStatus, after: &SidecarStatus) -> bool {
    let mut moved = before.clone();
    if let (Some(log), Some(now)) = (&mut moved.log, &after.log)
        && log.problem.is_none()
        && log.waiting == 0
    {
        (log.since, log.until) = (log.since.and(now.since), log.until.and(now.until));
    }
    // The sidecar keeps its sequence number if a check of the store has only found a longer log.
    let evidence = moved.protection.as_mut().and_then(|it| it.evidence.as_mut());
    if let Some((evidence, now)) =
        evidence.zip(after.protection.as_ref().and_then(|it| it.evidence.as_ref()))
    {
        evidence.store.clone_from(&now.store);
    }
    moved == *after
}

/// Whether the list of backups is the same after a change of status. A backup that is being taken or has failed is in no
/// list.
fn is_same_list(before: &SidecarStatus, after: &SidecarStatus) -> bool {
    // The evidence changes with the change log.
    let protection = |status: &SidecarStatus| {
        let mut report = status.protection.clone().unwrap_or_default();
        report.evidence = None;
        report
    };
    before.backups == after.backups
        && before.recent_backup == after.recent_backup
        && protection(before) == protection(after)
        && (before.sequence == after.sequence || after.running.is_some() || after.failing.is_some())
}
