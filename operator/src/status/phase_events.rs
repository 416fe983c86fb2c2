//! The Events of phases. A Warning states the problem, once. The steps that repair it have Normal Events.

use api::resources::status::{ClusterStatus, Health, MemberStatus, Phase, Role};
use planner::names::ClusterName;
use planner::{Plan, Record, RecordChange, Step, list, status_command};

use crate::k8s::events::ClusterEvent;

/// The Event for a new phase, or for the first member that is down while the cluster heals. `record` is what the plan
/// was decided on.
pub fn event(
    cluster: &ClusterName,
    record: &Record,
    before: &ClusterStatus,
    after: &ClusterStatus,
    plan: &Plan,
) -> Option<ClusterEvent> {
    let event = |warning, reason, note| Some(ClusterEvent { warning, reason, note, pod: None });
    let follow =
        |problem: &str| format!("{problem}; follow the repair with {}", status_command(cluster));
    if let Some(problem) = member_problem(after).filter(|_| !has_warned(before)) {
        return event(true, "Healing", follow(&problem));
    }
    if before.phase == after.phase {
        return None;
    }
    let message = || after.message.clone().unwrap_or_default();
    let normal = |reason| event(false, reason, plan.message.clone());
    match after.phase? {
        Phase::Running => normal("Running"),
        Phase::Scaling => normal("Scaling"),
        Phase::Upgrading => normal("Upgrading"),
        Phase::Paused => normal("Paused"),
        Phase::Hibernated => normal("Hibernated"),
        Phase::Healing => normal("Healing"),
        Phase::NoQuorum if plan.step.is_some() => {
            event(true, "NoQuorum", follow("there is no quorum, so clients are not served"))
        }
        Phase::NoQuorum => event(true, "NoQuorum", message()),
        Phase::QuorumLost => event(true, "QuorumLost", message()),
        Phase::Recovering
            if is_requested(record, after, plan) || before.phase == Some(Phase::Unrecoverable) =>
        {
            normal("Recovering")
        }
        Phase::Recovering => {
            let problem =
                "the quorum is lost, so clients are not served until a backup is restored";
            event(true, "Recovering", follow(problem))
        }
        Phase::Unrecoverable => event(true, "Unrecoverable", message()),
        Phase::Failed => event(true, "Failed", message()),
        Phase::Creating | Phase::Unknown => None,
    }
}

/// Whether the restore is one in place, or the return from a hibernation.
fn is_requested(record: &Record, after: &ClusterStatus, plan: &Plan) -> bool {
    record.hibernation.is_some()
        || matches!(plan.step, Some(Step::SaveRecord(RecordChange::InPlace(_))))
        || after.in_place_restores.last().is_some_and(|row| row.finished.is_none())
}

/// Members are expected to be missing after an outage, which had its own Warning.
fn has_warned(before: &ClusterStatus) -> bool {
    use Phase::{NoQuorum, QuorumLost, Recovering, Unrecoverable};
    matches!(before.phase, Some(NoQuorum | QuorumLost | Recovering | Unrecoverable))
        || member_problem(before).is_some()
}

/// Which members of a healing cluster are down or missing. `None` while one only moves, or waits for its successor.
fn member_problem(status: &ClusterStatus) -> Option<String> {
    if status.phase != Some(Phase::Healing) {
        return None;
    }
    let has_vote = |row: &&MemberStatus| matches!(row.role, Role::Leader | Role::Follower);
    let voters: Vec<_> = status.member_statuses.iter().filter(has_vote).collect();
    let down: Vec<_> = voters.iter().filter(|row| row.health != Health::Healthy).collect();
    let names: Vec<String> = down.iter().map(|row| row.name.clone()).collect();
    let size = usize::try_from(status.reached_size).unwrap_or_default();
    match down.as_slice() {
        [] => (voters.len() < size)
            .then(|| format!("the cluster has only {} of its {size} members", voters.len())),
        [row] => {
            let why = row.message.as_ref().map(|why| format!(": {why}"));
            Some(format!("{} is down{}", row.name, why.unwrap_or_default()))
        }
        _ => Some(format!("{} are down", list(&names))),
    }
}

#[cfg(test)]
mod tests {
    use planner::{PodData, Requeue};
    use serde_json::json;

    use super::*;

    /// A cluster of size 3 whose members have this health.
    fn status(phase: Phase, members: &[&str]) -> ClusterStatus {
        let row = |(number, health): (usize, &&str)| {
            let name = format!("kv-000{number}");
            json!({"name": name, "role": "Follower", "health": health, "message": "it has no pod"})
        };
        let rows: Vec<_> = members.iter().enumerate().map(row).collect();
        let status = json!({"phase": phase, "reachedSize": 3, "memberStatuses": rows});
        serde_json::from_value(status).unwrap()
    }

    /// The notes of the Warnings on the way through these statuses, while the operator takes this step.
    fn warnings(statuses: &[ClusterStatus], step: Step) -> Vec<String> {
        let cluster = ClusterName { namespace: "shop".into(), name: "kv".into() };
        let plan = Plan {
            phase: planner::Phase::Healing,
            message: "a step".into(),
            step: Some(step),
            ..Plan::wait(planner::Phase::Running, Requeue::Soon, "")
        };
        let between =
            |pair: &[ClusterStatus]| event(&cluster, &Record::default(), &pair[0], &pair[1], &plan);
        statuses.windows(2).filter_map(between).filter(|it| it.warning).map(|it| it.note).collect()
    }

    fn creation() -> Step {
        Step::CreatePod { number: 3, data: PodData::Empty }
    }

    #[test]
    fn a_member_that_is_down_has_one_warning_and_one_that_moves_has_none() {
        let running = status(Phase::Running, &["Healthy"; 3]);
        let moving = status(Phase::Healing, &["Healthy"; 3]);
        let down = status(Phase::Healing, &["Healthy", "Unhealthy", "Healthy"]);
        let removed = status(Phase::Healing, &["Healthy"; 2]);
        assert!(
            warnings(&[running.clone(), moving.clone(), running.clone()], creation()).is_empty()
        );
        let expected = "kv-0001 is down: it has no pod; follow the repair with `kubectl etcd status kv -n shop`";
        assert_eq!(
            warnings(&[running.clone(), moving, down, removed, running], creation()),
            [expected]
        );
    }

    #[test]
    fn the_warning_of_an_outage_states_the_problem_and_a_restore_in_place_has_none() {
        for phase in [Phase::NoQuorum, Phase::Recovering] {
            let way = [Phase::Running, phase, Phase::Healing].map(|it| status(it, &["Healthy"]));
            let notes = warnings(&way, creation());
            assert!(notes.len() == 1 && notes[0].contains("clients are not served"), "{notes:?}");
        }
        let way = [Phase::Running, Phase::Recovering].map(|it| status(it, &["Healthy"]));
        assert!(warnings(&way, Step::SaveRecord(RecordChange::InPlace(None))).is_empty());
    }
}
