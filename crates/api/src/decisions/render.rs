//! Makes the conditions, the message, the questions and the Events of a Cluster from its list of problems. Pure.
//!
//! `Ready`, `Reconciling` and `Stalled` have the meaning that the library kstatus defines for `kubectl wait`, Helm and Flux.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::names::condition::status::{FALSE, TRUE};
use crate::names::condition::{AVAILABLE, BACKUP_HEALTHY, READY, RECONCILING, STALLED};
use crate::names::labels::REHEARSAL;
use crate::names::reason::{Event, Need, Rank, Reason};
use crate::resources::Cluster;
use crate::resources::status::{ClusterStatus, Phase, Problem, Question};

/// A new status, while its problems are being collected.
#[derive(Debug)]
pub struct Draft {
    /// It has the last conditions, and the operator's activity as its message.
    pub status: ClusterStatus,
    /// The conditions as they are unless a problem says otherwise.
    facts: Vec<Condition>,
}

impl Draft {
    /// Begins without any problem.
    pub fn new(status: ClusterStatus) -> Self {
        Self { status: ClusterStatus { problems: Vec::new(), ..status }, facts: Vec::new() }
    }

    /// Adds problems.
    pub fn add(&mut self, problems: impl IntoIterator<Item = Problem>) {
        self.status.problems.extend(problems);
    }

    /// Says what a condition is without a problem.
    pub fn state(&mut self, type_: &str, status: &str, reason: Reason, message: impl Into<String>) {
        self.facts.push(condition(type_, status, reason.name(), message));
    }

    /// Leaves a condition and its problems as they were, for want of new evidence.
    pub fn keep(&mut self, before: &ClusterStatus, type_: &str) {
        let questions = before.records().questions;
        for (index, old) in before.problems.iter().filter(|it| it.condition() == type_).enumerate()
        {
            let question = questions.iter().find(|it| it.reason == old.reason.name()).cloned();
            self.add([Problem { follows: index > 0, ..Problem::new(old.reason, &old.message) }
                .asking(question)]);
        }
        self.facts.extend(before.conditions.iter().find(|it| it.type_ == type_).cloned());
    }
}

/// A rehearsal is meant to have none.
pub fn lack_of_backups(cluster: &Cluster) -> Option<Problem> {
    let is_rehearsal =
        cluster.metadata.labels.as_ref().is_some_and(|it| it.contains_key(REHEARSAL));
    (cluster.spec.backup.is_none() && !is_rehearsal)
        .then(|| Problem::new(Reason::NoBackups, "there are no backups: set spec.backup"))
}

/// A condition that [`stamp`] has to complete.
pub fn condition(type_: &str, status: &str, reason: &str, message: impl Into<String>) -> Condition {
    Condition {
        type_: type_.into(),
        status: status.into(),
        reason: reason.into(),
        message: message.into(),
        observed_generation: None,
        last_transition_time: Time(Timestamp::UNIX_EPOCH),
    }
}

/// Adds the generation, and since when the condition has had its status.
pub fn stamp(
    new: Condition,
    before: &[Condition],
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let same = before.iter().find(|it| it.type_ == new.type_ && it.status == new.status);
    // Kubernetes stores whole seconds. With a fraction, the new status would always differ from the stored one.
    let seconds = || Time(Timestamp::from_second(now.as_second()).unwrap_or(now));
    let last_transition_time = same.map_or_else(seconds, |it| it.last_transition_time.clone());
    Condition { observed_generation: generation, last_transition_time, ..new }
}

/// The order of the list: causes first, the worst first, and what needs a person before what ends by itself.
pub fn order(problem: &Problem) -> (bool, Rank, bool) {
    (problem.follows, problem.rank, problem.ends_by_itself())
}

/// The position of the problem that `Stalled` or `Reconciling` names.
pub fn holding_up(problems: &[Problem]) -> Option<usize> {
    let causes = problems.iter().enumerate().filter(|(_, it)| it.holds_up());
    // Another problem may say why the members do not answer.
    let key = |it: &Problem| (it.follows, it.need, it.reason == Reason::NoQuorum, it.rank);
    Some(causes.min_by_key(|(_, it)| key(it))?.0)
}

