//! Builds the new status of a cluster from what was observed and decided. Pure.

pub mod alarms;
pub mod backups;
pub mod causes;
pub mod condition;
pub mod conditions;
pub mod credentials;
pub mod drills;
pub mod ending_quorum;
pub mod events;
pub mod later_data;
pub mod loss;
pub mod maintenance_events;
pub mod members;
pub mod message;
pub mod outcome;
pub mod phase_events;
pub mod plain_clients;
pub mod pod_readiness;
pub mod progress;
pub mod ready;
pub mod rebuildable;
pub mod recovery;
pub mod rollout_events;
pub mod root_user;
pub mod sidecar_wait;

use api::names::{labels, objects, ports};
use api::resources::status::{ClusterStatus, MembersStatus, Phase};
use jiff::Timestamp;
use kube::ResourceExt;
use planner::Plan;

use crate::observe::answers::Answers;
use crate::observe::state::ClusterState;
use crate::record::{failed_joins, last_good_pods};
use crate::spec::{self, Effective};

/// The status after this reconcile. It equals the one before if nothing changed. `is_refused`: Kubernetes refuses
/// the pod of a member that the operator has to create, and the plan's message has the reason.
pub fn status(
    cluster: &Effective,
    current: &ClusterState,
    answers: &Answers,
    plan: &Plan,
    is_refused: bool,
    now: Timestamp,
) -> ClusterStatus {
    let before = current.cluster.status.clone().unwrap_or_default();
    let rows = members::member_statuses(current, &before.member_statuses, now);
    let rows = if plan.phase == planner::Phase::Hibernated { members::ended(rows) } else { rows };
    let (ready, unready) = members::by_readiness(current, &rows);
    let started = before.served || !current.pods.is_empty() || before.next_member > 0;
    let template = &cluster.desired.template;

    let mut after = before.clone();
    // First, because the records of an earlier release come from the old messages.
    let records = after.records_mut();
    records.future_target = spec::restore::future_target(&current.cluster, now);
    records.credentials = credentials::observed(records.credentials.take(), current, now);
    records.reads_nodes = Some(cluster.sees_nodes);
    records.downtimes.clone_from(&answers.repairs.downtimes);
    records.failed_joins = failed_joins::remaining(&current.cluster, plan.phase);
    after.phase = Some(phase(plan.phase));
    after.message =
        Some(message::message(cluster, current, plan, answers.repairs.sharing.message.is_some()));
    after.observed_generation = current.cluster.metadata.generation;
    after.size = members(current).or(before.size).or(Some(0));
    after.ready =
        Some(format!("{}/{}", members::ready_voters(&rows, &ready), cluster.desired.size));
    after.selector = Some(labels::member_selector_text(&cluster.name.name, &cluster.uid));
    after.members = Some(MembersStatus { ready, unready });
    after.current_version = before
        .current_version
        .filter(|_| before.served || spec::source::inherits_version(&current.cluster))
        .or(started.then(|| cluster.version.clone()));
    after.target_version = before.upgrade.map(|upgrade| upgrade.to.version);
    after.proven_pods =
        last_good_pods::remembered(&current.cluster, &current.observed, template, plan.phase);
    after.failed_pods = before.failed_pods.filter(|failed| failed.policy == *template);
    if plan.phase == planner::Phase::Running {
        after.reached_size = i32::try_from(cluster.desired.size).unwrap_or_default();
    }
    after.service_name =
        before.served.then(|| objects::client_service(&current.cluster.name_any()));
    after.client_port = before.served.then_some(i32::from(ports::CLIENT));
    after.conditions =
        conditions::conditions(cluster, current, plan, is_refused, &before.conditions, now);
    after.member_statuses = rows;
    after
}

fn members(current: &ClusterState) -> Option<i32> {
    i32::try_from(current.members()?.members.len()).ok()
}

fn phase(phase: planner::Phase) -> Phase {
    match phase {
        planner::Phase::Creating => Phase::Creating,
        planner::Phase::Running => Phase::Running,
        planner::Phase::Scaling => Phase::Scaling,
        planner::Phase::Upgrading => Phase::Upgrading,
        planner::Phase::Healing => Phase::Healing,
        planner::Phase::NoQuorum => Phase::NoQuorum,
        planner::Phase::QuorumLost => Phase::QuorumLost,
        planner::Phase::Recovering => Phase::Recovering,
        planner::Phase::Unrecoverable => Phase::Unrecoverable,
        planner::Phase::Paused => Phase::Paused,
        planner::Phase::Hibernated => Phase::Hibernated,
        planner::Phase::Failed => Phase::Failed,
    }
}
