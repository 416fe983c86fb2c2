//! Collects the questions of a reconcile for `status.records.questions`. Pure.
//!
//! Each is built where its decision is made. `LaterData` and `Rebuildable` add theirs with their conditions.

use api::condition::reason;
use api::current::{ClusterStatus, Question};
use jiff::{SignedDuration, Timestamp};
use planner::internal::RecoveryQuestion;
use planner::{APPROVAL, Phase};

use crate::spec::question;

/// Nothing tells the operator that the CRD was upgraded, so dropped questions are sent again after this time.
const RESEND_AFTER: SignedDuration = SignedDuration::from_mins(1);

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
pub fn of_recovery(asked: RecoveryQuestion, phase: Phase) -> Question {
    let reason = if phase == Phase::NoQuorum { reason::NO_QUORUM } else { reason::QUORUM_LOST };
    let recover = question::choice(APPROVAL, asked.approval, asked.effect, asked.gives_up);
    question::question(reason, asked.problem, vec![recover])
}

/// For a reconcile that has made no plan. Only the questions of conditions that outlast it stay, because the operator no
/// longer knows what a recovery or a restore would give up.
pub fn forget_those_of_plan(status: &mut ClusterStatus) {
    let lasting = [
        reason::APPROVAL_REQUIRED,
        reason::LATER_BACKUPS,
        reason::LATER_VOLUMES,
        reason::OTHER_DATA,
        reason::REBUILD_AT_RISK,
    ];
    if let Some(records) = &mut status.records {
        records.questions.retain(|question| lasting.contains(&question.reason.as_str()));
    }
}

/// The status with which a new one is compared. It has the questions that an earlier CRD has `dropped` from the last
/// write, or each reconcile would write them again.
pub fn as_written(before: &ClusterStatus, dropped: &[Question]) -> ClusterStatus {
    let mut written = before.clone();
    if !dropped.is_empty() {
        written.records_mut().questions = dropped.to_vec();
    }
    written
}

/// Whether the status must be written although it has not changed, because the CRD may keep its questions by now.
pub fn must_resend(dropped_at: Option<Timestamp>, now: Timestamp) -> bool {
    dropped_at.is_some_and(|time| now.duration_since(time) >= RESEND_AFTER)
}

/// The questions that were `sent`, if the API server has not stored them.
pub fn dropped(sent: Vec<Question>, written: Option<&ClusterStatus>) -> Vec<Question> {
    let records = written.and_then(|status| status.records.as_ref());
    if records.is_none_or(|records| records.questions.is_empty()) { sent } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use api::annotations::{IGNORE_LATER_DATA, START_EMPTY};
    use api::cluster::Cluster;
    use serde_json::{from_value, json};

    use super::*;
    use crate::k8s::cluster_status::{has_changed, remove_closed_questions};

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
    fn a_question_is_written_once_even_if_the_crd_drops_it() {
        let sent = vec![asking(reason::WAITING, START_EMPTY)];
        let (without, with) = (status_with(Vec::new()), status_with(sent.clone()));
        assert!(has_changed(&as_written(&without, &[]), &with, false));
        for stored in [&without, &with] {
            let lost = dropped(sent.clone(), Some(stored));
            assert!(!has_changed(&as_written(stored, &lost), &with, false));
        }
    }

    #[test]
    fn only_a_dropped_question_is_sent_again_and_not_at_once() {
        let then = Timestamp::UNIX_EPOCH;
        assert!(!must_resend(Some(then), then + SignedDuration::from_secs(59)));
        assert!(must_resend(Some(then), then + RESEND_AFTER));
        assert!(!must_resend(None, then + RESEND_AFTER));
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
