//! A reverted volume leaves two histories in the store, and a recovery must let the user choose.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::Value;
use tests::{
    command::{command, run},
    scenario::TIMEOUT,
};

use super::{
    objects::{CLAIM, text},
    settle::{LIMIT, NOTICE, POLL},
    view::View,
    world::World,
};
use crate::{cli::remove, ledger::StateId, rules::Rule};

const RECOVER_FROM: &str = "etcd.coreos.com/recover-from";

impl World<'_> {
    pub async fn revert_volume(&mut self, chooses_present: bool) -> Result<bool> {
        let has_one_volume = self.spec["size"] == 1 && self.has("/storage");
        if !has_one_volume || !self.faults.is_empty() {
            return Ok(false);
        }
        let Some(view) = self.await_promise(false).await? else { return Ok(false) };
        let member = view.members.first().context("the cluster has no member")?.name_any();
        let volume = self.volume(&member).await?;
        let [data, copy] = ["data", "copy"].map(|name| volume.join(name));
        let copied = self.ledger.current();
        self.may_repeat_revisions = true;
        self.copy_while_hibernated(&data, &copy, copied).await?;
        let abandoned = self.write_and_back_up(5).await?;
        self.copy_while_hibernated(&copy, &data, copied).await?;
        let present = self.write_and_back_up(1).await?;

        let is_reported = |view: &View| view.condition("BackupHealthy")["status"] == "False";
        if self.await_view(NOTICE, is_reported).await?.is_none() {
            return self.fail(Rule::LaterData, "revert", "the lost writes are not reported");
        }
        self.begin_work();
        let members = self.objects.members(&self.uid).await?;
        self.destroy(&members, true).await?;
        self.choose_history(chooses_present).await?;
        self.settle_on(if chooses_present { present } else { abandoned }).await?;
        self.note_fault();
        Ok(true)
    }

    /// The folder of a member's volume.
    pub async fn volume(&self, member: &str) -> Result<PathBuf> {
        let claim = self.objects.get(CLAIM, &format!("data-{member}")).await?;
        let get =
            ["get", "pv", text(&claim["spec"]["volumeName"]), "-o=jsonpath={.spec.local.path}"];
        let folder = PathBuf::from(self.sandbox.kubectl(&get, "").await?);
        ensure!(folder.is_absolute(), "the volume of {member} has no folder");
        Ok(folder)
    }

    async fn copy_while_hibernated(
        &mut self,
        from: &Path,
        to: &Path,
        state: StateId,
    ) -> Result<()> {
        self.stop("hibernated").await?;
        self.begin_work();
        self.settle().await?;
        remove(to)?;
        run(command("cp").arg("-a").args([from, to]), TIMEOUT).await?;
        self.resume().await?;
        self.settle_on(state).await
    }

    /// Waits until the cluster is at rest, where it must serve this state.
    async fn settle_on(&mut self, state: StateId) -> Result<()> {
        self.work.may_serve.insert(state);
        self.settle().await?;
        if self.ledger[self.ledger.current()].data != self.ledger[state].data {
            return self.fail(
                Rule::Exact,
                "history",
                &format!("etcd does not serve state {state}"),
            );
        }
        Ok(())
    }

    /// Returns the state that was stored.
    pub async fn write_and_back_up(&mut self, count: u8) -> Result<StateId> {
        self.write(count).await?;
        self.back_up().await?;
        self.begin_work();
        self.settle().await?;
        Ok(self.ledger.current())
    }

    /// Uses only what the status says.
    async fn choose_history(&mut self, chooses_present: bool) -> Result<()> {
        let is_history = |choice: &&Value| choice["annotations"][RECOVER_FROM].is_string();
        let asks = |view: &View| view.choices().any(|choice| is_history(&choice));
        let Some(view) = self.await_view(LIMIT, asks).await? else {
            return self.fail(Rule::Exact, "choice", "the recovery does not ask for a history");
        };
        let mut histories: Vec<_> = view.choices().filter(is_history).collect();
        // The ID of a backup has its revision, a hyphen and its time.
        histories.sort_by_key(|&choice| {
            text(&choice["annotations"][RECOVER_FROM]).split_once('-').map(|(_, time)| time)
        });
        let [abandoned, present] = histories[..] else {
            return self.fail(Rule::Explained, "choice", "the status does not offer two backups");
        };
        self.answer(if chooses_present { present } else { abandoned }).await
    }

    pub async fn await_view(
        &mut self,
        limit: Duration,
        fits: impl Fn(&View) -> bool,
    ) -> Result<Option<View>> {
        let start = Instant::now();
        while start.elapsed() < limit {
            let view = self.look().await?;
            if fits(&view) {
                return Ok(Some(view));
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(None)
    }
}
