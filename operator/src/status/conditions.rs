//! The standard conditions.

use api::names::condition::{self, reason, status};
use api::resources::status::ClusterStatus;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use planner::{Phase, Plan, PodState, list, quorum, status_command};

use crate::observe::pods::restore::failure_reason;
use crate::observe::state::ClusterState;
use crate::spec::{Effective, SpecProblem};
use crate::status::condition::ConditionValue;
use crate::status::members::member_name;
use crate::status::message::frozen_source;
use crate::status::{alarms, plain_clients, recovery, root_user};

/// The conditions after this reconcile. A condition that did not change keeps its transition time.
pub fn conditions(
    cluster: &Effective,
    current: &ClusterState,
    plan: &Plan,
    is_refused: bool,
    before: &[Condition],
    now: Timestamp,
) -> Vec<Condition> {
    let mut all = vec![
        available(current, plan),
        progressing(cluster, current, plan, now),
        degraded(cluster, current, plan, is_refused),
    ];
    all.push(paused(cluster));
    let written = current.cluster.status.clone().unwrap_or_default();
    all.extend(recovery::conditions(&written, plan, before));
    all.extend(certificates_and_user(cluster, current));
    all.extend(volumes(cluster));
    for problem in &cluster.problems {
        let holds = if is_good_when_true(problem.condition) { status::FALSE } else { status::TRUE };
        match all.iter_mut().find(|(type_, ..)| *type_ == problem.condition) {
            // Another problem stays the reason, unless the cluster has failed because of this one, or only
            // waits for a member.
            Some(condition) if problem.condition == condition::DEGRADED => {
                if condition.1 == status::FALSE || has_failed_for(problem, cluster, plan) {
                    *condition =
                        (problem.condition, status::TRUE, problem.reason, problem.message.clone());
                } else if [reason::MEMBER_UNHEALTHY, reason::MEMBER_MISSING].contains(&condition.2)
                {
                    condition.2 = problem.reason;
                    condition.3 = format!("{}; {}", problem.message, condition.3);
                } else if !condition.3.contains(&problem.message) {
                    condition.3 = format!("{}; {}", condition.3, problem.message);
                }
            }
            Some((.., message)) => *message = format!("{message}; {}", problem.message),
            None => all.push((problem.condition, holds, problem.reason, problem.message.clone())),
        }
    }
    let generation = current.cluster.metadata.generation;
    all.into_iter().map(|condition| with_time(condition, before, generation, now)).collect()
}

/// The planner gives up for a failed copy, or else for the first problem that blocks.
fn has_failed_for(problem: &SpecProblem, cluster: &Effective, plan: &Plan) -> bool {
    let failed_copy = cluster.problems.iter().find(|it| it.reason == reason::FREEZE_TIMED_OUT);
    let cause = failed_copy.or_else(|| cluster.blocked());
    plan.phase == Phase::Failed && cause.is_some_and(|cause| std::ptr::eq(cause, problem))
}

/// This status with one problem as a condition and as its message, if nothing else is known.
#[must_use]
pub fn with_problem(
    mut before: ClusterStatus,
    problem: SpecProblem,
    generation: Option<i64>,
    now: Timestamp,
) -> ClusterStatus {
    let SpecProblem { condition: type_, reason, message, .. } = problem;
    let condition = with_time(
        (type_, status::TRUE, reason, message.clone()),
        &before.conditions,
        generation,
        now,
    );
    before.conditions.retain(|other| other.type_ != type_);
    before.conditions.push(condition);
    before.message = Some(message);
    before
}

/// Whether status `True` of this condition is the good one.
fn is_good_when_true(type_: &str) -> bool {
    [condition::TLS_READY, condition::AUTH_READY, condition::STORAGE_READY].contains(&type_)
}

/// `StorageReady` while the volumes have no problem.
fn volumes(cluster: &Effective) -> Option<ConditionValue> {
    let type_ = condition::STORAGE_READY;
    let is_well = cluster.problems.iter().all(|problem| problem.condition != type_);
    let message = "the members' volumes match spec.storage".to_owned();
    let well = (type_, status::TRUE, reason::VOLUMES_AS_SPECIFIED, message);
    (cluster.storage.is_some() && is_well).then_some(well)
}

