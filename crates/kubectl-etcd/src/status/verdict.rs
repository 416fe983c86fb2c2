//! A Cluster's verdict: the operator's list of problems, and what only the plugin can see. Pure.

use api::decisions::rebuild::{Site, lost_with_kubernetes, sites};
use api::decisions::render::{lack_of_backups, order};
use api::names::condition::{BACKUP_HEALTHY, RESTORE_PROVEN, status::FALSE};
use api::names::labels::REHEARSAL;
use api::names::reason::{Rank, Reason};
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Phase, Problem};
use kube::ResourceExt;

use super::screen::{FAILED_DRILL, NO_BACKUP_YET, UNHEALTHY_BACKUPS, Verdict};

const OUTDATED: &str = "unknown, because the status is out of date";

/// The Cluster's status, with these problems among the operator's.
pub(super) fn complete(
    cluster: &Cluster,
    seen: impl IntoIterator<Item = Problem>,
) -> ClusterStatus {
    let mut status = cluster.status.clone().unwrap_or_default();
    if status.records().lease.is_none() {
        // An earlier release has no condition for it.
        status.problems.extend(lack_of_backups(cluster));
    }
    let own = if cluster.metadata.deletion_timestamp.is_some() {
        // The operator then reports nothing but its progress.
        status.problems.clear();
        let progress = status.message.as_deref().unwrap_or_default();
        Some(Problem::new(
            Reason::Deleting,
            format!("the Cluster is being deleted, and etcd may refuse writes: {progress}"),
        ))
    } else {
        let is_unseen =
            cluster.status.is_none() || status.observed_generation != cluster.metadata.generation;
        let message = "the operator has not seen the last change of the spec; if this lasts, check that it is running";
        is_unseen.then(|| Problem::new(Reason::StatusOutdated, message))
    };
    status.problems.splice(0..0, seen.into_iter().chain(own));
    status.problems.sort_by_key(order);
    status.problems.dedup_by(|later, first| {
        later.reason == Reason::StatusOutdated && first.reason == later.reason
    });
    status
}

pub(super) fn is_outdated(status: &ClusterStatus) -> bool {
    status.problems.iter().any(|it| it.rank == Rank::Unknown)
}

/// `status` comes from [`complete`], and `plugin` is the start of a command of this plugin.
pub(super) fn of(cluster: &Cluster, status: &ClusterStatus, plugin: &str) -> Verdict {
    let describe = |it: &Problem| format!("{}: {}", it.reason.name(), it.message);
    let (is_outdated, first) = (is_outdated(status), status.first_problem());
    let (waits, causes): (Vec<_>, Vec<_>) = (status.problems.iter().filter(|it| !it.follows))
        .partition(|it| it.ends_by_itself() && !is_asked(status, it));
    let next = match first {
        _ if is_outdated && !causes.is_empty() => {
            Some("fix the first problem below; the rest is what the operator last reported".into())
        }
        // The answer only gives up waiting, as for a store that cannot be listed.
        Some(first) if first.ends_by_itself() && is_asked(status, first) => {
            Some("read the problem below, and fix its cause if it lasts".into())
        }
        _ if !status.records().questions.is_empty() => Some(format!(
            "the operator needs your decision: run `{plugin} resolve {}`",
            cluster.name_any()
        )),
        Some(first) if first.ends_by_itself() && first.rank < Rank::Notice => {
            Some("wait, and check again".into())
        }
        _ => None,
    };
    let is_at_rest = first.is_none_or(|it| it.reason == Reason::NoBackups);
    Verdict {
        clients: if is_outdated { OUTDATED } else { clients(cluster, status) },
        data: if is_outdated { OUTDATED } else { data(cluster, status) },
        message: status.message.clone().filter(|_| is_at_rest),
        next,
        causes: causes.into_iter().map(describe).collect(),
        progress: waits
            .into_iter()
            .filter(|it| it.needs_attention() || it.holds_up())
            .map(|it| it.message.clone())
            .collect(),
        attention: status.problems.iter().filter(|it| it.needs_attention()).map(describe).collect(),
    }
}

fn is_asked(status: &ClusterStatus, problem: &Problem) -> bool {
    !status.served && status.records().questions.iter().any(|it| it.reason == problem.reason.name())
}

pub(super) fn is_hibernated(cluster: &Cluster, status: &ClusterStatus) -> bool {
    status.phase == Some(Phase::Hibernated)
        || cluster.spec.hibernated && status.hibernation.is_some()
}

fn clients(cluster: &Cluster, status: &ClusterStatus) -> &'static str {
    let has = |reason| status.problem(reason).is_some();
    match status.problems.iter().rfind(|it| it.stops_etcd()).map(|it| it.reason) {
        _ if is_hibernated(cluster, status) => "not served, because the cluster is hibernated",
        _ if !status.served => "NOT SERVED: the cluster has not started",
        Some(Reason::Restoring) => "NOT SERVED until the restore has finished",
        Some(Reason::NoSpace) => "CANNOT WRITE: the database is full",
        Some(Reason::NoQuorum | Reason::QuorumLost) => "NOT SERVED: there is no quorum",
        Some(_) => "NOT SERVED",
        None if has(Reason::ServiceMissing) => "NOT SERVED: their Service is missing",
        None if has(Reason::ClientsRefused) => "REFUSED: their user has no permissions",
        None if has(Reason::ServiceClash) || has(Reason::OldEtcdServes) => {
            "AT RISK: some may reach another etcd"
        }
        None => "served",
    }
}

fn data(cluster: &Cluster, status: &ClusterStatus) -> &'static str {
    let has = |reason| status.problem(reason).is_some();
    let is_stored =
        status.backup_service_status.as_ref().is_some_and(|it| it.recent_backup.is_some());
    let policy = match &cluster.spec.backup {
        _ if has(Reason::NoUsableBackup) => return "LOST, unless you can provide a usable backup",
        _ if !status.served => {
            return if cluster.spec.restore.is_some() { "not restored yet" } else { "none yet" };
        }
        None if cluster.labels().contains_key(REHEARSAL) => {
            return "not protected, because this is a rehearsal";
        }
        None => return "NOT PROTECTED: there are no backups",
        Some(policy) => policy,
    };
    let is_rebuildable = status.records().rebuildable_generation.is_some();
    match (status.problem_of(BACKUP_HEALTHY), sites(policy, status)) {
        _ if !is_stored => NO_BACKUP_YET,
        (Some(problem), _) if problem.status() == FALSE => UNHEALTHY_BACKUPS,
        (Some(_), _) => "unknown, because there is no report on the backups",
        _ if status
            .problem_of(RESTORE_PROVEN)
            .is_some_and(|it| it.reason == Reason::DrillFailed) =>
        {
            FAILED_DRILL
        }
        _ if has(Reason::LaterBackups) => "AT RISK: the backups hold newer data than the cluster",
        _ if policy.suspend => "backed up, but scheduled backups are suspended",
        (_, [None, None]) => "protected against the loss of all members, but not of the namespace",
        (_, sites) if is_rebuildable && sites.contains(&Some(Site::Outside)) => {
            "protected against the loss of all members, and of Kubernetes"
        }
        (_, sites) if lost_with_kubernetes(sites).is_some() => {
            "protected against the loss of all members, but not of Kubernetes"
        }
        _ if has(Reason::RebuildAtRisk) => {
            "protected against the loss of all members, but a rebuild is AT RISK"
        }
        _ => "protected against the loss of all members",
    }
}
