//! Collects the status and the metrics of `serve --standalone`, for the health port.
//!
//! A session's tasks report *checks*, one for each [`Subject`]. A check is unknown after `begin`, and then either holds
//! or is broken. The status combines the checks with the scheduler's state. It lists an unknown check as pending, which
//! can become a problem if the check stays unknown.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::decisions::recoverability::pause_after;
use api::names::reason::Reason;
use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::SidecarStatus;
use api::sidecar_protocol::standalone::{EtcdSummary, StandaloneStatus};
use archive::formats::attachments::Attached;
use axum::response::Response;
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use tokio::time::Instant;

use super::options::Options;
use super::problems;
use crate::change_log::LogStatus;
use crate::checks::{Checks, Subject};
use crate::clock::{Clock, latch::Latch, now};
use crate::error::BackupError;
use crate::metrics::{self, Metrics};
use crate::scheduler::SharedState;
use crate::server::health::Health;

/// The name by which `--log` filters select this module. It is the module's earlier name, so existing filters work.
const LOG_TARGET: &str = "etcd_backup_sidecar::server::standalone::board";

/// The handle through which tasks report, and routes read. Clones share their content.
#[derive(Clone)]
pub(super) struct Reporter(Arc<Mutex<Content>>);

struct Content {
    /// The settings, etcd's state and the readiness. [`Content::status`] adds the other fields.
    status: StandaloneStatus,
    policy: BackupPolicy,
    /// The checks that outlast a session.
    checks: Checks,
    session: Option<Session>,
    retries: Option<Retries>,
    health: Health,
    problem_metric: Family<Vec<(&'static str, String)>, Gauge>,
}

/// The restarts of the session after provisional backups.
#[derive(Clone, Copy)]
struct Retries {
    last: Instant,
    count: u32,
}

impl Retries {
    /// The pause before the next retry, which grows with their count.
    fn pause(self) -> Duration {
        pause_after(self.count).unsigned_abs()
    }
}

struct Session {
    uid: String,
    shared: SharedState,
    /// Whether the other archives of the cluster's name were checked. Readiness waits for that, because one of them may
    /// need a missing key.
    is_surveyed: bool,
}

/// Returns a new registry and the metrics in it. Each session starts with new metrics, like a new process.
pub(super) fn new_metrics() -> (telemetry::Metrics, Metrics) {
    let mut registry = telemetry::Metrics::new(metrics::PREFIX, env!("CARGO_PKG_VERSION"));
    let metrics = Metrics::register(registry.registry());
    (registry, metrics)
}

impl Reporter {
    pub(super) fn new(options: &Options) -> Self {
        let mut status = StandaloneStatus::default();
        status.name.clone_from(&options.name);
        status.store.clone_from(&options.store);
        status.copy.clone_from(&options.copy_to);
        status.encrypted = !options.keys.is_empty();
        let problem_metric = Family::default();
        let (registry, metrics) = new_metrics();
        let health = health(registry, metrics, &problem_metric);
        let checks = Checks::default();
        // This check shows that an archive can be chosen for a session.
        checks.begin(Subject::Archive);
        let content = Content {
            status,
            policy: options.policy.clone(),
            checks,
            session: None,
            retries: None,
            health,
            problem_metric,
        };
        Self(Arc::new(Mutex::new(content)))
    }

    /// Switches to the state and the metrics of a new session, and marks the four checks below as unknown. The other
    /// checks in `Content::checks` keep their last result until they are repeated.
    pub(super) fn begin_session(
        &self,
        uid: &str,
        shared: SharedState,
        registry: telemetry::Metrics,
        metrics: Metrics,
    ) {
        let mut content = self.lock();
        content.health = health(registry, metrics, &content.problem_metric);
        // These check that etcd has the earlier etcd's data, that the newest backup has the current attachments, and
        // that Kubernetes could decrypt its restored Secrets.
        for subject in [Subject::Succession, Subject::Attachments, Subject::AtRest] {
            content.checks.begin(subject);
        }
        // This checks that the store and its copy are separate, and that etcd has no v2 keys.
        shared.checks.begin(Subject::Setup);
        // Only now, because until the session has its checks, this one shows that nothing is known yet.
        content.checks.holds(Subject::Archive);
        let uid = uid.to_owned();
        content.session = Some(Session { uid, shared, is_surveyed: false });
    }

    /// Drops the session's state and metrics. The next session may use another archive, as after a restore of etcd, so
    /// the backups in this one must no longer count as protection.
    pub(super) fn end_session(&self) {
        // Computing the status records the readiness, which must not depend on whether a probe came during the session.
        self.status();
        let (registry, metrics) = new_metrics();
        let mut content = self.lock();
        content.health = health(registry, metrics, &content.problem_metric);
        content.session = None;
        // The status shows this check as pending until the next session begins, or the choice of its archive fails.
        content.checks.begin(Subject::Archive);
    }

    pub(super) fn checks(&self) -> Checks {
        self.lock().checks.clone()
    }