/// Completes the status of a cluster whose spec has this size.
pub fn render(Draft { mut status, facts }: Draft, size: i32, now: Timestamp) -> ClusterStatus {
    status.problems.sort_by_key(order);
    let mut questions = Vec::<Question>::new();
    for problem in &mut status.problems {
        // Neither is stored, and the status must equal the one that is read back.
        problem.blocks = false;
        let Some(asked) = problem.question.take() else { continue };
        let mut choices = questions.iter().flat_map(|it| &it.choices);
        if !choices.any(|choice| asked.choices.iter().any(|it| it.name == choice.name)) {
            questions.push(Question { reason: problem.reason.name().into(), ..asked });
        }
    }
    status.records_mut().questions = questions;

    let mut all: BTreeMap<_, _> = facts.into_iter().map(|it| (it.type_.clone(), it)).collect();
    let own = status.problems.iter().filter(|it| ![READY, ""].contains(&it.condition()));
    let own = own
        .filter_map(|it| status.problem_of(it.condition()))
        .map(|it| of(it.condition(), it.status(), it));
    // The last one is the most general.
    let outage =
        status.problems.iter().rfind(|it| it.stops_etcd()).map(|it| of(AVAILABLE, FALSE, it));
    let work = holding_up(&status.problems).and_then(|index| status.problems.get(index));
    let work =
        work.map(|it| of(if it.need == Need::User { STALLED } else { RECONCILING }, TRUE, it));
    all.extend(own.chain(outage).chain(work).map(|it| (it.type_.clone(), it)));
    let ready = all.get(AVAILABLE).and_then(|available| ready(&status, available, size));
    let generation = status.observed_generation;
    status.records_mut().ready_generation =
        generation.filter(|_| ready.as_ref().is_some_and(|it| it.status == TRUE));
    let dated = |it| stamp(it, &status.conditions, generation, now);
    status.conditions = all.into_values().chain(ready).map(dated).collect();

    let activity = status.message.take();
    status.message = match (status.first_problem(), activity) {
        // This one lasts, and must not hide what the operator says at rest.
        (Some(it), Some(activity)) if it.reason == Reason::NoBackups => {
            Some(format!("{activity}; {}", it.message))
        }
        (first, activity) => first.map(|it| it.message.clone()).or(activity),
    };
    status
}

fn of(type_: &str, status: &str, problem: &Problem) -> Condition {
    condition(type_, status, problem.reason.name(), &problem.message)
}

fn ready(status: &ClusterStatus, available: &Condition, size: i32) -> Option<Condition> {
    let is_asleep = available.reason == Reason::Hibernated.name();
    if is_asleep && matches!(status.phase, Some(Phase::Hibernated | Phase::Paused)) {
        // Helm and Flux wait for as long as `Ready` is False, and True would say that the cluster serves.
        return None;
    }
    // A cluster with an invalid backup policy still serves as its spec says.
    let of_members: Vec<_> =
        status.problems.iter().filter(|it| it.condition() != BACKUP_HEALTHY).cloned().collect();
    let cause = holding_up(&of_members).and_then(|index| of_members.get(index));
    let was_ready =
        status.records().ready_generation.is_some_and(|it| Some(it) == status.observed_generation);
    let serves = available.status == TRUE && status.reached_size == size;
    let no_service = status.problem_of(READY).filter(|_| serves);
    if serves
        && no_service.is_none()
        && (cause.is_none() || was_ready && status.phase != Some(Phase::Failed))
    {
        return Some(Condition { type_: READY.into(), ..available.clone() });
    }
    let cause = no_service.or(cause).or(of_members.first().filter(|it| it.rank < Rank::Progress));
    Some(cause.map_or_else(
        || condition(READY, FALSE, &available.reason, &available.message),
        |it| of(READY, FALSE, it),
    ))
}

/// The reasons and messages of the Warning Events for what is new in `after`.
pub fn warnings(before: &ClusterStatus, after: &ClusterStatus) -> Vec<(&'static str, String)> {
    let event = |problem: &Problem| match problem.reason.row().event {
        Event::Own => Some(problem.reason.name()),
        Event::As(reason) => Some(reason),
        Event::IfStalled => (problem.need == Need::User && !problem.follows).then_some(STALLED),
        Event::Quiet => None,
    };
    let mut known: Vec<_> = before.problems.iter().filter_map(event).collect();
    let mut new = Vec::new();
    for problem in &after.problems {
        if let Some(reason) = event(problem).filter(|it| !known.contains(it)) {
            known.push(reason);
            new.push((reason, problem.message.clone()));
        }
    }
    new
}