/// `TLSReady` and `AuthReady` while certificates and credentials have no problem. `cluster.problems` holds the
/// problems.
fn certificates_and_user(cluster: &Effective, current: &ClusterState) -> Vec<ConditionValue> {
    let spec = &current.cluster.spec;
    let is_well = |type_: &str| cluster.problems.iter().all(|problem| problem.condition != type_);
    let (why, message) = match (&current.certificates.notice, plain_clients::notice(cluster)) {
        (Some(notice), _) => (reason::CERTIFICATE_ENDING, notice.clone()),
        (None, Some(notice)) => (reason::PLAIN_CLIENTS_ALLOWED, notice),
        (None, None) => (reason::CERTIFICATES_VALID, "the certificates are valid".to_owned()),
    };
    let tls = (condition::TLS_READY, status::TRUE, why, message);
    let tls = current.cluster.tls().map(|_| tls);
    let auth = spec.auth.as_ref().and_then(|auth| root_user::condition(current, auth));
    tls.into_iter().chain(auth).filter(|(type_, ..)| is_well(type_)).collect()
}

/// Reason and message if clients cannot write because a user has asked for a hibernation or a restore in place.
fn stopped_on_purpose(current: &ClusterState) -> Option<(&'static str, String)> {
    let hibernation = current.observed.record.hibernation.as_ref()?;
    if !hibernation.ending && current.observed.space.frozen.is_empty() {
        return None;
    }
    match crate::spec::in_place::running(&current.cluster) {
        Some(row) => Some((reason::RESTORING, format!("EtcdRestore {} is in progress", row.name))),
        None if current.cluster.spec.hibernated => {
            Some((reason::HIBERNATED, "spec.hibernated is true".into()))
        }
        None => None,
    }
}

/// Whether the plan belongs to a restore in place. The step that ends one has already changed the record.
fn is_in_place(current: &ClusterState, plan: &Plan) -> bool {
    use planner::{RecordChange, Step};
    let is_ending = matches!(plan.step, Some(Step::SaveRecord(RecordChange::InPlace(_))));
    is_ending || crate::spec::in_place::running(&current.cluster).is_some()
}

fn available(current: &ClusterState, plan: &Plan) -> ConditionValue {
    let type_ = condition::AVAILABLE;
    if let Some((reason, message)) = stopped_on_purpose(current) {
        return (type_, status::FALSE, reason, message);
    }
    let Some(members) = current.members() else {
        if needs_user(current, plan) {
            // No Service leads to a restored first member before the operator has finished the restore.
            let is_served =
                current.observed.has_served() && current.observed.record.restore.is_none();
            let status = if is_served { status::TRUE } else { status::FALSE };
            return (type_, status, reason::AUTH_REQUIRED, plan.message.clone());
        }
        if let Some(message) = served_without_operator(current) {
            return (type_, status::TRUE, reason::QUORUM_HEALTHY, message);
        }
        let why = match plan.phase {
            Phase::QuorumLost | Phase::Recovering | Phase::Unrecoverable => reason::QUORUM_LOST,
            Phase::Creating => reason::CREATING,
            Phase::Failed => reason::WAITING,
            _ => reason::NO_QUORUM,
        };
        let is_new = plan.phase == Phase::Creating || !current.observed.has_served();
        let outage = if is_new { "no member serves clients yet" } else { "there is no quorum" };
        let cause = alarms::worst_alarm(current).map(|(_, alarm)| alarm);
        let cause = cause.or_else(|| frozen_source(current));
        return (type_, status::FALSE, why, cause.unwrap_or_else(|| outage.into()));
    };
    let voters: Vec<_> = members.members.iter().filter(|member| !member.learner).collect();
    let healthy = voters.iter().filter(|voter| voter.healthy).count();
    let message = match (healthy, voters.len()) {
        (0, 1) => "the only member is not healthy".to_owned(),
        (1, 1) => "the only member is healthy".to_owned(),
        (1, all) => format!("1 of {all} members is healthy"),
        (_, all) => format!("{healthy} of {all} members are healthy"),
    };
    if let Some((reason, alarm)) = alarms::worst_alarm(current) {
        return (type_, status::FALSE, reason, alarm);
    }
    if healthy >= quorum(voters.len()) {
        (type_, status::TRUE, reason::QUORUM_HEALTHY, message)
    } else {
        (type_, status::FALSE, reason::NO_QUORUM, message)
    }
}

