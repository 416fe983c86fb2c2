//! Builds the new status of a cluster from what was observed and decided. Pure.

pub mod alarms;
pub mod backups;
pub mod consequences;
pub mod credentials;
pub mod drills;
pub mod events;
pub mod later_data;
pub mod loss;
pub mod maintenance_events;
pub mod members;
pub mod outcome;
pub mod phase_events;
pub mod plain_clients;
pub mod progress;
pub mod ready;
pub mod rebuildable;
pub mod recovery;
pub mod rollout_events;
pub mod root_user;
pub mod service;
pub mod situation;
#[cfg(test)]
pub(crate) mod tests;
pub mod unread;
pub mod work;

use api::decisions::render::Draft;
use api::names::{labels, objects, ports};
use api::resources::status::{MembersStatus, Phase};
use jiff::Timestamp;
use kube::ResourceExt;

use crate::observe::state::ClusterState;
use crate::record::{failed_joins, last_good_pods};
use crate::spec;
use crate::status::situation::Situation;

/// The next status, with all that concerns the members. It equals the last one if nothing has changed.
pub fn of_members(situation: &Situation<'_>, now: Timestamp) -> Draft {
    let &Situation { cluster, current, answers, .. } = situation;
    let (activity, message) = situation.activity();
    let before = current.cluster.status.clone().unwrap_or_default();
    let rows = members::member_statuses(current, &before.member_statuses, now);
    let rows = if activity == planner::Phase::Hibernated { members::ended(rows) } else { rows };
    let (ready, unready) = members::by_readiness(current, &rows);
    let started = before.served || !current.pods.is_empty() || before.next_member > 0;
    let template = &cluster.desired.template;

    let mut after = before.clone();
    let records = after.records_mut();
    records.future_target = spec::restore::future_target(&current.cluster, now);
    records.credentials = credentials::observed(records.credentials.take(), current, now);
    records.reads_nodes = Some(cluster.sees_nodes);
    records.downtimes.clone_from(&answers.repairs.downtimes);
    records.failed_joins = failed_joins::remaining(&current.cluster, activity);
    after.phase = Some(phase(activity));
    after.message = Some(message);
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
        last_good_pods::remembered(&current.cluster, &current.observed, template, activity);
    after.failed_pods = before.failed_pods.filter(|failed| failed.policy == *template);
    if activity == planner::Phase::Running {
        after.reached_size = i32::try_from(cluster.desired.size).unwrap_or_default();
    }
    after.service_name =
        before.served.then(|| objects::client_service(&current.cluster.name_any()));
    after.client_port = before.served.then_some(i32::from(ports::CLIENT));
    after.member_statuses = rows;
    let mut draft = Draft::new(after);
    service::find(&mut draft, situation, activity, now);
    recovery::find(&mut draft, situation.plan, activity, now);
    draft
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
