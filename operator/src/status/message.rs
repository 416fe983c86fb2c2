//! Chooses `status.message`: the most important problem with its remedy, or else what the operator is doing.
//!
//! What loses is still reported: the plan's message in `Progressing`, an alarm and a frozen source in `Available`, and
//! every other problem in its own condition.

use api::names::condition::{DEGRADED, FREQUENT_REPLACEMENTS, MEMBERS_TOGETHER, reason};
use planner::{Phase, Plan, Requeue};

use crate::observe::state::ClusterState;
use crate::spec::{Effective, SpecProblem};
use crate::status::{alarms, recovery};

/// The message of the new status.
pub fn message(
    cluster: &Effective,
    current: &ClusterState,
    plan: &Plan,
    has_remark: bool,
) -> String {
    if matches!(plan.phase, Phase::QuorumLost | Phase::Unrecoverable | Phase::Failed) {
        return plan.message.clone();
    }
    alarms::with_remedy(current, plan)
        .map(|(_, alarm)| alarm)
        .or_else(|| frozen_source(current))
        .or_else(|| recovery::unreachable_members(current, plan))
        .or_else(|| problem(cluster, plan, has_remark).map(|it| it.message.clone()))
        .unwrap_or_else(|| plan.message.clone())
}

/// Says that the clients of the etcd that is being copied cannot write.
pub fn frozen_source(current: &ClusterState) -> Option<String> {
    let status = current.cluster.status.as_ref().filter(|status| !status.served)?;
    let frozen = status.adoption.as_ref()?.frozen.as_ref()?;
    let (endpoints, since) = (frozen.policy.endpoints.join(", "), frozen.since.0);
    Some(format!(
        "the etcd at {endpoints} has been refusing writes since {since}, while it is being copied into this cluster; \
         to cancel the copy and allow writes again, delete this Cluster"
    ))
}

/// The problem that matters more than the plan, if there is one.
fn problem<'a>(cluster: &'a Effective, plan: &Plan, has_remark: bool) -> Option<&'a SpecProblem> {
    let degrading = cluster.problems.iter().find(|it| it.condition == DEGRADED);
    if let Some(problem) = degrading.filter(|_| plan.phase != Phase::NoQuorum) {
        // The plan also says which step has failed because of it.
        return (!plan.message.contains(&problem.message)).then_some(problem);
    }
    if plan.phase != Phase::Running || plan.requeue != Requeue::AtRest {
        return None;
    }
    // The plan has a remedy of its own for members that stay together.
    let is_reported = |it: &&SpecProblem| match it.reason {
        reason::VOLUME_GROWING | reason::VOLUMES_CHANGING => false,
        _ => ![MEMBERS_TOGETHER, FREQUENT_REPLACEMENTS].contains(&it.condition) || !has_remark,
    };
    let ends_by_itself = |it: &&SpecProblem| {
        [MEMBERS_TOGETHER, FREQUENT_REPLACEMENTS].contains(&it.condition)
            || it.reason == reason::WAITING
    };
    cluster.problems.iter().filter(is_reported).min_by_key(ends_by_itself)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::names::condition::{AUTH_READY, STORAGE_READY};
    use serde_json::json;

    use super::*;
    use crate::spec::validate;
    use crate::status::alarms::tests::current;

    fn plan(phase: Phase) -> Plan {
        let requeue = if phase == Phase::Running { Requeue::AtRest } else { Requeue::Soon };
        Plan {
            phase,
            message: "planned".into(),
            step: None,
            image_to_pull: None,
            prospects: Vec::new(),
            must_stay: [].into(),
            question: None,
            requeue,
        }
    }

    #[test]
    fn the_message_has_the_most_important_problem_alone_and_a_condition_has_each_other() {
        let waiting = (AUTH_READY, reason::WAITING);
        let going = (STORAGE_READY, reason::VOLUME_GOING);
        let clash = (DEGRADED, reason::SERVICE_CLASH);
        for (phase, problems, expected) in [
            (Phase::Creating, vec![waiting], "planned"),
            (Phase::Running, vec![waiting], reason::WAITING),
            (Phase::Running, vec![waiting, going], reason::VOLUME_GOING),
            (Phase::Running, vec![(STORAGE_READY, reason::VOLUME_GROWING)], "planned"),
            (Phase::Healing, vec![going], "planned"),
            (Phase::Healing, vec![going, clash], reason::SERVICE_CLASH),
            (Phase::NoQuorum, vec![going, clash], "planned"),
            (Phase::Failed, vec![waiting, clash], "planned"),
        ] {
            let current = current("");
            let mut cluster = validate(&current.cluster);
            let problem = |&(condition, reason): &(&'static str, &'static str)| SpecProblem {
                condition,
                reason,
                message: reason.to_owned(),
                blocks: false,
            };
            cluster.problems = problems.iter().map(problem).collect();
            let now = jiff::Timestamp::UNIX_EPOCH;
            let status = crate::status::status(
                &cluster,
                &current,
                &crate::observe::answers::Answers::default(),
                &plan(phase),
                false,
                now,
            );
            assert_eq!(status.message.as_deref(), Some(expected), "{phase:?} {problems:?}");
            for words in problems.iter().map(|it| it.1).chain(["planned"]) {
                assert!(status.conditions.iter().any(|it| it.message.contains(words)), "{words}");
            }
        }
    }

    #[test]
    fn the_message_names_an_etcd_whose_clients_cannot_write() {
        let policy = json!({"endpoints": ["http://old:2379"], "mode": "Copy", "freeze": true});
        let frozen = json!({"since": "2026-11-24T03:00:00Z", "policy": policy});
        let status = json!({"adoption": {"oldMembers": [], "frozen": frozen}});
        let mut current = current("");
        Arc::make_mut(&mut current.cluster).status = serde_json::from_value(status).unwrap();
        let said = message(&validate(&current.cluster), &current, &plan(Phase::Creating), false);
        let expected =
            "the etcd at http://old:2379 has been refusing writes since 2026-11-24T03:00:00Z";
        assert!(said.starts_with(expected), "{said}");
    }
}
