//! Builds the questions of `status.records.questions`. Pure.

use api::names::condition::DEGRADED;
use api::resources::Cluster;
use api::resources::status::{Choice, Question};
use kube::ResourceExt;
use planner::names::ClusterName;
use planner::resolve_command;
use serde_json::json;

use crate::spec::SpecProblem;
use crate::spec::pod_template::hash;

/// A question whose ID depends only on its choices. Their texts must therefore not follow the clock.
pub fn question(reason: &str, problem: String, choices: Vec<Choice>) -> Question {
    Question { id: hash(&json!(choices).to_string()), reason: reason.into(), problem, choices }
}

/// This question, and the problem that keeps a new cluster from starting until it is answered.
pub fn blocking(
    cluster: &Cluster,
    reason: &'static str,
    problem: String,
    choices: Vec<Choice>,
) -> (SpecProblem, Question) {
    let message = format!("{problem}; to choose, run {}", command(cluster));
    (
        SpecProblem { condition: DEGRADED, reason, message, blocks: true },
        question(reason, problem, choices),
    )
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

/// Whether one of the question's choices sets this annotation.
pub fn sets(question: &Question, key: &str) -> bool {
    question.choices.iter().any(|choice| choice.annotations.contains_key(key))
}

/// The question in the Cluster's status that this annotation answers.
pub fn published<'a>(cluster: &'a Cluster, key: &str) -> Option<&'a Question> {
    let records = cluster.status.as_ref()?.records.as_ref()?;
    records.questions.iter().find(|question| sets(question, key))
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
            question("Waiting", problem.into(), vec![only]).id
        };
        let first = id("no data", "u-1", "revision 7");
        assert_eq!(id("other words", "u-1", "revision 7"), first);
        assert_ne!(id("no data", "u-2", "revision 7"), first);
        assert_ne!(id("no data", "u-1", "revision 8"), first);
    }
}