/// The operator has no certificate by which members let it in. Their pods are ready only while a quorum answers,
/// and clients have certificates of their own.
fn served_without_operator(current: &ClusterState) -> Option<String> {
    let problem = current.certificates.problem().filter(|problem| !problem.concerns_members)?;
    let is_ready =
        |pod: &&planner::MemberPod| matches!(pod.state, PodState::Running { ready: true, .. });
    let ready = current.observed.pods.values().filter(is_ready).count();
    let voters = current.voters();
    (voters > 0 && ready >= quorum(voters)).then(|| {
        format!(
            "{ready} members are ready, but they refuse the operator, which can neither heal nor \
             change anything: {}",
            problem.message
        )
    })
}

/// Whether the cluster only waits for the credentials of an etcd user.
fn needs_user(current: &ClusterState, plan: &Plan) -> bool {
    plan.phase == Phase::Failed && current.refuses_operator()
}

fn progressing(
    cluster: &Effective,
    current: &ClusterState,
    plan: &Plan,
    now: Timestamp,
) -> ConditionValue {
    if let Some(why) = planner::rollout_problem(&cluster.desired, &current.observed, now)
        && matches!(plan.phase, Phase::Running | Phase::Upgrading)
    {
        return (condition::PROGRESSING, status::FALSE, reason::UPGRADE_STOPPED, why);
    }
    if let Some(reason) = current.pods.values().find_map(|pod| failure_reason(pod))
        && matches!(plan.phase, Phase::Creating | Phase::Recovering)
    {
        return (condition::PROGRESSING, status::FALSE, reason, plan.message.clone());
    }
    let (status, reason) = match plan.phase {
        Phase::Failed if needs_user(current, plan) => (status::FALSE, reason::AUTH_REQUIRED),
        Phase::Creating => (status::TRUE, reason::CREATING),
        Phase::Scaling => (status::TRUE, reason::SCALING),
        Phase::Upgrading => (status::TRUE, reason::UPGRADING),
        Phase::Healing => (status::TRUE, reason::HEALING),
        // The plan's message says what the hibernation waits for. Only the user can add a place for the data.
        Phase::Running if cluster.desired.hibernated => {
            let can_keep_data = cluster.storage.is_some() || current.cluster.spec.backup.is_some();
            if can_keep_data {
                (status::TRUE, reason::SCALING)
            } else {
                (status::FALSE, reason::WAITING)
            }
        }
        Phase::Running => (status::FALSE, reason::AS_SPECIFIED),
        Phase::Paused => (status::FALSE, reason::PAUSED),
        Phase::Hibernated => (status::FALSE, reason::HIBERNATED),
        Phase::NoQuorum => (status::FALSE, reason::NO_QUORUM),
        Phase::QuorumLost | Phase::Unrecoverable => (status::FALSE, reason::QUORUM_LOST),
        Phase::Recovering if is_in_place(current, plan) => (status::TRUE, reason::RESTORING),
        Phase::Recovering => (status::TRUE, reason::QUORUM_LOST),
        Phase::Failed => (status::FALSE, reason::WAITING),
    };
    (condition::PROGRESSING, status, reason, plan.message.clone())
}

