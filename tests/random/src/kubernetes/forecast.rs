//! What `kubectl etcd status` says about the loss of all members.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Forecast` | The plugin promises no recovery unless `BackupHealthy` is true. If it has promised one, the cluster comes back with at least the newest backup in its status |
//! | `Forecast/verdict` | Whatever a condition reports as wrong needs attention in the plugin, with the condition's reason. While anything is wrong, the message of the wide table is that of a problem |
//!
//! A promise binds two minutes after the last fault, unless other work overlaps with the loss. In a check, `Protected`
//! already demands more. The plugin is not asked with `--binaries`, or if it has not been built.

use anyhow::Result;
use serde_json::Value;
use tests::{
    plugin,
    scenario::{TIMEOUT, within},
};

use super::{
    objects::{NAME, items, text},
    settle::NOTICE,
    view::{BAD_IF_FALSE, BAD_IF_TRUE, View},
    world::{Work, World},
};
use crate::rules::Rule;

impl World<'_> {
    pub fn has_plugin(&self) -> bool {
        self.site.binaries.is_none() && plugin::path().is_ok()
    }

    /// The Cluster with the plugin's additions. None if there is no plugin to ask.
    pub async fn plugin_status(&mut self) -> Result<Option<Value>> {
        if !self.has_plugin() {
            self.sandbox.say("    there is no plugin to ask");
            return Ok(None);
        }
        let mut status =
            plugin::command(self.sandbox.namespace(), &["status", NAME, "-o", "json"])?;
        // The exit code is not zero if anything needs attention.
        let output = within("the plugin's status", TIMEOUT, status.output()).await??;
        match serde_json::from_slice(&output.stdout) {
            Ok(report) => match disagreement(&report) {
                Some(details) => self.fail(Rule::Forecast, "verdict", &details),
                None => Ok(Some(report)),
            },
            Err(error) => self.fail(Rule::Forecast, "answer", &format!("{error}: {output:?}")),
        }
    }

    /// Returns the status from before the question, if the plugin promises a recovery.
    pub async fn ask_for_forecast(&mut self) -> Result<Option<View>> {
        let before = self.look().await?;
        let Some(report) = self.plugin_status().await? else { return Ok(None) };
        let Some(answer) = answer(&report, "AllMembers") else {
            let details = format!("the plugin says nothing about losing all members: {report}");
            return self.fail(Rule::Forecast, "answer", &details);
        };
        self.sandbox.say(&format!("    the plugin says {answer}"));
        if answer["outcome"] != "Recovery" {
            return Ok(None);
        }
        let after = self.look().await?;
        let [was, is] = [&before, &after].map(|view| view.condition("BackupHealthy"));
        if was == is && is["status"] != "True" {
            return self.fail(Rule::Forecast, "unhealthy", &format!("the plugin says {answer}"));
        }
        Ok(Some(before))
    }

    /// Notes what the plugin promises, just before all members are lost.
    pub async fn note_forecast(&mut self) -> Result<()> {
        let has_noticed = self.last_fault.is_none_or(|it| it.elapsed() > NOTICE);
        if self.is_at_rest()
            && has_noticed
            && let Some(view) = self.ask_for_forecast().await?
        {
            self.work.forecast = self.states_back_to(view.backed_up_revision());
        }
        Ok(())
    }

    pub fn judge_forecast(&mut self, work: &Work) -> Result<()> {
        let lineage = self.lineage();
        if work.is_recovery_promised() && !work.forecast.iter().any(|it| lineage.contains(it)) {
            let details = format!("etcd has none of the promised states {:?}", work.forecast);
            return self.fail(Rule::Forecast, "writes", &details);
        }
        Ok(())
    }
}

/// How the conditions, the wide table and the plugin differ about one status.
fn disagreement(report: &Value) -> Option<String> {
    let (status, attention) = (&report["status"], items(&report["attention"]));
    if !report["metadata"]["deletionTimestamp"].is_null() {
        return None;
    }
    let alarms = items(&status["conditions"]).iter().filter(|it| {
        match (text(&it["type"]), text(&it["status"])) {
            (name, "True") => BAD_IF_TRUE.contains(&name),
            (name, "False") => name == "BackupHealthy" || BAD_IF_FALSE.contains(&name),
            _ => false,
        }
    });
    let is_shown = |it: &Value| text(&status["message"]).ends_with(text(&it["message"]));
    for alarm in alarms.filter(|it| it["reason"] != "Hibernated") {
        if !attention.iter().any(|it| text(it).starts_with(text(&alarm["reason"]))) {
            return Some(format!("{alarm} needs no attention: {attention:?}"));
        }
        if !items(&status["problems"]).iter().any(is_shown) {
            return Some(format!("the table says {}, despite {alarm}", status["message"]));
        }
    }
    None
}

/// The line of the plugin's table for this loss.
pub fn answer<'a>(report: &'a Value, loss: &str) -> Option<&'a Value> {
    items(&report["ifYouLose"]).iter().find(|it| it["loss"] == loss)
}
