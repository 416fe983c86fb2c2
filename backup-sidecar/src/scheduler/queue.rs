//! The backups that wait for their turn.

use std::time::Duration;

use api::sidecar_protocol::{BackupOrder, BackupRequest, RequestState, StoredBackup};
use archive::formats::{log::UsersChanged, manifest::Reason};
use etcd::ClusterId;
use tokio::time::Instant;

use super::messages::{NowReply, Refusal};
use crate::backup::handling::Handling;
use crate::backup::job::BackupJob;
use crate::members::cluster_info;

/// An order fails after this time. The caller may order another backup.
const ORDER_TIMEOUT: Duration = Duration::from_mins(10);

/// The origin of a request for a backup.
#[derive(Debug)]
pub(super) enum Origin {
    Schedule,
    /// An order with this ID.
    Order(String),
    /// Calls of `GET /v1/backupnow`.
    Now(Vec<NowReply>),
}

#[derive(Debug)]
pub(super) struct QueuedBackup {
    pub(super) origin: Origin,
    pub(super) job: BackupJob,
    /// The etcd cluster whose replacement makes this backup unnecessary.
    pub(super) needed_for: Option<ClusterId>,
    /// Attempts that failed.
    pub(super) failures: u32,
    pub(super) not_before: Instant,
    pub(super) expires: Instant,
}

impl QueuedBackup {
    fn new(origin: Origin, job: BackupJob) -> Self {
        let now = Instant::now();
        Self {
            origin,
            job,
            needed_for: None,
            failures: 0,
            not_before: now,
            expires: now + ORDER_TIMEOUT,
        }
    }

    pub(super) fn extended(self) -> Self {
        Self { expires: Instant::now() + ORDER_TIMEOUT, ..self }
    }

    /// Whether this backup serves the change log as well as the other one. A restore finds changed users by the order's ID.
    pub(super) fn can_replace(&self, other: &Self) -> bool {
        let is_for_users =
            |it: &Self| it.job.request.as_deref().and_then(UsersChanged::of_order).is_some();
        self.job.is_for_log() && (is_for_users(self) || !is_for_users(other))
    }

    pub(super) fn is_of_survivor(&self) -> bool {
        self.job.reason == Reason::BeforeRecovery
    }

    pub(super) fn scheduled() -> Self {
        let job =
            BackupJob { reason: Reason::Scheduled, request: None, member: None, cluster: None };
        Self::new(Origin::Schedule, job)
    }

    pub(super) fn now(reply: NowReply) -> Self {
        let job =
            BackupJob { reason: Reason::OnDemand, request: None, member: None, cluster: None };
        Self::new(Origin::Now(vec![reply]), job)
    }

    pub(super) fn ordered(id: &str, order: &BackupOrder) -> Result<Self, Refusal> {
        let job = BackupJob {
            reason: parse_reason(&order.reason)?,
            request: Some(id.to_owned()),
            member: order.member.as_deref().map(check_member_url).transpose()?,
            cluster: order.etcd_cluster_id.as_deref().map(parse_cluster_id).transpose()?,
        };
        Ok(Self::new(Origin::Order(id.to_owned()), job))
    }
}

pub(super) fn parse_reason(text: &str) -> Result<Reason, Refusal> {
    match text {
        "on-demand" => Ok(Reason::OnDemand),
        "before-recovery" => Ok(Reason::BeforeRecovery),
        "before-upgrade" => Ok(Reason::BeforeUpgrade),
        "before-hibernation" => Ok(Reason::BeforeHibernation),
        "before-restore" => Ok(Reason::BeforeRestore),
        "final" => Ok(Reason::Final),
        _ => Err(Refusal::BadOrder(format!(
            "invalid backup reason {text:?}; use on-demand, before-recovery, before-upgrade, before-hibernation, \
             before-restore or final"
        ))),
    }
}

/// Whether the backup had to be read back, and its process ended before that. Then it fulfills no order, because the
/// caller would delete members for it.
pub(crate) fn lacks_read_back(backup: &StoredBackup) -> bool {
    let is_needed =
        parse_reason(&backup.reason).is_ok_and(|reason| Handling::of(reason).is_read_back);
    is_needed && backup.verified.is_none()
}

pub(super) fn check_member_url(text: &str) -> Result<String, Refusal> {
    let url = url::Url::parse(text).ok();
    let is_good = url.is_some_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    is_good.then(|| text.to_owned()).ok_or_else(|| {
        let sentence = "is not a member's client URL; use one such as http://10.0.0.7:2379";
        Refusal::BadOrder(format!("{text:?} {sentence}"))
    })
}

pub(super) fn parse_cluster_id(text: &str) -> Result<ClusterId, Refusal> {
    cluster_info::parse_cluster_id(text).map_err(Refusal::BadOrder)
}

/// The status of an order, as the API gives it.
pub(super) fn order_status(
    id: &str,
    state: RequestState,
    message: Option<String>,
) -> BackupRequest {
    let id = id.to_owned();
    BackupRequest { id, state, received: 0, backup: None, message, failed: None, is_behind: false }
}
