//! The findings for a Cluster.

use api::names::condition::status::TRUE;
use api::names::condition::{AVAILABLE, BACKUP_HEALTHY, DEGRADED, RECONCILING, STALLED, reason};
use api::resources::status::{Health, MemberStatus, Role};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;

use super::conditions::{classify, has_stopped, is_bad, is_step};
use super::deletion::Protection;
use super::findings::{Findings, Kind, Rank};
use super::freshness::overdue;
use super::state::State;
use super::stuck_pods::StuckPod;
use crate::output::span;

const UNSEEN: &str =
    "the operator has not seen the last change of the spec; check that it is running";

pub(super) fn findings(state: &State<'_>, protection: &Protection) -> Findings {
    let (cluster, status, now) = (state.cluster, &state.status, state.now);
    let mut all = Findings::default();
    // A deletion raises the generation, and the operator then reports nothing but its progress.
    if cluster.metadata.deletion_timestamp.is_some() {
        let progress = status.message.as_deref().unwrap_or_default();
        let text = format!("the Cluster is being deleted, and etcd may refuse writes: {progress}");
        all.add(Kind::Progress, text);
        return all;
    }
    let is_unseen = status.observed_generation != cluster.metadata.generation;
    if is_unseen {
        all.add(Kind::Cause(Rank::Stale), UNSEEN);
    }
    if cluster.spec.paused {
        all.add(Kind::Cause(Rank::Members), "spec.paused is true, so no member is replaced");
    }
    let records = status.records();
    let shown = add_conditions(state, &mut all);
    let is_stuck = add_members(state, &shown, &mut all);
    add_backups(state, &mut all);
    if let Some(late) = overdue(status, now) {
        all.add(
            if is_unseen { Kind::Consequence } else { Kind::Cause(Rank::Stale) },
            format!(
                "the next backup was due {} ago; check that the operator is running",
                span(late)
            ),
        );
    }
    if let Some(text) = protection.problem() {
        all.add(Kind::Cause(Rank::Other), text);
    }
    for question in &records.questions {
        if shown.iter().all(|it| it.reason != question.reason && !(is_step(it) && state.is_down()))
        {
            all.add(Kind::Cause(Rank::Data), format!("{}: {}", question.reason, question.problem));
        }
    }
    if state.is_outdated() && all.causes().is_empty() {
        all.add(Kind::Cause(Rank::Stale), UNSEEN);
    }
    let is_held_up = |it: &&Condition| is_step(it) || [STALLED, DEGRADED].contains(&&*it.type_);
    if !is_stuck && !state.is_outdated() && !shown.iter().any(is_held_up) {
        let waiting = state.condition(RECONCILING, TRUE).filter(|_| all.causes().is_empty());
        all.progress = state.work().or(waiting).map(|it| it.message.clone());
    }
    all
}

/// Returns those that are causes.
fn add_conditions<'a>(state: &'a State<'_>, all: &mut Findings) -> Vec<&'a Condition> {
    let (mut said, mut shown) = (Vec::<&str>::new(), Vec::<&Condition>::new());
    let mut classified = classify(state);
    // A stopped change must not displace the entry that has the same message.
    classified.sort_by_key(|(it, _)| has_stopped(it));
    for (it, kind) in classified {
        let is_cause = matches!(kind, Kind::Cause(_));
        if (is_cause || is_bad(state, it)) && !said.contains(&&*it.message) {
            said.push(&it.message);
            all.attention
                .push(format!("{} is {} ({}): {}", it.type_, it.status, it.reason, it.message));
        }
        if is_cause && shown.iter().any(|other| other.message == it.message) {
            continue;
        }
        if is_cause {
            shown.push(it);
        }
        let text = match kind {
            Kind::Progress => it.message.clone(),
            _ => format!("{}: {}", it.reason, it.message),
        };
        // A stopped change that is no entry must not be shown in place of an unknown cause.
        if is_cause || is_bad(state, it) {
            all.show(kind, text);
        }
    }
    shown
}

/// Returns whether a member holds up the change. `shown` are the conditions that are causes.
fn add_members(state: &State<'_>, shown: &[&Condition], all: &mut Findings) -> bool {
    let is_change_explained = shown.iter().any(|it| {
        is_step(it) || [reason::UPGRADE_STOPPED, reason::FAILED_CREATE].contains(&&*it.reason)
    });
    let stuck = if is_change_explained { &[] } else { state.stuck_pods.as_slice() };
    let namespace = state.cluster.namespace().unwrap_or_default();
    for StuckPod { name, reason } in stuck {
        let command = format!("kubectl -n {namespace} describe pod {name}");
        let text = format!("pod {name} cannot start ({reason}); see `{command}`");
        all.add(Kind::Cause(Rank::Members), text);
    }
    for row in ailing(state) {
        let is_stuck = stuck.iter().any(|pod| pod.name == row.name);
        let is_joining = matches!(row.role, Role::Learner | Role::Unstarted);
        let is_expected = state.work().is_some() && (is_joining || !state.is_repairing());
        let is_part_of_outage = state.is_down()
            && (is_change_explained
                || ![reason::CREATING, reason::RESTORING].contains(&state.reason(AVAILABLE)));
        let kind = if is_stuck || is_part_of_outage || is_joining && is_change_explained {
            Kind::Consequence
        } else if !is_expected {
            Kind::Cause(Rank::Members)
        } else {
            Kind::Progress
        };
        all.add(kind, describe(row));
    }
    !stuck.is_empty()
}

/// The members that should be healthy, and are not.
pub(super) fn ailing<'a>(state: &'a State<'_>) -> Vec<&'a MemberStatus> {
    let rows = state.status.member_statuses.iter();
    rows.filter(|it| it.health != Health::Healthy && !state.cluster.spec.hibernated).collect()
}

pub(super) fn describe(row: &MemberStatus) -> String {
    format!("{}: {}", row.name, row.message.as_deref().unwrap_or("it is not healthy"))
}

fn add_backups(state: &State<'_>, all: &mut Findings) {
    let status = &state.status;
    let is_empty =
        status.backup_service_status.as_ref().is_none_or(|it| it.recent_backup.is_none());
    if state.cluster.spec.backup.is_none() {
        all.add(Kind::Cause(Rank::Data), "there are no backups; set spec.backup");
    } else if status.conditions.iter().all(|it| it.type_ != BACKUP_HEALTHY) {
        let kind = if state.work().is_some() { Kind::Progress } else { Kind::Consequence };
        all.add(kind, "the operator has not reported on the backups yet");
    } else if is_empty && state.has_started() && state.condition(BACKUP_HEALTHY, TRUE).is_some() {
        all.add(Kind::Cause(Rank::Data), "no backup is stored yet; take one");
    }
}
