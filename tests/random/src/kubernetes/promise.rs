//! The status promises a rebuild, and `kubectl etcd status` prints the command for it.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Forecast` | The plugin promises a rebuild only if `Rebuildable` is true. While it is true and backups are encrypted, the printed command passes `--check`, and names this Cluster |
//!
//! The tester asks after every operation that leaves the cluster at rest, unless the status may not have noticed a fault
//! or a rehearsal yet. `rebuild.rs` runs the same command after a loss.

use std::{
    process::Output,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use tests::{
    command::command,
    scenario::{TIMEOUT, within},
};

use super::{
    forecast::answer,
    objects::text,
    rebuild::message,
    rebuildable::{Prospect, REBUILDABLE},
    settle::{LIMIT, NOTICE, POLL},
    view::View,
    world::{Fault, World},
};
use crate::rules::Rule;

/// The command reads the copy, which the manual allows to lag by 30 seconds and a round of copying.
const PATIENCE: Duration = Duration::from_secs(90);

impl World<'_> {
    pub async fn judge_promise(&mut self) -> Result<()> {
        let has_noticed = self.last_fault.is_none_or(|it| it.elapsed() > NOTICE);
        // `export` would wait for a store that hangs. After a rehearsal, `await_prospect` demands that the promise ends.
        let is_excused = self.faults.contains(&Fault::Hang) || self.is_rehearsed();
        if self.is_at_rest() && has_noticed && !is_excused {
            self.promised_command().await?;
        }
        Ok(())
    }

    /// Waits for the promise, and returns its command. None if the manual promises none, or there is no plugin.
    pub async fn await_command(&mut self) -> Result<Option<String>> {
        if !self.has_plugin() || !self.has("/backup/encryption") {
            return Ok(None);
        }
        let start = Instant::now();
        while self.await_promised().await? {
            if let Some(printed) = self.promised_command().await? {
                return Ok(Some(printed));
            }
            if start.elapsed() > LIMIT {
                let details = format!("{REBUILDABLE} is never true when the plugin asks");
                return self.fail(Rule::Forecast, "flapping", &details);
            }
        }
        Ok(None)
    }

    /// Whether the condition becomes true. It may stay false only for a cause that the tester knows.
    pub async fn await_promised(&mut self) -> Result<bool> {
        // A rebuild from the copy may lack the last write of the first store, and then reports it.
        let has_later_data = self.born > 0 && self.look().await?.names_later_data();
        if self.has_risks() || has_later_data {
            return Ok(false);
        }
        Ok(matches!(self.await_prospect().await?, Prospect::Promised(_)))
    }

    /// Returns the printed command, without its pipe, once it has passed `--check`. None without a promise, and for
    /// unencrypted backups, whose manifests cannot be piped.
    pub async fn promised_command(&mut self) -> Result<Option<String>> {
        let start = Instant::now();
        loop {
            let Some(cluster) = self.plugin_status().await? else { return Ok(None) };
            let view = View { cluster, members: Vec::new() };
            let (condition, plugin) =
                (view.condition(REBUILDABLE), answer(&view.cluster, "Kubernetes"));
            let is_true = condition["status"] == "True";
            if !is_true && plugin.is_some_and(|it| it["outcome"] == "Rebuild") {
                let details = format!("the plugin says {plugin:?}, but the operator {condition}");
                return self.fail(Rule::Forecast, "plugin", &details);
            }
            let is_current =
                condition["observedGeneration"] == view.cluster["metadata"]["generation"];
            if !is_true || !is_current {
                return Ok(None);
            }
            let line = text(&view.cluster["rebuild"]);
            let is_encrypted = self.has("/backup/encryption");
            let end = if is_encrypted { " | kubectl apply " } else { " --output " };
            let problem = if let Some((printed, _)) = line.split_once(end) {
                let output = self.run_printed(printed, &["--check"]).await?;
                let said = message(&output);
                let last = said.lines().last().unwrap_or_default();
                let has_passed = output.status.success() && last.starts_with("check passed");
                if has_passed && last.contains(&self.uid) {
                    return Ok(is_encrypted.then(|| printed.to_owned()));
                }
                format!("`{printed} --check` does not pass with the UID {}: {said}", self.uid)
            } else {
                format!("the plugin prints no rebuild command, but {line:?}")
            };
            if start.elapsed() > PATIENCE {
                return self.fail(Rule::Forecast, "command", &format!("{problem}; {condition}"));
            }
            tokio::time::sleep(POLL * 2).await;
        }
    }

    /// Pastes the command into a shell, in the folder with the escrow key.
    pub async fn run_printed(&mut self, printed: &str, flags: &[&str]) -> Result<Output> {
        let programs = self.exporter.parent();
        let mut shell = command("/bin/sh");
        shell.env_clear().env("PATH", programs.context("the sidecar is in no folder")?);
        shell.current_dir(self.escrow.parent().context("the escrow key is in no folder")?);
        shell.envs(self.server().await.environment());
        shell.arg("-c").arg(format!("exec {printed} {}", flags.join(" ")));
        let output = within("the printed command", TIMEOUT, shell.output()).await?;
        self.judge_output("the printed command", flags, output.context("starting a shell")?)
    }
}