    /// Records that a check has passed (`holds`) or, with a `problem`, has failed (`breaks`). Logs a new problem.
    pub(super) fn report(&self, subject: Subject, problem: Option<BackupError>) {
        let Some(mut problem) = problem else { return self.checks().holds(subject) };
        if problem.reason == Reason::AuthRequired.name() {
            problem
                .message
                .push_str("; the login comes from --user, or from the chart's value userSecret");
        }
        let is_new_problem = self.checks().breaks(subject, &problem);
        if is_new_problem {
            tracing::warn!(target: LOG_TARGET, reason = problem.reason, "{problem}");
        }
    }

    /// Counts a failure before a session as a failed backup.
    pub(super) fn count_failure(&self, reason: &'static str) {
        self.lock().health.metrics.failed(reason);
    }

    pub(super) fn update_etcd(&self, change: impl FnOnce(&mut EtcdSummary)) {
        change(self.lock().status.etcd.get_or_insert_default());
    }

    /// Records a restart of the session, or returns false if it is too early. Restarts are limited because each one
    /// takes a backup.
    pub(super) fn begin_retry(&self) -> bool {
        if self.is_retry_paused() {
            return false;
        }
        let mut content = self.lock();
        // After twice the pause, this is another incident, and the count starts again.
        let recent =
            content.retries.filter(|retries| retries.last.elapsed() <= 2 * retries.pause());
        let count = recent.map_or(1, |retries| retries.count.saturating_add(1));
        content.retries = Some(Retries { last: Instant::now(), count });
        true
    }

    /// Whether the pause after the last restart is still running.
    pub(super) fn is_retry_paused(&self) -> bool {
        self.lock().retries.is_some_and(|retries| retries.last.elapsed() < retries.pause())
    }

    pub(super) fn set_surveyed(&self) {
        if let Some(session) = &mut self.lock().session {
            session.is_surveyed = true;
        }
    }

    /// The status, and that of the change log if one is written.
    pub(super) fn status(&self) -> (StandaloneStatus, Option<LogStatus>) {
        self.lock().status()
    }

    /// The answer to `/metrics`.
    pub(super) fn metrics(&self) -> Response {
        let mut content = self.lock();
        let (status, _) = content.status();
        content.problem_metric.clear();
        for problem in status.problems {
            content.problem_metric.get_or_create(&vec![("reason", problem.reason)]).set(1);
        }
        content.health.encode()
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Content {
    /// Computes the status, and that of the change log. Once the process has been ready, it stays ready: readiness only
    /// confirms the setup, as for `helm install --wait`, and later failures show in `problems`.
    fn status(&mut self) -> (StandaloneStatus, Option<LogStatus>) {
        let mut status = self.status.clone();
        let mut checks = self.checks.current();
        let Some(session) = &self.session else {
            // `unlisted` says that the store has not been listed, so the numbers of backups are unknown.
            status.sidecar = SidecarStatus { unlisted: true, ..SidecarStatus::default() };
            let log_status = None;
            problems::add(&mut status, checks, log_status, &self.policy, now());
            return (status, None);
        };
        status.uid = Some(session.uid.clone());
        // Read the checks first. Tasks update the status before they mark a check, so the status is then no older.
        let of_session = session.shared.checks.current();
        // Deadlines count from `started`, the start of this session's scheduler.
        checks.started = of_session.started;
        checks.all.extend(of_session.all);
        status.sidecar = session.shared.status.current();
        let newest = session.shared.newest_good();
        let attached = newest.iter().flat_map(|it| &it.attachments).flat_map(Attached::names);
        status.attachments = attached.map(str::to_owned).collect();
        let log = session.shared.log.writer().map(|log| log.state.status());
        problems::add(&mut status, checks, log.as_ref(), &self.policy, now());
        status.ready |= session.is_surveyed && is_confirmed(&status);
        self.status.ready = status.ready;
        (status, log)
    }
}

/// Whether the store has a backup, and the encryption keys are known to open what is stored. A copy, if there is one,
/// must have a backup too, and report no problem.
fn is_confirmed(status: &StandaloneStatus) -> bool {
    let protection = status.sidecar.protection.clone().unwrap_or_default();
    let is_copied = protection.copy.is_none_or(|copy| {
        copy.problem.is_none() && copy.backups.is_some_and(|ids| !ids.is_empty())
    });
    // `keys` names the keys in the key file and the missing ones. It is empty until the store has been listed.
    let are_keys_known = !status.encrypted || !protection.keys.is_empty();
    let has_keys =
        status.problems.iter().all(|problem| problem.reason != Reason::KeyMissing.name());
    // `recent_backup` is the newest good backup, however old it is.
    status.sidecar.recent_backup.is_some() && is_copied && are_keys_known && has_keys
}

/// Adds the metric `problem` to the registry, and returns what encodes the answer to `/metrics`.
fn health(
    mut registry: telemetry::Metrics,
    metrics: Metrics,
    problems: &Family<Vec<(&'static str, String)>, Gauge>,
) -> Health {
    let help = "With --standalone, 1 for each problem in the status, which the label reason names";
    registry.registry().register("problem", help, problems.clone());
    // This latch is unused, because `/readyz` goes by the status here.
    let ready = Latch::default();
    Health { ready, metrics, registry: Arc::new(registry), clock: Clock::system() }
}
