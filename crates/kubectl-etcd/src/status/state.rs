//! Simple questions about a Cluster's status. No answer depends on the text of a message.

use api::decisions::rebuild::why_restore_is_unproven;
use api::names::condition::status::{FALSE, TRUE};
use api::names::condition::{
    AVAILABLE, BACKUP_HEALTHY, DEGRADED, PROGRESSING, READY, STALLED, reason,
};
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Phase};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;

use super::freshness::is_outdated;
use super::stuck_pods::StuckPod;
use super::verdict::{self, Verdict};

const OUTDATED: &str = "unknown, because the status is out of date";

pub(super) struct State<'a> {
    pub cluster: &'a Cluster,
    pub status: ClusterStatus,
    pub now: Timestamp,
    pub stuck_pods: Vec<StuckPod>,
}

impl<'a> State<'a> {
    pub fn of(cluster: &'a Cluster, now: Timestamp) -> Self {
        let status = cluster.status.clone().unwrap_or_default();
        Self { cluster, status, now, stuck_pods: Vec::new() }
    }

    /// The condition of this type, if it has this status.
    pub fn condition(&self, type_: &str, status: &str) -> Option<&Condition> {
        self.status.conditions.iter().find(|it| it.type_ == type_ && it.status == status)
    }

    /// The reason of the condition of this type, whatever its status.
    pub fn reason(&self, type_: &str) -> &str {
        let found = self.status.conditions.iter().find(|it| it.type_ == type_);
        found.map_or("", |it| it.reason.as_str())
    }

    pub fn is_outdated(&self) -> bool {
        is_outdated(self.cluster, &self.status, self.now)
    }

    pub fn has_started(&self) -> bool {
        self.status.served
            || self.condition(AVAILABLE, TRUE).is_some()
            || !matches!(
                self.status.phase,
                None | Some(Phase::Creating | Phase::Failed | Phase::Paused | Phase::Hibernated)
            )
    }

    pub fn is_hibernated(&self) -> bool {
        self.status.phase == Some(Phase::Hibernated) || self.reason(AVAILABLE) == reason::HIBERNATED
    }

    /// Whether clients are not served, although they should be.
    pub fn is_down(&self) -> bool {
        self.condition(AVAILABLE, FALSE).is_some() && !self.is_hibernated()
    }

    /// `Progressing`, while the operator works and has not given up.
    pub fn work(&self) -> Option<&Condition> {
        self.condition(PROGRESSING, TRUE).filter(|_| self.condition(STALLED, TRUE).is_none())
    }

    /// Whether the operator repairs what has failed, rather than making a change that was asked for.
    pub fn is_repairing(&self) -> bool {
        self.work().is_some_and(|it| [reason::HEALING, reason::QUORUM_LOST].contains(&&*it.reason))
    }

    /// `plugin` is the start of a command of this plugin.
    pub fn verdict(&self, plugin: &str) -> Verdict {
        if self.is_outdated() {
            let next = "check that the operator is running, and read its log".to_owned();
            return Verdict { clients: OUTDATED, data: OUTDATED, message: None, next: Some(next) };
        }
        let next = if self.status.records().questions.is_empty() {
            let wait =
                "the operator is repairing the cluster; check below whether it needs your help";
            self.is_repairing().then(|| wait.to_owned())
        } else {
            let name = self.cluster.name_any();
            Some(format!("the operator needs your decision: run `{plugin} resolve {name}`"))
        };
        let message = self.status.message.clone();
        Verdict { clients: self.clients(), data: self.data(), message, next }
    }

    fn clients(&self) -> &'static str {
        if self.condition(AVAILABLE, TRUE).is_some() {
            return match (self.reason(READY), self.reason(DEGRADED)) {
                (reason::SERVICE_MISSING, _) => "NOT SERVED: their Service is missing",
                (_, reason::CLIENTS_REFUSED) => "REFUSED: their user has no permissions",
                (_, reason::SERVICE_CLASH | reason::OLD_ETCD_SERVES) => {
                    "AT RISK: some may reach another etcd"
                }
                _ => "served",
            };
        }
        match self.condition(AVAILABLE, FALSE).map(|it| it.reason.as_str()) {
            None => "unknown",
            Some(reason::HIBERNATED) => "not served, because the cluster is hibernated",
            Some(_) if !self.has_started() => "NOT SERVED: the cluster has not started",
            Some(reason::RESTORING) => "NOT SERVED until the restore has finished",
            Some(reason::NO_SPACE) => "CANNOT WRITE: the database is full",
            Some(reason::NO_QUORUM | reason::QUORUM_LOST) => "NOT SERVED: there is no quorum",
            Some(_) => "NOT SERVED",
        }
    }

    fn data(&self) -> &'static str {
        let spec = &self.cluster.spec;
        if self.status.phase == Some(Phase::Unrecoverable) {
            return "LOST, unless you can provide a usable backup";
        }
        if !self.has_started() {
            return if spec.restore.is_some() { "not restored yet" } else { "none yet" };
        }
        let Some(policy) = &spec.backup else { return "NOT PROTECTED: there are no backups" };
        let service = self.status.backup_service_status.as_ref();
        if self.condition(BACKUP_HEALTHY, FALSE).is_some() {
            verdict::UNHEALTHY_BACKUPS
        } else if self.reason(BACKUP_HEALTHY) == reason::NO_BACKUP_YET {
            verdict::NO_BACKUP_YET
        } else if self.condition(BACKUP_HEALTHY, TRUE).is_none() {
            "unknown, because there is no report on the backups"
        } else if service.is_none_or(|it| it.recent_backup.is_none()) {
            verdict::NO_BACKUP_YET
        } else if why_restore_is_unproven(&self.status).is_some() {
            verdict::FAILED_DRILL
        } else if policy.suspend {
            "backed up, but scheduled backups are suspended"
        } else {
            verdict::PROTECTED
        }
    }
}