fn degraded(
    cluster: &Effective,
    current: &ClusterState,
    plan: &Plan,
    is_refused: bool,
) -> ConditionValue {
    let type_ = condition::DEGRADED;
    // A restore in place that is stuck is reported like any recovery.
    let is_stuck = matches!(plan.phase, Phase::Unrecoverable | Phase::QuorumLost)
        && !current.cluster.spec.hibernated;
    if let Some((reason, message)) = stopped_on_purpose(current).filter(|_| !is_stuck) {
        return (type_, status::FALSE, reason, message);
    }
    let refused = || (type_, status::TRUE, reason::FAILED_CREATE, plan.message.clone());
    match (current.members(), plan.phase) {
        (Some(_), Phase::Recovering) if is_in_place(current, plan) => {
            (type_, status::FALSE, reason::RESTORING, plan.message.clone())
        }
        (_, Phase::QuorumLost | Phase::Recovering | Phase::Unrecoverable) => {
            (type_, status::TRUE, reason::QUORUM_LOST, plan.message.clone())
        }
        (_, Phase::NoQuorum) => (type_, status::TRUE, reason::NO_QUORUM, plan.message.clone()),
        (_, Phase::Failed) if needs_user(current, plan) => {
            (type_, status::TRUE, reason::AUTH_REQUIRED, plan.message.clone())
        }
        (_, Phase::Failed) => (type_, status::TRUE, reason::WAITING, plan.message.clone()),
        (Some(members), _) => {
            if let Some((reason, alarm)) = alarms::with_remedy(current, plan) {
                return (type_, status::TRUE, reason, alarm);
            }
            if is_refused {
                return refused();
            }
            let (voters, size) = (current.voters(), cluster.desired.size);
            let ailing = members.members.iter().filter(|member| !member.learner && !member.healthy);
            let names: Vec<String> = ailing.map(|member| member_name(current, member)).collect();
            let see = status_command(&current.name);
            match names.len() {
                0 if voters < size && plan.phase == Phase::Healing => {
                    let message = format!(
                        "the cluster has only {voters} of its {size} members; follow the repair with {see}"
                    );
                    (type_, status::TRUE, reason::MEMBER_MISSING, message)
                }
                0 => {
                    let message = "every voting member is healthy".into();
                    (type_, status::FALSE, reason::MEMBERS_HEALTHY, message)
                }
                count => {
                    let verb = if count == 1 { "is" } else { "are" };
                    let message = format!("{} {verb} not healthy; {see} says why", list(&names));
                    (type_, status::TRUE, reason::MEMBER_UNHEALTHY, message)
                }
            }
        }
        (None, _) if current.observed.has_served() => {
            (type_, status::TRUE, reason::NO_QUORUM, "there is no quorum".into())
        }
        (None, _) if is_refused => refused(),
        (None, _) => (type_, status::FALSE, reason::CREATING, "no member has served yet".into()),
    }
}

fn paused(cluster: &Effective) -> ConditionValue {
    let (status, reason, message) = if cluster.desired.paused {
        (status::TRUE, reason::PAUSED, "nothing is changed until spec.paused is false")
    } else {
        (status::FALSE, reason::NOT_PAUSED, "spec.paused is false")
    };
    (condition::PAUSED, status, reason, message.into())
}

fn with_time(
    condition: ConditionValue,
    before: &[Condition],
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let (type_, status, reason, message) = condition;
    Condition {
        last_transition_time: since(type_, status, before, now),
        message,
        observed_generation: generation,
        reason: reason.into(),
        status: status.into(),
        type_: type_.into(),
    }
}

