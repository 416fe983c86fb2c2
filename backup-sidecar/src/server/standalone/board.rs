//! What the sessions report and the health port serves.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::condition::reason::KEY_MISSING;
use api::sidecar::{ApiError, SidecarStatus};
use api::standalone::{EtcdSummary, StandaloneStatus};
use api::v1beta1::BackupPolicy;
use archive::attachments::Attached;
use axum::response::Response;
use jiff::Timestamp;
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::options::Options;
use super::problems;
use crate::change_log::LogStatus;
use crate::clock::{Clock, now};
use crate::error::BackupError;
use crate::metrics::{self, Metrics};
use crate::scheduler::SharedState;
use crate::server::health::Health;

/// Each retry takes a backup, which pushes an older one out of the retention.
const RETRY_INTERVAL: Duration = Duration::from_mins(5);

/// The source of a problem, the most important first. Only a success of the same source clears the problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    Etcd,
    /// etcd has refused the change log's login.
    Login,
    /// No archive can be chosen.
    Store,
    /// The etcd at the endpoints does not continue the earlier one.
    Succession,
    /// The stores have repeatedly not shown which etcd came before.
    Provisional,
    SharedName,
    /// The archive before a restore needs another key.
    EarlierKey,
    /// The archives before a restore cannot be copied or pruned.
    Earlier,
    Attachments,
    AtRest,
}

/// Clones share their content.
#[derive(Clone)]
pub(super) struct Board(Arc<Mutex<Content>>);

struct Content {
    /// Without the fields that come from the others.
    status: StandaloneStatus,
    policy: BackupPolicy,
    problems: BTreeMap<Topic, BackupError>,
    session: Option<Session>,
    /// When a session was last repeated because of a provisional backup.
    retried: Option<Instant>,
    health: Health,
    problem_metric: Family<Vec<(&'static str, String)>, Gauge>,
}

struct Session {
    uid: String,
    began: Timestamp,
    shared: SharedState,
    /// Whether the archives of the name were listed, which happens after the first backup check.
    is_surveyed: bool,
}

/// Each session has metrics of its own, like a new process.
pub(super) fn new_metrics() -> (telemetry::Metrics, Metrics) {
    let mut registry = telemetry::Metrics::new(metrics::PREFIX, env!("CARGO_PKG_VERSION"));
    let metrics = Metrics::register(registry.registry());
    (registry, metrics)
}

impl Board {
    pub(super) fn new(options: &Options) -> Self {
        let mut status = StandaloneStatus::default();
        status.name.clone_from(&options.name);
        status.store.clone_from(&options.store);
        status.copy.clone_from(&options.copy_to);
        status.encrypted = !options.keys.is_empty();
        let problem_metric = Family::default();
        let (registry, metrics) = new_metrics();
        let health = health(registry, metrics, &problem_metric);
        let problems = BTreeMap::new();
        let content = Content {
            status,
            policy: options.policy.clone(),
            problems,
            session: None,
            retried: None,
            health,
            problem_metric,
        };
        Self(Arc::new(Mutex::new(content)))
    }

    pub(super) fn begin_session(
        &self,
        uid: &str,
        shared: SharedState,
        registry: telemetry::Metrics,
        metrics: Metrics,
    ) {
        let mut content = self.lock();
        content.health = health(registry, metrics, &content.problem_metric);
        let uid = uid.to_owned();
        content.session = Some(Session { uid, began: now(), shared, is_surveyed: false });
    }

    /// The backups of the archive that was left must not count as protection.
    pub(super) fn end_session(&self) {
        // Readiness must not depend on whether a probe came during the session.
        self.status();
        let (registry, metrics) = new_metrics();
        let mut content = self.lock();
        content.health = health(registry, metrics, &content.problem_metric);
        content.session = None;
    }

    /// Sets or clears the problem of this topic, and logs a new one.
    pub(super) fn report(&self, topic: Topic, problem: Option<BackupError>) {
        let mut content = self.lock();
        let before = content.problems.remove(&topic);
        let Some(mut problem) = problem else { return };
        if problem.reason == api::condition::reason::AUTH_REQUIRED {
            problem
                .message
                .push_str("; the login comes from --user, or from the chart's value userSecret");
        }
        if before.as_ref() != Some(&problem) {
            tracing::warn!(reason = problem.reason, "{problem}");
        }
        content.problems.insert(topic, problem);
    }

    /// Counts a failure before a session as a failed backup.
    pub(super) fn count_failure(&self, reason: &'static str) {
        self.lock().health.metrics.failed(reason);
    }

    pub(super) fn update_etcd(&self, change: impl FnOnce(&mut EtcdSummary)) {
        change(self.lock().status.etcd.get_or_insert_default());
    }

    /// Whether a session may be repeated now, which is then recorded.
    pub(super) fn begin_retry(&self) -> bool {
        let may_retry = !self.has_just_retried();
        if may_retry {
            self.lock().retried = Some(Instant::now());
        }
        may_retry
    }

    pub(super) fn has_just_retried(&self) -> bool {
        self.lock().retried.is_some_and(|time| time.elapsed() < RETRY_INTERVAL)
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
    fn status(&mut self) -> (StandaloneStatus, Option<LogStatus>) {
        let mut status = self.status.clone();
        let own = self.problems.values();
        status.problems = own
            .map(|it| ApiError { reason: it.reason.to_owned(), message: it.message.clone() })
            .collect();
        let Some(session) = &self.session else {
            status.sidecar = SidecarStatus { unlisted: true, ..SidecarStatus::default() };
            return (status, None);
        };
        status.uid = Some(session.uid.clone());
        status.sidecar = session.shared.status.current();
        let newest = session.shared.newest_good();
        let attached = newest.iter().flat_map(|it| &it.attachments).flat_map(Attached::names);
        status.attachments = attached.map(str::to_owned).collect();
        let log = session.shared.log.writer().map(|log| log.state.status());
        let sidecar = status.sidecar.clone();
        for gap in problems::of(sidecar, log.as_ref(), &self.policy, session.began, now()) {
            if !gap.is_reported {
                status.pending.push(gap.problem.message);
            } else if !status.problems.contains(&gap.problem) {
                status.problems.push(gap.problem);
            }
        }
        status.ready |= session.is_surveyed && is_confirmed(&status);
        self.status.ready = status.ready;
        (status, log)
    }
}

/// Whether both stores have a backup, and the keys are known to open what is stored.
fn is_confirmed(status: &StandaloneStatus) -> bool {
    let protection = status.sidecar.protection.clone().unwrap_or_default();
    let is_copied = protection.copy.is_none_or(|copy| {
        copy.problem.is_none() && copy.backups.is_some_and(|ids| !ids.is_empty())
    });
    let are_keys_known = !status.encrypted || !protection.keys.is_empty();
    let has_keys = status.problems.iter().all(|problem| problem.reason != KEY_MISSING);
    status.sidecar.recent_backup.is_some() && is_copied && are_keys_known && has_keys
}

fn health(
    mut registry: telemetry::Metrics,
    metrics: Metrics,
    problems: &Family<Vec<(&'static str, String)>, Gauge>,
) -> Health {
    let help = "With --standalone, 1 for each problem in the status, which the label reason names";
    registry.registry().register("problem", help, problems.clone());
    let ready = CancellationToken::new();
    Health { ready, metrics, registry: Arc::new(registry), clock: Clock::system() }
}
