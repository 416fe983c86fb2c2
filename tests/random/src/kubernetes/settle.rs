//! Waits until the work in progress has ended, and judges its result.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::Value;

use super::{
    known_modes::PlainAccess,
    objects::{BACKUP, RESTORE, text},
    plan::Wish,
    world::{Checkpoint, Work, World},
};
use crate::{
    ledger::{Origin, StateId},
    rules::Rule,
};

pub const POLL: Duration = Duration::from_secs(2);
/// How long the status may take to notice a fault.
pub const NOTICE: Duration = Duration::from_mins(2);
/// Longer than any wait in the manual that ends by itself, such as five minutes until a failed backup is retried.
pub const LIMIT: Duration = Duration::from_mins(8);
/// After this long without progress, the tester leaves work that a fault may hold up.
const PATIENCE: Duration = Duration::from_secs(25);
/// After this long without progress, a user would act.
pub const STUCK: Duration = Duration::from_secs(75);

const STORED: [&str; 3] = ["Stored", "Verified", "Proven"];
const ENDED: [&str; 3] = ["Succeeded", "Failed", "Skipped"];

impl World<'_> {
    /// Returns when the cluster is at rest, is stopped as specified, or is held up by a fault.
    pub async fn settle(&mut self) -> Result<()> {
        let mut start = Instant::now();
        let mut progress = (String::new(), start);
        // The status may not show the last request at the first look.
        let mut was_done = false;
        loop {
            tokio::time::sleep(POLL).await;
            let view = self.look().await?;
            self.answer_new_cluster(&view).await?;
            if view.progress() != progress.0 {
                progress = (view.progress(), Instant::now());
            }
            let is_stopped = self.has("/paused") || self.has("/hibernated");
            if is_stopped && (view.is_in("Paused") || view.is_in("Hibernated")) {
                return Ok(());
            }
            // An approval changes no generation, so the status may still be from before it.
            let is_changing = self.modes.plain_access == PlainAccess::Approved
                || view.condition("StorageReady")["reason"] == "VolumesChanging";
            let has_ended = !is_stopped
                && !is_changing
                && view.is_running()
                && self.have_requests_ended().await?;
            let majority =
                if has_ended { Box::pin(self.unreported_majority(&view)).await? } else { None };
            let is_done = has_ended && majority.is_none();
            if is_done && was_done && self.observe().await?.is_some() {
                return self.judge().await;
            }
            was_done = is_done;

            let idle = progress.1.elapsed();
            let is_held_up = !self.faults.is_empty() && !self.work.is_check;
            if is_held_up && (idle > PATIENCE || start.elapsed() > STUCK) {
                if self.work.may_be_down || self.observe().await?.is_some() {
                    return Ok(());
                }
            } else if idle > STUCK && self.intervene().await? {
                start = Instant::now();
                progress.1 = start;
            }
            let is_lost = self.work.is_check && view.is_in("Unrecoverable") && idle > STUCK;
            if is_lost || start.elapsed() > LIMIT {
                return match majority {
                    Some(details) => self.fail(Rule::Spread, "majority", &details),
                    None => self.give_up(is_held_up),
                };
            }
        }
    }

    fn give_up(&mut self, is_held_up: bool) -> Result<()> {
        let faults = format!("remaining faults: {:?}", self.faults);
        if self.work.is_check {
            let details = format!("the status was healthy, but the cluster is not back ({faults})");
            self.fail(Rule::Protected, "recovery", &details)
        } else if is_held_up {
            let details = format!("the operator has stopped a cluster that served ({faults})");
            self.fail(Rule::Serving, "request", &details)
        } else if self.work.is_recovery_promised() {
            self.fail(Rule::Forecast, "recovery", "the promised recovery does not end")
        } else {
            self.fail(Rule::Recovers, "work", "the work does not end, although no fault remains")
        }
    }

    /// Does what a user would do about a cluster that stays down. Returns whether there is anything.
    async fn intervene(&mut self) -> Result<bool> {
        if self.work.is_recovery_promised() {
            return Ok(false);
        }
        let has_changed = self.spec["backup"] != self.settled_policy && !self.work.may_wait;
        if !(has_changed || self.work.may_wait) || self.observe().await?.is_some() {
            return Ok(false);
        }
        if has_changed {
            self.sandbox.say("reverting spec.backup");
            self.spec["backup"] = self.settled_policy.clone();
            if let Some(bucket) = self.settled_policy["copy"]["s3"]["bucket"].as_str() {
                bucket.clone_into(&mut self.far);
            }
            self.apply().await?;
        } else {
            self.sandbox.say("giving up the data, and starting empty");
            self.work.wish = Some((Wish::Empty, self.uid.clone()));
            self.replace_cluster(Value::Null).await?;
            self.work.may_serve.insert(0);
            self.work.may_wait = false;
            self.work.stored = None;
            self.settled_policy = self.spec["backup"].clone();
        }
        Ok(true)
    }

    async fn have_requests_ended(&self) -> Result<bool> {
        let backups = self.work.backups.iter().map(|name| (BACKUP, name));
        for (kind, name) in backups.chain(self.work.restores.iter().map(|it| (RESTORE, &it.0))) {
            let object = self.objects.get(kind, name).await?;
            let phase = text(&object["status"]["phase"]);
            if !(object.is_null() || STORED.contains(&phase) || ENDED.contains(&phase)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn judge(&mut self) -> Result<()> {
        let work = std::mem::take(&mut self.work);
        let restored = self.judge_restores(&work).await?;
        self.judge_data(&work, &restored)?;
        self.judge_revisions(&work)?;
        self.judge_forecast(&work)?;
        Box::pin(self.judge_loss_report(&work)).await?;
        self.judge_backups(&work).await?;
        Box::pin(self.judge_ports()).await?;
        Box::pin(self.judge_tenants()).await?;
        if let Some(stored) = work.stored.filter(|_| work.restores.is_empty()) {
            self.judge_later_data(stored).await?;
        }
        if !restored.is_empty() {
            let lineage = self.lineage();
            self.undone = (0..=self.ledger.current()).filter(|it| !lineage.contains(it)).collect();
        }
        self.settled_policy = self.spec["backup"].clone();
        self.sandbox.say("at rest");
        Ok(())
    }

    /// Whether nothing can have kept a request from succeeding.
    fn was_undisturbed(&self, work: &Work) -> bool {
        work.count == 1 && self.last_fault.is_none() && self.faults.is_empty() && self.born == 0
    }

    /// Returns the states of the restores that have succeeded.
    async fn judge_restores(&mut self, work: &Work) -> Result<Vec<StateId>> {
        let mut restored = Vec::new();
        for (name, state) in &work.restores {
            let restore = self.objects.get(RESTORE, name).await?;
            let status = &restore["status"];
            let outcome = format!("{name}: {}: {}", status["phase"], status["message"]);
            self.sandbox.say(&format!("    {outcome}"));
            if status["phase"] == "Succeeded" {
                restored.push(*state);
                self.judge_undo(work, *state, text(&status["undoBackup"])).await?;
            } else if self.was_undisturbed(work) && restore["spec"]["backup"].is_string() {
                return self.fail(Rule::Available, "restore", &outcome);
            }
        }
        Ok(restored)
    }

    /// A restore has replaced the data, and its undo has every write before that.
    async fn judge_undo(&mut self, work: &Work, target: StateId, undo: &str) -> Result<()> {
        if work.restores.len() > 1 || !work.may_serve.is_empty() {
            return Ok(());
        }
        let is_restored = |id: &StateId| {
            let state = &self.ledger[*id];
            matches!(state.origin, Origin::Continued(_)) && state.data == self.ledger[target].data
        };
        let Some(first) = (work.since + 1..=self.ledger.current()).find(is_restored) else {
            return self.fail(Rule::Exact, "restore", &format!("etcd never got state {target}"));
        };
        let backup = self.objects.get(BACKUP, undo).await?;
        let last = self.ledger[first - 1].revision;
        let Some(revision) = backup["status"]["revision"].as_i64() else { return Ok(()) };
        if revision < last {
            return self.fail(Rule::Exact, "undo", &format!("{undo} lacks revision {last}"));
        }
        self.add_checkpoint(&backup);
        Ok(())
    }

    /// etcd has dropped writes only on request, or within what a loss may cost.
    fn judge_data(&mut self, work: &Work, restored: &[StateId]) -> Result<()> {
        for &switch in &work.switches {
            let mut allowed = work.may_serve.iter().chain(restored);
            if !allowed.any(|&id| self.ledger[id].data == self.ledger[switch].data) {
                let rule = if work.is_check { Rule::Protected } else { Rule::Exact };
                let origin = self.ledger[switch].origin;
                let details = format!(
                    "after state {} etcd serves {origin:?}, and may only go back to {:?} or {restored:?}",
                    switch - 1,
                    work.may_serve
                );
                return self.fail(rule, "writes", &details);
            }
        }
        Ok(())
    }

    async fn judge_backups(&mut self, work: &Work) -> Result<()> {
        for name in &work.backups {
            let backup = self.objects.get(BACKUP, name).await?;
            let status = &backup["status"];
            let outcome = format!("{name}: {}: {}", status["phase"], status["message"]);
            self.sandbox.say(&format!("    {outcome}"));
            if !STORED.contains(&text(&status["phase"])) {
                if self.was_undisturbed(work) {
                    return self.fail(Rule::Available, "backup", &outcome);
                }
                continue;
            }
            let Some(known) = self.checkpoints.iter().find(|it| it.name == *name) else {
                self.add_checkpoint(&backup);
                continue;
            };
            let (was, is) = (self.ledger[known.state].revision, &status["revision"]);
            if *is != was {
                let details = format!("{name} had revision {was}, and now has {is}");
                return self.fail(Rule::Exact, "backup", &details);
            }
        }
        Ok(())
    }

    /// Revisions identify a state only within one Cluster.
    fn add_checkpoint(&mut self, backup: &Value) {
        let status = &backup["status"];
        let found = self.ledger.find(|it| status["revision"] == it.revision).pop();
        let state = found.filter(|&id| id >= self.born && status["clusterUid"] == self.uid);
        let name = text(&backup["metadata"]["name"]).to_owned();
        self.checkpoints.extend(state.map(|state| Checkpoint { name, state }));
    }

    async fn judge_later_data(&mut self, stored: StateId) -> Result<()> {
        let start = Instant::now();
        while !self.lineage().contains(&stored) && !self.look().await?.names_later_data() {
            if start.elapsed() > NOTICE {
                let details = format!("the store has state {stored}, which the new Cluster lacks");
                return self.fail(Rule::LaterData, "recreate", &details);
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }
}
