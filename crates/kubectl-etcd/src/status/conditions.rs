//! Which conditions report a problem, and which of those only follow from another. It goes by types and reasons.

use api::names::condition::status::{FALSE, TRUE};
use api::names::condition::{
    AUTH_READY, AVAILABLE, BACKUP_HEALTHY, DEGRADED, FREQUENT_REPLACEMENTS, IGNORED_FIELD,
    LATER_DATA, MEMBERS_TOGETHER, PROGRESSING, READY, RESTORE_PROVEN, STALLED, STORAGE_READY,
    TLS_READY, UNRECOVERABLE, UNSUPPORTED_FIELD, UNSUPPORTED_VERSION, WRITES_LOST, reason,
};
use api::resources::status::{Health, Phase};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::findings::{Kind, Rank};
use super::state::State;

/// Conditions that report a problem when they are True.
const BAD_IF_TRUE: [&str; 10] = [
    WRITES_LOST,
    UNRECOVERABLE,
    DEGRADED,
    STALLED,
    UNSUPPORTED_VERSION,
    UNSUPPORTED_FIELD,
    IGNORED_FIELD,
    LATER_DATA,
    MEMBERS_TOGETHER,
    FREQUENT_REPLACEMENTS,
];
/// While these are Unknown, nobody can say that the data is safe.
const BAD_IF_UNKNOWN: [&str; 2] = [BACKUP_HEALTHY, LATER_DATA];
const BAD_IF_FALSE: [&str; 6] =
    [AVAILABLE, BACKUP_HEALTHY, RESTORE_PROVEN, TLS_READY, AUTH_READY, STORAGE_READY];

/// These describe the whole cluster, so they repeat each other and the rest. An earlier one says more.
const SUMMARIES: [&str; 6] = [UNRECOVERABLE, STALLED, DEGRADED, PROGRESSING, READY, AVAILABLE];
const RESTORE_FAILURES: [&str; 4] = [
    reason::RESTORE_STORE_FAILS,
    reason::RESTORE_DISK_FAILS,
    reason::RESTORE_VERSION_UNFIT,
    reason::RESTORE_FAILS,
];
/// With these reasons, or after a failed restore, all summaries describe the one step that the operator is at.
const STEPS: [&str; 11] = [
    reason::NO_USABLE_BACKUP,
    reason::QUORUM_LOST,
    reason::NO_QUORUM,
    reason::WAITING,
    reason::CREATING,
    reason::RESTORING,
    reason::SCALING,
    reason::UPGRADING,
    reason::HEALING,
    reason::MEMBER_MISSING,
    reason::MEMBER_UNHEALTHY,
];

/// Whether it is always an entry of `attention`, unless an earlier entry has its message.
pub(super) fn is_bad(state: &State<'_>, it: &Condition) -> bool {
    match it.status.as_str() {
        TRUE => {
            BAD_IF_TRUE.contains(&&*it.type_)
                || it.reason == reason::CERTIFICATE_ENDING
                || it.type_ == BACKUP_HEALTHY && state.status.records().backups_lost.is_some()
        }
        FALSE => BAD_IF_FALSE.contains(&&*it.type_) && it.reason != reason::HIBERNATED,
        _ => BAD_IF_UNKNOWN.contains(&&*it.type_),
    }
}

/// Whether it says that a change has stopped. `Stalled` may say that only ten minutes later.
pub(super) fn has_stopped(it: &Condition) -> bool {
    let at_rest = [reason::AS_SPECIFIED, reason::PAUSED, reason::HIBERNATED];
    it.status == FALSE
        && (it.type_ == PROGRESSING && !at_rest.contains(&&*it.reason)
            || it.type_ == READY && it.reason == reason::SERVICE_MISSING)
}

/// Whether it describes the step that the operator is at.
pub(super) fn is_step(it: &Condition) -> bool {
    SUMMARIES.contains(&&*it.type_)
        && (STEPS.contains(&&*it.reason) || RESTORE_FAILURES.contains(&&*it.reason))
}

/// The conditions that report a problem, in their order.
pub(super) fn classify<'a>(state: &'a State<'_>) -> Vec<(&'a Condition, Kind)> {
    let all = state.status.conditions.iter().filter(|it| is_bad(state, it) || has_stopped(it));
    let candidates: Vec<&Condition> =
        all.clone().filter(|it| !is_progress(state, it) && !follows(state, it)).collect();
    let kind = |it: &Condition| {
        let same = candidates.iter().filter(|other| is_same_cause(it, other));
        let best = same.min_by_key(|other| precedence(other));
        if is_progress(state, it) {
            Kind::Progress
        } else if best.is_some_and(|best| best.type_ == it.type_) {
            Kind::Cause(rank(state, it))
        } else {
            Kind::Consequence
        }
    };
    all.map(|it| (it, kind(it))).collect()
}

