//! The operator publishes each decision that it waits on, and the tester answers with what it has published.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Asked` | A status whose messages name `kubectl etcd resolve` has a question. No question stays after its answer, and no two choices have one name |
//!
//! The status may lag behind an annotation, so only a fault that lasts two minutes counts.

use std::{collections::BTreeSet, time::Instant};

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    objects::{CLUSTER, items, text},
    plan::Wish,
    settle::NOTICE,
    view::View,
    world::World,
};
use crate::rules::Rule;

pub const START_EMPTY: &str = "start-empty";
const ACKNOWLEDGE_LOSS: &str = "etcd.coreos.com/acknowledge-loss";

impl World<'_> {
    /// Sets the annotations of a published choice.
    pub async fn answer(&self, choice: &Value) -> Result<()> {
        let annotations = &choice["annotations"];
        self.sandbox.say(&format!("    choosing {}: {annotations}", choice["name"]));
        self.objects
            .merge(
                CLUSTER,
                &self.objects.cluster,
                json!({"metadata": {"annotations": annotations}}),
            )
            .await
    }

    /// Answers the question of a Cluster that the tester has applied beside earlier data.
    pub async fn answer_new_cluster(&mut self, view: &View) -> Result<()> {
        let Some((wish, uid)) = &self.work.wish else { return Ok(()) };
        let Some(choice) = choose(&open_choices(view), *wish, uid) else { return Ok(()) };
        self.work.wish = None;
        self.answer(choice).await
    }

    /// Call this only at rest, when `loss_report.rs` has judged the report that the answer removes.
    pub async fn acknowledge_loss(&self, view: &View) -> Result<()> {
        let acknowledges = |choice: &&Value| choice["annotations"][ACKNOWLEDGE_LOSS].is_string();
        match open_choices(view).into_iter().find(acknowledges) {
            Some(choice) => self.answer(choice).await,
            None => Ok(()),
        }
    }

    pub fn judge_questions(&mut self, view: &View) -> Result<()> {
        let Some((subject, details)) = fault(view) else {
            self.misasked = None;
            return Ok(());
        };
        // The tester does not look all the time, so another fault starts a new period.
        let same = self.misasked.take().filter(|(_, known)| *known == details);
        let since = same.map_or_else(Instant::now, |(since, _)| since);
        if since.elapsed() > NOTICE {
            return self.fail(Rule::Asked, subject, &details);
        }
        self.misasked = Some((since, details));
        Ok(())
    }
}

/// The subject and the details of what is wrong with the questions.
fn fault(view: &View) -> Option<(&'static str, String)> {
    let (metadata, status) = (&view.cluster["metadata"], view.status());
    if !metadata["deletionTimestamp"].is_null() {
        return None;
    }
    let is_set = |(key, value): (&String, &Value)| metadata["annotations"][key] == *value;
    let mut names = BTreeSet::new();
    for choice in view.choices() {
        if choice["annotations"].as_object().is_none_or(|all| all.iter().all(is_set)) {
            return Some(("answered", format!("this choice is made, but still offered: {choice}")));
        }
        if !names.insert(text(&choice["name"])) {
            return Some(("name", format!("two choices are named {}", choice["name"])));
        }
    }
    let parts = items(&status["conditions"]).iter().chain([status]);
    let mut messages = parts.map(|it| text(&it["message"]));
    let asking = messages.find(|it| names.is_empty() && it.contains("kubectl etcd resolve"))?;
    Some(("missing", format!("{} has no question, but says: {asking}", metadata["uid"])))
}

/// The choices of the questions that no annotation answers.
pub fn open_choices(view: &View) -> Vec<&Value> {
    let annotations = &view.cluster["metadata"]["annotations"];
    let is_made = |choice: &Value| {
        let wanted = choice["annotations"].as_object();
        wanted.is_some_and(|all| all.iter().all(|(key, value)| annotations[key] == *value))
    };
    let questions = items(&view.status()["records"]["questions"]).iter();
    questions
        .map(|it| items(&it["choices"]))
        .filter(|it| !it.iter().any(is_made))
        .flatten()
        .collect()
}

/// Prefers the data of the Cluster with this UID, and volumes to backups. None means waiting.
pub fn choose<'a>(choices: &[&'a Value], wish: Wish, uid: &str) -> Option<&'a Value> {
    let rank = |choice: &Value| {
        let name = text(&choice["name"]);
        let mut values = choice["annotations"].as_object()?.values();
        let is_of_other = !values.any(|it| text(it).contains(uid));
        match name {
            START_EMPTY if wish == Wish::Empty => Some((false, 0)),
            "take-over" => Some((is_of_other, 1)),
            _ => name.starts_with("restore-from-").then_some((is_of_other, 2)),
        }
    };
    let ranked = choices.iter().filter_map(|&it| Some((rank(it)?, it)));
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, choice)| choice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_takes_the_last_data_and_starts_empty_only_on_purpose() {
        let choice = |name, uid| json!({"name": name, "annotations": {"key": uid}});
        let (empty, volumes) = (choice(START_EMPTY, "new"), choice("take-over", "last"));
        let (older, last) =
            (choice("restore-from-o", "new/old"), choice("restore-from-l", "new/last"));
        let stale = choice("take-over", "old");
        for (choices, wish, expected) in [
            (vec![&empty, &last, &volumes], Wish::Data, Some(&volumes)),
            (vec![&stale, &older, &last], Wish::Data, Some(&last)),
            (vec![&empty], Wish::Data, None),
            (vec![&volumes, &empty], Wish::Empty, Some(&empty)),
            (vec![&last], Wish::Empty, Some(&last)),
        ] {
            assert_eq!(choose(&choices, wish, "last"), expected, "{choices:?}");
        }
    }
}