/// Since when a condition has this status.
pub fn since(type_: &str, status: &str, before: &[Condition], now: Timestamp) -> Time {
    let earlier = before.iter().find(|other| other.type_ == type_ && other.status == status);
    // Kubernetes stores whole seconds. With a fraction, the new status would always differ from the stored one.
    let seconds = || Time(Timestamp::from_second(now.as_second()).unwrap_or(now));
    earlier.map_or_else(seconds, |condition| condition.last_transition_time.clone())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use planner::{MemberPod, Membership, NodeState, PodRole, RecordedMember, Requeue};

    use super::*;
    use crate::certificates::cache::Certificates;
    use crate::certificates::problem::CertificateProblem;
    use crate::spec::{SpecProblem, validate};
    use crate::status::alarms::tests::current;

    fn found(cluster: &Effective, current: &ClusterState) -> impl Fn(&str) -> Condition {
        found_in(Phase::Running, false, cluster, current)
    }

    fn found_in(
        phase: Phase,
        is_refused: bool,
        cluster: &Effective,
        current: &ClusterState,
    ) -> impl Fn(&str) -> Condition {
        let plan = Plan {
            phase,
            message: "said".into(),
            step: None,
            image_to_pull: None,
            prospects: Vec::new(),
            must_stay: [].into(),
            question: None,
            requeue: Requeue::AtRest,
        };
        let now = "2026-11-24T03:00:09Z".parse().unwrap();
        let all = conditions(cluster, current, &plan, is_refused, &[], now);
        move |type_| all.iter().find(|one| one.type_ == type_).unwrap().clone()
    }

    #[test]
    fn a_member_that_is_missing_or_cannot_be_created_degrades_the_cluster() {
        let mut current = current("");
        let degraded = |phase, is_refused, current: &ClusterState| {
            let cluster = validate(&current.cluster);
            let condition = found_in(phase, is_refused, &cluster, current)(condition::DEGRADED);
            let words = if is_refused { "said" } else { "of its 3 members" };
            (condition.status == "True", condition.reason, condition.message.contains(words))
        };
        let expected = |reason: &str| (true, reason.to_owned(), true);
        assert!(!degraded(Phase::Running, false, &current).0);
        Arc::make_mut(&mut current.cluster).spec.size = 3;
        assert!(!degraded(Phase::Scaling, false, &current).0, "scaling up is normal");
        assert_eq!(degraded(Phase::Healing, false, &current), expected(reason::MEMBER_MISSING));
        assert_eq!(degraded(Phase::Scaling, true, &current), expected(reason::FAILED_CREATE));
        current.observed.membership = Membership::Unknown;
        current.observed.record = planner::Record::default();
        assert!(!degraded(Phase::Creating, false, &current).0, "the first member starts");
        assert_eq!(degraded(Phase::Creating, true, &current), expected(reason::FAILED_CREATE));
    }

    #[test]
    fn a_problem_that_needs_the_user_outranks_a_member_that_is_being_replaced() {
        let mut current = current("");
        Arc::make_mut(&mut current.cluster).spec.size = 3;
        let mut cluster = validate(&current.cluster);
        cluster.problems = vec![SpecProblem {
            condition: condition::DEGRADED,
            reason: reason::SERVICE_CLASH,
            message: "change the Service".into(),
            blocks: false,
        }];
        let degraded = found_in(Phase::Healing, false, &cluster, &current)(condition::DEGRADED);
        assert_eq!(degraded.reason, reason::SERVICE_CLASH);
        let message = degraded.message;
        assert!(
            message.starts_with("change the Service; ") && message.contains("of its 3 members"),
            "{message}"
        );
    }

    #[test]
    fn each_problem_of_the_spec_is_a_condition_with_the_generation() {
        let mut current = current("");
        Arc::make_mut(&mut current.cluster).metadata.generation = Some(4);
        let mut cluster = validate(&current.cluster);
        cluster.problems = vec![SpecProblem {
            condition: condition::STORAGE_READY,
            reason: reason::VOLUME_GROWING,
            message: "it is being made larger".into(),
            blocks: false,
        }];
        let condition = found(&cluster, &current);
        let storage = condition(condition::STORAGE_READY);
        assert_eq!((&*storage.status, &*storage.reason), ("False", reason::VOLUME_GROWING));
        for type_ in [condition::AVAILABLE, condition::DEGRADED, condition::STORAGE_READY] {
            assert_eq!(condition(type_).observed_generation, Some(4), "{type_}");
        }
    }

    fn pod(state: PodState) -> MemberPod {
        MemberPod {
            role: PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: true,
            published: true,
            node: NodeState::Ready,
            state,
        }
    }

    #[test]
    fn a_password_that_etcd_refuses_is_reported_with_its_secret() {
        let mut current = current("");
        let auth = serde_json::json!({"rootSecret": "etcd-root"});
        Arc::make_mut(&mut current.cluster).spec.auth = serde_json::from_value(auth).unwrap();
        let ready = |current: &ClusterState| {
            let condition = found(&validate(&current.cluster), current)(condition::AUTH_READY);
            (condition.status, condition.message)
        };
        assert_eq!(ready(&current).0, "True");
        current.observed.pods.insert(3, pod(PodState::AuthRequired { ready: true }));
        let (status, message) = ready(&current);
        assert!(status == "False" && message.contains("in Secret etcd-root"), "{message}");
    }

    #[test]
    fn members_that_serve_clients_and_refuse_the_operator_are_available() {
        let mut current = current("");
        current.observed.membership = Membership::Unknown;
        let voter = RecordedMember { node: NodeState::Ready, voter: true };
        current.observed.record.members.insert(3, voter);
        let since = "2026-11-24T03:00:00Z".parse().unwrap();
        let state = PodState::Running { ready: true, restarts: 0, since };
        current.observed.pods.insert(3, pod(state));
        let available = |current: &ClusterState| {
            let condition = found(&validate(&current.cluster), current)(condition::AVAILABLE);
            (condition.status, condition.message)
        };
        assert_eq!(available(&current).0, "False", "the reason why they do not answer is unknown");
        let problem =
            CertificateProblem::unusable("its certificate has expired".into()).of_operator();
        current.certificates =
            Arc::new(Certificates { problems: vec![problem], ..Certificates::default() });
        let (status, message) = available(&current);
        assert!(status == "True" && message.contains("its certificate has expired"), "{message}");
    }
}