/// Whether it ends by itself. If it does not, the operator sets `Stalled`, or gives the condition another reason.
fn is_progress(state: &State<'_>, it: &Condition) -> bool {
    let is_changing = state.work().is_some() && !state.is_repairing();
    match (&*it.type_, &*it.reason) {
        (AVAILABLE, reason::CREATING | reason::RESTORING)
        | (DEGRADED, reason::MEMBER_UNHEALTHY)
        | (IGNORED_FIELD, reason::ENCRYPTION_WAITS) => is_changing,
        (AUTH_READY, reason::WAITING)
        | (BACKUP_HEALTHY, reason::NO_BACKUP_YET)
        | (STORAGE_READY, reason::VOLUME_GROWING | reason::VOLUMES_CHANGING) => true,
        (BACKUP_HEALTHY, reason::SIDECAR_UNREACHABLE) => !state.has_started(),
        (LATER_DATA, reason::NOT_COMPARED) => {
            !state.has_started() || state.reason(BACKUP_HEALTHY) == reason::NO_BACKUP_YET
        }
        _ => false,
    }
}

/// Whether a problem with another reason explains it.
fn follows(state: &State<'_>, it: &Condition) -> bool {
    let lacks_secrets = !state.has_started() && state.reason(DEGRADED) == reason::SECRET_MISSING;
    let lacks_backups = state.condition(BACKUP_HEALTHY, TRUE).is_none();
    match (&*it.type_, &*it.reason) {
        (AVAILABLE, reason::CREATING | reason::RESTORING | reason::WAITING) => {
            let is_explained = |other: &Condition| {
                other.status == TRUE && [DEGRADED, STALLED].contains(&&*other.type_)
            };
            state.status.conditions.iter().any(is_explained)
        }
        (DEGRADED | PROGRESSING | STALLED, reason::WAITING) => is_blocked(state),
        (DEGRADED, reason::MEMBER_UNHEALTHY) => {
            state.status.member_statuses.iter().any(|row| row.health != Health::Healthy)
        }
        (TLS_READY, reason::CERTIFICATE_MISSING)
        | (AUTH_READY, reason::SECRET_UNUSABLE | reason::TOKEN_KEY_UNUSABLE)
        | (BACKUP_HEALTHY, reason::KEY_MISSING | "Missing") => lacks_secrets,
        (BACKUP_HEALTHY, "EtcdUnreachable" | "NoFitMember" | reason::LOG_BEHIND) => {
            state.is_down() && state.reason(AVAILABLE) != reason::NO_SPACE
        }
        (BACKUP_HEALTHY, reason::AUTH_REQUIRED) => state.reason(AUTH_READY) == it.reason,
        (RESTORE_PROVEN, reason::DRILL_OVERDUE) => lacks_backups || state.is_down(),
        (LATER_DATA, reason::NOT_COMPARED) => lacks_backups,
        _ => false,
    }
}

/// Whether the phase is `Failed` because of a problem that has a condition of its own. A new cluster has the reason
/// `Waiting` in `Stalled` only for another cause, such as a missing backup.
fn is_blocked(state: &State<'_>) -> bool {
    let blocks = |it: &Condition| match (&*it.type_, &*it.status) {
        (UNSUPPORTED_VERSION | UNSUPPORTED_FIELD, TRUE) => true,
        (TLS_READY | AUTH_READY, FALSE) => {
            ![reason::WAITING, reason::APPROVAL_REQUIRED].contains(&&*it.reason)
        }
        (STORAGE_READY, FALSE) => it.reason == reason::VOLUME_TOO_SMALL,
        _ => false,
    };
    state.status.phase == Some(Phase::Failed)
        && (state.has_started() || state.reason(STALLED) != reason::WAITING)
        && state.status.conditions.iter().any(blocks)
}

/// Only a summary repeats a reason. Backups use some reasons of the members for the sidecar's objects.
fn is_same_cause(one: &Condition, other: &Condition) -> bool {
    let repeats = |summary: &Condition, source: &Condition| {
        let is_of_backups = [BACKUP_HEALTHY, RESTORE_PROVEN].contains(&&*source.type_);
        SUMMARIES.contains(&&*summary.type_)
            && summary.reason == source.reason
            && (!is_of_backups || summary.reason == reason::INVALID_POLICY)
    };
    one.type_ == other.type_
        || is_step(one) && is_step(other)
        || repeats(one, other)
        || repeats(other, one)
}

/// Of the conditions with one cause, the screen shows the one with the lowest value.
fn precedence(it: &Condition) -> (bool, Option<usize>) {
    // `Degraded` may hold further problems in its message, while `Stalled` holds only one.
    let is_precise = it.type_ == DEGRADED && !is_step(it)
        || it.type_ == UNRECOVERABLE
        || RESTORE_FAILURES.contains(&&*it.reason);
    let position = SUMMARIES.iter().position(|type_| *type_ == it.type_);
    (position.is_some() && !is_precise, position)
}

fn rank(state: &State<'_>, it: &Condition) -> Rank {
    match &*it.type_ {
        BACKUP_HEALTHY | RESTORE_PROVEN | WRITES_LOST | LATER_DATA => Rank::Data,
        IGNORED_FIELD | MEMBERS_TOGETHER | FREQUENT_REPLACEMENTS => Rank::Other,
        _ if it.reason == reason::CERTIFICATE_ENDING => Rank::Other,
        _ if state.is_down() || it.reason == reason::SERVICE_MISSING => Rank::Outage,
        _ => Rank::Members,
    }
}
