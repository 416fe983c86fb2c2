//! `status.records.questions`: the decisions that the operator leaves to a person.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A decision that the operator leaves to a person.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct Question {
    /// Changes whenever the choices change, or what they give up.
    pub id: String,
    /// The reason of the problem.
    pub reason: String,
    /// The problem.
    pub problem: String,
    /// The possible answers. To wait, or to fix the cause, give none.
    pub choices: Vec<Choice>,
}

/// One answer to a question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct Choice {
    /// The argument of kubectl etcd resolve. No two choices in a status have the same name.
    pub name: String,
    /// What the operator then does.
    pub effect: String,
    /// The data or the protection that this choice gives up or risks.
    pub gives_up: String,
    /// The annotations of the Cluster that record this answer.
    pub annotations: BTreeMap<String, String>,
}

impl Question {
    /// Whether these annotations of the Cluster record one of the choices.
    pub fn is_answered(&self, annotations: &BTreeMap<String, String>) -> bool {
        let is_set = |(key, value): (&String, &String)| annotations.get(key) == Some(value);
        self.choices
            .iter()
            .any(|it| !it.annotations.is_empty() && it.annotations.iter().all(is_set))
    }
}
