//! Collects the questions of a reconcile for `status.records.questions`. Pure.
//!
//! Each is built where its decision is made. `LaterData` and `Rebuildable` add theirs with their conditions.

use api::names::annotations::{COMPACT, DELETE_VOLUME};
use api::names::condition::reason;
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Question};
use planner::{APPROVAL, Phase, Subject};

use crate::spec::question;

/// The questions that are known once the next step is decided.
#[derive(Default)]
pub struct Questions {
    /// The one that the plan waits on.
    pub of_plan: Option<Question>,
    /// Those of the spec's problems.
    pub of_problems: Vec<Question>,
}

impl Questions {
    /// The most urgent first. No two have a choice in common. `reports_plan` is false if the status does not show the
    /// plan's wait.
    pub fn list(&self, reports_plan: bool) -> Vec<Question> {
        let of_plan = self.of_plan.as_ref().filter(|_| reports_plan);
        let is_repeated = |other: &Question| {
            let mut choices = of_plan.iter().flat_map(|question| &question.choices);
            choices.any(|choice| other.choices.iter().any(|it| it.name == choice.name))
        };
        let of_problems = self.of_problems.iter().filter(|it| !is_repeated(it));
        of_plan.into_iter().chain(of_problems).cloned().collect()
    }
}

/// The planner's question, for a plan in this phase.
pub fn of_planner(asked: planner::Question, phase: Phase, cluster: &Cluster) -> Question {
    let (reason, annotation) = match asked.subject {
        Subject::Recovery if phase == Phase::NoQuorum => (reason::NO_QUORUM, APPROVAL),
        Subject::Recovery => (reason::QUORUM_LOST, APPROVAL),
        Subject::Compaction => (reason::NO_SPACE, COMPACT),
        Subject::Volume => (reason::MEMBER_KEPT, DELETE_VOLUME),
    };
    let value = if asked.subject == Subject::Volume {
        question::volume_answer(cluster, &asked.approval)
    } else {
        asked.approval
    };
    let choice = question::choice(annotation, value, asked.effect, asked.gives_up);
    question::question(reason, asked.problem, vec![choice])
}

/// For a reconcile that has made no plan. Only the questions of conditions that outlast it stay, because the operator no
/// longer knows what a recovery or a restore would give up.
pub fn forget_those_of_plan(status: &mut ClusterStatus) {
    let lasting = [
        reason::APPROVAL_REQUIRED,
        reason::LATER_BACKUPS,
        reason::LOSS_UNACKNOWLEDGED,
        reason::OTHER_DATA,
        reason::REBUILD_AT_RISK,
    ];
    if let Some(records) = &mut status.records {
        records.questions.retain(|question| lasting.contains(&question.reason.as_str()));
    }
}

#[cfg(test)]
mod tests {
    use api::names::annotations::{IGNORE_LATER_DATA, START_EMPTY};
    use serde_json::{from_value, json};

    use super::*;
    use crate::k8s::cluster_status::remove_closed_questions;

    fn asking(reason: &str, key: &str) -> Question {
        let only = question::choice(key, "u-1".into(), String::new(), String::new());
        question::question(reason, String::new(), vec![only])
    }

    fn status_with(questions: Vec<Question>) -> ClusterStatus {
        let mut status = ClusterStatus::default();
        status.records_mut().questions = questions;
        status
    }

    #[test]
    fn the_answer_about_a_volume_holds_for_one_outage() {
        let answer = |since: &str| {
            let row = json!({"name": "kv-0001", "role": "Follower", "health": "Unhealthy", "since": since});
            let cluster =
                json!({"metadata": {}, "spec": {"size": 3}, "status": {"memberStatuses": [row]}});
            question::volume_answer(&from_value(cluster).unwrap(), "kv-0001")
        };
        assert_eq!(answer("2026-11-24T03:00:00Z"), "kv-0001/2026-11-24T03:00:00Z");
        assert_ne!(answer("2026-11-24T03:00:00Z"), answer("2026-12-24T03:00:00Z"));
    }

    #[test]
    fn no_question_outlasts_its_answer_its_cluster_or_its_plan() {
        let of_plan = asking(reason::WAITING, START_EMPTY);
        let of_condition = asking(reason::LATER_BACKUPS, IGNORE_LATER_DATA);
        let both = vec![of_plan, of_condition.clone()];
        for (metadata, expected) in [
            (json!({"annotations": {START_EMPTY: "u-0"}}), both.clone()),
            (json!({"annotations": {START_EMPTY: "u-1"}}), vec![of_condition.clone()]),
            (json!({"deletionTimestamp": "2026-11-24T03:00:00Z"}), Vec::new()),
        ] {
            let cluster: Cluster =
                from_value(json!({"metadata": metadata, "spec": {"size": 1}})).unwrap();
            let mut status = status_with(both.clone());
            remove_closed_questions(&mut status, &cluster);
            assert_eq!(status.records().questions, expected, "{metadata}");
        }
        let mut status = status_with(both);
        forget_those_of_plan(&mut status);
        assert_eq!(status.records().questions, [of_condition]);
    }
}
