//! Builds the questions of `status.records.questions`. Pure.

use api::names::annotations::{COMPACT, DELETE_VOLUME};
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{Choice, Problem, Question};
use api::sidecar_protocol::survey::SurveyedBackup;
use kube::ResourceExt;
use planner::names::ClusterName;
use planner::{APPROVAL, Subject, resolve_command};
use serde_json::json;

use crate::spec::pod_template::hash;

/// A question whose ID depends only on its choices. Their texts must therefore not follow the clock. It gets the
/// reason of the problem that asks it.
pub fn question(problem: String, choices: Vec<Choice>) -> Question {
    Question { id: hash(&json!(choices).to_string()), reason: String::new(), problem, choices }
}

/// The problem that keeps a new cluster from starting until its question is answered.
pub fn blocking(
    cluster: &Cluster,
    reason: Reason,
    problem: String,
    choices: Vec<Choice>,
) -> Problem {
    let message = format!("{problem}; to choose, run {}", command(cluster));
    Problem::new(reason, message).blocking(true).asking(Some(question(problem, choices)))
}

/// The planner's question.
pub fn of_planner(asked: planner::Question, cluster: &Cluster) -> Question {
    let (annotation, value) = match asked.subject {
        Subject::Recovery => (APPROVAL, asked.approval),
        Subject::Compaction => (COMPACT, asked.approval),
        Subject::Volume => (DELETE_VOLUME, volume_answer(cluster, &asked.approval)),
    };
    question(asked.problem, vec![choice(annotation, value, asked.effect, asked.gives_up)])
}

/// Describes the data of an earlier cluster. Its change log may have more keys than its last backup.
pub fn earlier_data(uid: &str, revision: u64, last: Option<&SurveyedBackup>) -> String {
    let keys = last.and_then(|it| it.keys).map_or_default(|keys| format!(" with {keys} keys"));
    let backup =
        last.map_or_default(|it| format!(" that was last backed up at {:.0}{keys}", it.finished));
    format!("the cluster{backup} (UID {uid}, revision {revision} or later)")
}

/// A choice that sets the annotation `key`, and has its name.
pub fn choice(key: &str, value: String, effect: String, gives_up: String) -> Choice {
    let mut choice = Choice {
        name: key.strip_prefix(api::names::annotations::PREFIX).unwrap_or(key).into(),
        effect,
        gives_up,
        ..Choice::default()
    };
    choice.annotations.insert(key.into(), value);
    choice
}

/// Extends the name of a choice whose annotation has several possible values.
pub fn with_suffix(mut choice: Choice, suffix: &str) -> Choice {
    choice.name = format!("{}-{suffix}", choice.name);
    choice
}

/// The question in the Cluster's status that this annotation answers.
pub fn published<'a>(cluster: &'a Cluster, key: &str) -> Option<&'a Question> {
    let records = cluster.status.as_ref()?.records.as_ref()?;
    records
        .questions
        .iter()
        .find(|it| it.choices.iter().any(|choice| choice.annotations.contains_key(key)))
}

/// The command that shows and answers the questions, in backticks.
pub fn command(cluster: &Cluster) -> String {
    let namespace = cluster.namespace().unwrap_or_default();
    resolve_command(&ClusterName { namespace, name: cluster.name_any() })
}

/// The answer that gives up this member's volume. It holds for one outage, so it may stay in Git.
pub fn volume_answer(cluster: &Cluster, member: &str) -> String {
    let mut rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
    let since = rows.find(|row| row.name == member).and_then(|row| row.since.as_ref());
    format!("{member}/{}", since.map_or_default(|since| since.0))
}

#[cfg(test)]
mod tests {
    use api::names::annotations::START_EMPTY;

    use super::*;

    #[test]
    fn the_id_changes_with_the_answer_and_with_what_it_gives_up() {
        let id = |problem: &str, value: &str, gives_up: &str| {
            let only = choice(START_EMPTY, value.into(), "it starts".into(), gives_up.into());
            assert_eq!(only.name, "start-empty");
            question(problem.into(), vec![only]).id
        };
        let first = id("no data", "u-1", "revision 7");
        assert_eq!(id("other words", "u-1", "revision 7"), first);
        assert_ne!(id("no data", "u-2", "revision 7"), first);
        assert_ne!(id("no data", "u-1", "revision 8"), first);
    }

    #[test]
    fn the_answer_about_a_volume_holds_for_one_outage() {
        let answer = |since: &str| {
            let row = json!({"name": "kv-0001", "role": "Follower", "health": "Unhealthy", "since": since});
            let cluster =
                json!({"metadata": {}, "spec": {"size": 3}, "status": {"memberStatuses": [row]}});
            volume_answer(&serde_json::from_value(cluster).unwrap(), "kv-0001")
        };
        assert_eq!(answer("2026-11-24T03:00:00Z"), "kv-0001/2026-11-24T03:00:00Z");
        assert_ne!(answer("2026-11-24T03:00:00Z"), answer("2026-12-24T03:00:00Z"));
    }

    #[test]
    fn no_question_outlasts_its_answer_or_its_cluster() {
        let only = choice(START_EMPTY, "u-1".into(), String::new(), String::new());
        for (metadata, expected) in [
            (json!({"annotations": {START_EMPTY: "u-0"}}), 1),
            (json!({"annotations": {START_EMPTY: "u-1"}}), 0),
            (json!({"deletionTimestamp": "2026-11-24T03:00:00Z"}), 0),
        ] {
            let cluster =
                serde_json::from_value(json!({"metadata": metadata, "spec": {"size": 1}})).unwrap();
            let mut status = api::resources::status::ClusterStatus::default();
            status.records_mut().questions = vec![question(String::new(), vec![only.clone()])];
            crate::k8s::cluster_status::remove_closed_questions(&mut status, &cluster);
            assert_eq!(status.records().questions.len(), expected, "{metadata}");
        }
    }
}
