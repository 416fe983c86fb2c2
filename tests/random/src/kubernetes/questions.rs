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
    settle::NOTICE,
    view::View,
    world::World,
};
use crate::rules::Rule;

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
