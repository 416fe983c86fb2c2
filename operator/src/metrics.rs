//! The operator's own metrics, served at `/metrics`.

mod drills;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::resources::status::{BackupServiceStatus, ClusterStatus, Problem};
use jiff::Timestamp;
use planner::{PodData, RecordChange, Step};
use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

/// The series that exist for a cluster's conditions and problems.
type Series = (HashSet<ConditionLabels>, HashSet<ProblemLabels>);

/// All metrics of the operator.
#[derive(Clone)]
pub struct Metrics {
    pub drills: drills::DrillMetrics,
    reconcile_duration: Histogram,
    reconcile_errors: Family<Reason, Counter>,
    steps: Family<StepLabels, Counter>,
    clusters: Family<PhaseLabel, Gauge>,
    members: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    healthy_members: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    revision: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    last_backup: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    last_backup_revision: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    backup_deadline: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    last_restore: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    last_recovery: Family<ClusterLabels, Gauge<f64, AtomicU64>>,
    backups: Family<ClusterLabels, Gauge>,
    rebuild_expected: Family<ClusterLabels, Gauge>,
    conditions: Family<ConditionLabels, Gauge>,
    problems: Family<ProblemLabels, Gauge>,
    reported: Arc<Mutex<HashMap<ClusterLabels, Series>>>,
    leader: Gauge,
    known: Arc<Mutex<HashSet<ClusterLabels>>>,
    /// All phases that any cluster has had since the start.
    phases: Arc<Mutex<BTreeSet<&'static str>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StepLabels {
    step: &'static str,
    outcome: StepResult,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
pub enum StepResult {
    Done,
    /// etcd refused the step for now.
    NotYet,
    Failed,
}

/// The creation of the pod that pulls an image is no step of a plan. Dashboards know it as one, by this name.
pub const IMAGE_PULL_BEGUN: &str = "TryImage";
/// The same for the deletion of that pod.
pub const IMAGE_PULL_ENDED: &str = "EndTrial";

/// Every value of the label `step`.
const STEP_NAMES: &[&str] = &[
    IMAGE_PULL_BEGUN,
    IMAGE_PULL_ENDED,
    "CreateSeed",
    "CreateJoiner",
    "ReturnMember",
    "MarkServed",
    "RecordServed",
    "RecordAdoption",
    "FinishAdoption",
    "RecordRestore",
    "RecordHibernation",
    "RecordInPlace",
    "AbortRecovery",
    "RecordUpgrade",
    "FinishUpgrade",
    "GiveUpPods",
    "FinishRestore",
    "OrderSnapshot",
    "OrderBackup",
    "DeletePod",
    "RenewPod",
    "DeleteClaim",
    "AddLearner",
    "Promote",
    "RemoveMember",
    "RemoveOldMember",
    "MoveLeader",
    "SetImage",
    "SettleImage",
    "Compact",
    "Defragment",
    "Disarm",
    "Freeze",
    "Unfreeze",
    "FreezeSource",
    "UnfreezeSource",
];

/// The name of a step, as a metric label and in fault points. Dashboards read these names, so they never change.
pub fn step_name(step: &Step) -> &'static str {
    match step {
        Step::CreatePod { data: PodData::Empty | PodData::Backup(_), .. } => "CreateSeed",
        Step::CreatePod { data: PodData::Members { .. }, .. } => "CreateJoiner",
        Step::CreatePod { data: PodData::Volume { .. }, .. } => "ReturnMember",
        Step::MarkHasData { .. } => "MarkServed",
        Step::SaveRecord(RecordChange::Served(_)) => "RecordServed",
        Step::SaveRecord(RecordChange::Adoption(_)) => "RecordAdoption",
        Step::SaveRecord(RecordChange::AdoptionFinished) => "FinishAdoption",
        Step::SaveRecord(RecordChange::Restore(_)) => "RecordRestore",
        Step::SaveRecord(RecordChange::Hibernation(_)) => "RecordHibernation",
        Step::SaveRecord(RecordChange::InPlace(_)) => "RecordInPlace",
        Step::SaveRecord(RecordChange::RecoveryCancelled) => "AbortRecovery",
        Step::SaveRecord(RecordChange::Rollout(_)) => "RecordUpgrade",
        Step::SaveRecord(RecordChange::RolloutFinished(_)) => "FinishUpgrade",
        Step::SaveRecord(RecordChange::FailedTemplate(_)) => "GiveUpPods",
        Step::FinishRestore { .. } => "FinishRestore",
        Step::OrderBackup { member: Some(_), .. } => "OrderSnapshot",
        Step::OrderBackup { member: None, .. } => "OrderBackup",
        Step::DeletePod { .. } => "DeletePod",
        Step::RecreatePod { .. } => "RenewPod",
        Step::DeleteVolume { .. } => "DeleteClaim",
        Step::AddLearner { .. } => "AddLearner",
        Step::PromoteLearner { .. } => "Promote",
        Step::RemoveMember { .. } => "RemoveMember",
        Step::RemoveOldMember { .. } => "RemoveOldMember",
        Step::MoveLeader { .. } => "MoveLeader",
        Step::SetImage { .. } => "SetImage",
        Step::ConfirmImage { .. } => "SettleImage",
        Step::Compact { .. } => "Compact",
        Step::Defragment { .. } => "Defragment",
        Step::ClearAlarm(_) => "Disarm",
        Step::SetFrozen(true) => "Freeze",
        Step::SetFrozen(false) => "Unfreeze",
        Step::SetSourceFrozen(true) => "FreezeSource",
        Step::SetSourceFrozen(false) => "UnfreezeSource",
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PhaseLabel {
    phase: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ClusterLabels {
    namespace: String,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ConditionLabels {
    namespace: String,
    name: String,
    condition: String,
    status: String,
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ProblemLabels {
    namespace: String,
    name: String,
    reason: String,
    condition: String,
    status: String,
    rank: String,
    follows: String,
}

/// New series are set before old ones are removed, so that a scrape in between misses none.
fn replace<L: Clone + Eq + Hash>(family: &Family<L, Gauge>, before: &HashSet<L>, now: &HashSet<L>) {
    for one in now {
        family.get_or_create(one).set(1);
    }
    for over in before.difference(now) {
        family.remove(over);
    }
}

impl Metrics {
    /// Creates and registers the metrics. The registry's prefix is `etcd_operator`.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            drills: drills::DrillMetrics::register(registry),
            // 5 ms to 10 s: from a cluster without any change to one whose members all time out.
            reconcile_duration: Histogram::new(exponential_buckets(0.005, 2.0, 12)),
            reconcile_errors: Family::default(),
            steps: Family::default(),
            clusters: Family::default(),
            members: Family::default(),
            healthy_members: Family::default(),
            revision: Family::default(),
            last_backup: Family::default(),
            last_backup_revision: Family::default(),
            backup_deadline: Family::default(),
            last_restore: Family::default(),
            last_recovery: Family::default(),
            backups: Family::default(),
            rebuild_expected: Family::default(),
            conditions: Family::default(),
            problems: Family::default(),
            reported: Arc::default(),
            leader: Gauge::default(),
            known: Arc::default(),
            phases: Arc::default(),
        };
        registry.register_with_unit(
            "reconcile_duration",
            "Duration of one reconcile of a cluster, including its step",
            Unit::Seconds,
            metrics.reconcile_duration.clone(),
        );
        registry.register(
            "reconcile_errors",
            "Reconciles that failed",
            metrics.reconcile_errors.clone(),
        );
        let help = "Changes made to clusters; the outcome is Done, Failed, or NotYet if etcd refused for now";
        registry.register("steps", help, metrics.steps.clone());
        // `increase()` misses the first event of a series that starts at 1.
        for &step in STEP_NAMES {
            for outcome in [StepResult::Done, StepResult::NotYet, StepResult::Failed] {
                metrics.steps.get_or_create(&StepLabels { step, outcome }).inc_by(0);
            }
        }
        registry.register("clusters", "Clusters by phase", metrics.clusters.clone());
        registry.register("cluster_members", "Members that etcd lists", metrics.members.clone());
        registry.register(
            "cluster_healthy_members",
            "Members that serve clients",
            metrics.healthy_members.clone(),
        );
        metrics.register_data(registry);
        registry.register(
            "cluster_condition",
            "1 for each condition of the cluster, with its status (True, False or Unknown) and reason",
            metrics.conditions.clone(),
        );
        let help = "1 for each entry of status.problems that needs attention";
        registry.register("cluster_problem", help, metrics.problems.clone());
        registry.register("leader", "1 while this replica holds the lease", metrics.leader.clone());
        metrics
    }

    /// Metrics about the data: how much a restore would lose, and what was restored.
    fn register_data(&self, registry: &mut Registry) {
        let help = "The highest revision that a member has reported";
        registry.register("cluster_revision", help, self.revision.clone());
        let help = "The last revision in the newest backup; if all members are lost, later ones survive only in a change log";
        registry.register("cluster_last_backup_revision", help, self.last_backup_revision.clone());
        registry.register("cluster_backups", "Stored backups of the cluster", self.backups.clone());
        let help = "1 if the cluster is set up for a rebuild, with ifNoBackup or includeSecrets";
        registry.register("cluster_rebuild_expected", help, self.rebuild_expected.clone());
        let seconds = || Unit::Seconds;
        let help = "Unix time at which the cluster was last known to be backed up";
        let name = "cluster_last_backup_timestamp";
        registry.register_with_unit(name, help, seconds(), self.last_backup.clone());
        let help = "When the newest backup becomes older than the policy allows, as Unix time";
        let name = "cluster_backup_deadline_timestamp";
        registry.register_with_unit(name, help, seconds(), self.backup_deadline.clone());
        let help = "When the data was last restored from a backup, as Unix time";
        let name = "cluster_last_restore_timestamp";
        registry.register_with_unit(name, help, seconds(), self.last_restore.clone());
        let help = "When the last recovery from a lost quorum finished, as Unix time";
        let name = "cluster_last_recovery_timestamp";
        registry.register_with_unit(name, help, seconds(), self.last_recovery.clone());
    }

    pub fn reconciled(&self, duration: Duration) {
        self.reconcile_duration.observe(duration.as_secs_f64());
    }

    pub fn failed(&self, reason: &'static str) {
        self.reconcile_errors.get_or_create(&Reason { reason }).inc();
    }

    pub fn step(&self, step: &'static str, outcome: StepResult) {
        self.steps.get_or_create(&StepLabels { step, outcome }).inc();
    }

    /// Records whether this replica holds the Lease.
    pub fn leads(&self, leads: bool) {
        self.leader.set(i64::from(leads));
    }

    pub fn members(&self, namespace: &str, name: &str, members: usize, healthy: usize) {
        let labels = ClusterLabels { namespace: namespace.into(), name: name.into() };
        let count = |number: usize| f64::from(u32::try_from(number).unwrap_or(u32::MAX));
        self.members.get_or_create(&labels).set(count(members));
        self.healthy_members.get_or_create(&labels).set(count(healthy));
    }

    /// Records the highest revision that members of one cluster report, and when it was restored and recovered.
    pub fn data(
        &self,
        namespace: &str,
        name: &str,
        revision: Option<i64>,
        restored: Option<Timestamp>,
        recovered: Option<Timestamp>,
    ) {
        let labels = ClusterLabels { namespace: namespace.into(), name: name.into() };
        if let Some(revision) = revision {
            self.revision.get_or_create(&labels).set(as_f64(revision));
        }
        if let Some(restored) = restored {
            self.last_restore.get_or_create(&labels).set(unix_seconds(restored));
        }
        if let Some(recovered) = recovered {
            self.last_recovery.get_or_create(&labels).set(unix_seconds(recovered));
        }
    }

    /// Records the state of one cluster's backups, and when the newest becomes too old. Without a policy these
    /// series end.
    pub fn backups(
        &self,
        namespace: &str,
        name: &str,
        status: Option<&BackupServiceStatus>,
        deadline: Option<Timestamp>,
    ) {
        let labels = ClusterLabels { namespace: namespace.into(), name: name.into() };
        let Some(status) = status else {
            self.last_backup.remove(&labels);
            self.last_backup_revision.remove(&labels);
            self.backup_deadline.remove(&labels);
            self.backups.remove(&labels);
            return;
        };
        self.backups.get_or_create(&labels).set(status.backups);
        if let Some(last) = &status.last_success {
            self.last_backup.get_or_create(&labels).set(unix_seconds(last.0));
        } else {
            self.last_backup.remove(&labels);
        }
        if let Some(recent) = &status.recent_backup {
            self.last_backup_revision.get_or_create(&labels).set(as_f64(recent.revision));
        } else {
            self.last_backup_revision.remove(&labels);
        }
        match deadline {
            Some(deadline) => {
                self.backup_deadline.get_or_create(&labels).set(unix_seconds(deadline));
            }
            None => drop(self.backup_deadline.remove(&labels)),
        }
    }

    pub fn rebuild_expected(&self, namespace: &str, name: &str, is_expected: bool) {
        let labels = ClusterLabels { namespace: namespace.into(), name: name.into() };
        self.rebuild_expected.get_or_create(&labels).set(i64::from(is_expected));
    }

    /// Records the conditions and the problems of one cluster.
    pub fn status(&self, namespace: &str, name: &str, status: &ClusterStatus) {
        let cluster = ClusterLabels { namespace: namespace.into(), name: name.into() };
        let conditions = status.conditions.iter().map(|it| ConditionLabels {
            namespace: namespace.into(),
            name: name.into(),
            condition: it.type_.clone(),
            status: it.status.clone(),
            reason: it.reason.clone(),
        });
        let problems = status.problems.iter().filter_map(Problem::labels).map(|labels| {
            let [reason, condition, status, rank, follows] = labels.map(|(_, value)| value);
            let (namespace, name) = (namespace.into(), name.into());
            ProblemLabels { namespace, name, reason, condition, status, rank, follows }
        });
        let now: Series = (conditions.collect(), problems.collect());
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        let before = reported.insert(cluster, now.clone()).unwrap_or_default();
        replace(&self.conditions, &before.0, &now.0);
        replace(&self.problems, &before.1, &now.1);
    }

    /// Ends the series of a cluster that another operator manages now.
    pub fn forget(&self, namespace: &str, name: &str) {
        let cluster = ClusterLabels { namespace: namespace.into(), name: name.into() };
        self.members.remove(&cluster);
        self.healthy_members.remove(&cluster);
        self.revision.remove(&cluster);
        self.last_restore.remove(&cluster);
        self.last_recovery.remove(&cluster);
        self.rebuild_expected.remove(&cluster);
        self.backups(namespace, name, None, None);
        self.status(namespace, name, &ClusterStatus::default());
        self.drills.set(namespace, name, &[]);
    }

    /// Counts the clusters by phase, and ends the series of deleted clusters. `clusters` has namespace, name and
    /// phase of each. This must be called regularly, since a deleted cluster is not reconciled.
    pub fn clusters(&self, clusters: impl Iterator<Item = (String, String, Option<&'static str>)>) {
        let (mut existing, mut counts) = (HashSet::new(), HashMap::<&'static str, i64>::new());
        for (namespace, name, phase) in clusters {
            if let Some(phase) = phase {
                *counts.entry(phase).or_default() += 1;
            }
            existing.insert(ClusterLabels { namespace, name });
        }
        let mut phases = self.phases.lock().unwrap_or_else(PoisonError::into_inner);
        phases.extend(counts.keys());
        // A phase is set to 0 and not removed, so that a scrape in between never sees fewer clusters.
        for phase in phases.iter() {
            let count = counts.get(phase).copied().unwrap_or_default();
            self.clusters.get_or_create(&PhaseLabel { phase }).set(count);
        }
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        // A reconcile that ended after the deletion of its cluster has set the conditions once more.
        let reported: HashSet<ClusterLabels> =
            self.reported.lock().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect();
        for gone in known.union(&reported).filter(|cluster| !existing.contains(cluster)) {
            self.forget(&gone.namespace, &gone.name);
        }
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.retain(|cluster, _| existing.contains(cluster));
        *known = existing;
    }
}

fn unix_seconds(time: Timestamp) -> f64 {
    time.duration_since(Timestamp::UNIX_EPOCH).as_secs_f64()
}

/// Exact up to 2^53, which no cluster reaches.
#[allow(clippy::cast_precision_loss, reason = "a metric is a floating point number")]
fn as_f64(number: i64) -> f64 {
    number as f64
}
