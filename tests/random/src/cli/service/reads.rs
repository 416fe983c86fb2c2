//! Goes back to earlier states with the printed commands, while the service runs.

use std::{fmt::Display, path::Path};

use anyhow::Result;
use etcd_client::Client;

use super::{
    cluster::Cluster,
    disaster::LOG_WINDOW_MS,
    plan::Feature,
    watch::POLL,
    world::{World, now},
};
use crate::{
    cli::{
        advice::{ALLOW_INEXACT, Letdown, Taste, User},
        contents::highest_revision,
        etcd,
        program::{Call, Output},
        warnings::Concern,
    },
    ledger::{Data, Origin, StateId},
    plan::{Which, from_end},
    rules::Rule,
};

/// An idle log records once a minute that nothing has changed. The rest is for a busy machine.
const IDLE_WINDOW_MS: i64 = 70_000;

impl World {
    /// The start of each `fetch` in the chart's `_restore.tpl`.
    pub fn printed_fetch(&self, store: Which, at: impl Display) -> Call {
        let call = self.host.on_store("fetch", store).with("--namespace", "_").with("--at", at);
        call.flag("--json")
    }

    /// Repeats a refused command with the flags that it names. A restore must continue above every stored revision.
    pub async fn insist(&mut self, call: &Call) -> Result<Output> {
        let store = call.value("--store").or(call.value("--from"));
        let store = store.and_then(|it| it.strip_prefix("file://")).map(Path::new);
        let highest = store.map(|it| highest_revision(&it.join("v1/_/kv")));
        let user = User {
            taste: Taste::SameData,
            expects_success: self.is_predictable() && call.words[0] != "put-back",
            knows_of_other_cluster: self.ledger.branch(self.ledger.current()) > 0,
        };
        let (output, letdown) = user.insist(call, async |it| self.host.call(it).await).await?;
        // After a fault, the service may have repaired something between two attempts.
        if let Some(letdown) = letdown.filter(|it| *it != Letdown::Unnamed || self.is_predictable())
        {
            self.violate(Rule::Advised, &letdown.subject(&output), &output);
        }
        let is_restore = output.is_ok() && output.command != "put-back";
        if is_restore && output.json["bumpedRevision"].as_i64() <= highest {
            let details = format!("the store has revision {highest:?}: {}: {output}", output.json);
            self.violate(Rule::Exact, &format!("stored+{}", output.command), details);
        }
        Ok(output)
    }

    /// Completes a `fetch`, and restores its file for each member if it succeeds.
    pub async fn fetch_into(&mut self, cluster: &Cluster, fetch: Call) -> Result<Output> {
        let file = self.new_path("fetched");
        let output = self.insist(&fetch.with("--output", file.display())).await?;
        if output.is_ok() {
            cluster.restore(&file)?;
        }
        Ok(output)
    }

    /// Starts a restored etcd. Returns `None` if it does not take the present password, after that has been changed.
    pub async fn open(&self, cluster: &mut Cluster) -> Result<Option<Client>> {
        cluster.start();
        let password = self.host.password.as_deref();
        match cluster.connect(password).await {
            Err(error) if password.is_some() && error.to_string().contains("authentication") => {
                println!("{error}");
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    /// Waits until a change log must have stored a state.
    pub async fn await_window(&mut self, state: StateId) -> Result<()> {
        self.await_log(self.ledger[state].since.right + LOG_WINDOW_MS).await
    }

    async fn await_log(&mut self, end: i64) -> Result<()> {
        while self.has(Feature::ChangeLog) && now().right < end {
            self.idle(POLL).await?;
        }
        Ok(())
    }

    async fn stored_state(&mut self, back: u8) -> Result<StateId> {
        let state = from_end(&self.lineage(), back).copied().unwrap_or_default();
        self.await_window(state).await.map(|()| state)
    }

    /// Returns whether the command has given the revision of a state.
    fn judge_revision(&mut self, state: StateId, output: &Output) -> bool {
        let revision = self.ledger[state].revision;
        // After a fresh start, a number alone may not say which etcd the user means.
        let is_owed = self.has(Feature::ChangeLog)
            && !self.watch.has_fault
            && !self.ledger.is_ambiguous(revision);
        let is_given = output.is_ok() && !output.was_refused();
        let has_revision = output.json["revision"] == revision;
        if !is_given && is_owed {
            self.violate(Rule::Available, "revision", output);
        } else if output.is_ok() && !has_revision && !output.accepts(Concern::Inexact) {
            self.violate(Rule::Exact, "revision", format!("wanted {revision}: {output}"));
        }
        is_given
    }

    pub async fn fetch_revision(&mut self, back: u8) -> Result<bool> {
        let state = self.stored_state(back).await?;
        let revision = self.ledger[state].revision;
        let mut spare = self.new_spare()?;
        let output = self.fetch_into(&spare, self.printed_fetch(Which::First, revision)).await?;
        if self.judge_revision(state, &output)
            && let Some(mut client) = self.open(&mut spare).await?
        {
            let (_, data) = etcd::read(&mut client, 0).await?;
            let states = self.ledger.find(|it| it.revision == revision && it.data == data);
            if states.is_empty() {
                self.violate(Rule::Exact, "revision", format!("got {:?}: {output}", data.keys()));
            }
        }
        Ok(true)
    }

    /// Is skipped after a fault, because the ledger could not follow a restore of other data.
    pub async fn restore(&mut self, back: u8, same_id: bool) -> Result<bool> {
        if self.watch.has_fault {
            return Ok(false);
        }
        let state = self.stored_state(back).await?;
        let next = self.new_cluster(self.production.places.clone(), same_id)?;
        let fetch = self.printed_fetch(Which::First, self.ledger[state].revision);
        let output = self.fetch_into(&next, fetch).await?;
        if !self.judge_revision(state, &output) {
            return Ok(false);
        }
        let began = now();
        self.production = next;
        self.production.start();
        self.record(&mut self.client().await?, began, Origin::Continued(state)).await?;
        let restored = self.ledger.current();
        if self.ledger[restored].data != self.ledger[state].data {
            self.violate(Rule::Exact, "restore", format!("it is not state {state}: {output}"));
        }
        self.watch.backups_due += 1;
        self.note_outage();
        self.watch.log_began = restored;
        self.await_window(restored).await.map(|()| true)
    }

    /// A time at which production had a state, in seconds since 1970.
    async fn time_of(&mut self, back: u8) -> Result<i64> {
        let state = self.stored_state(back).await?;
        let time = self.ledger.middle(state, now());
        self.await_log(time + IDLE_WINDOW_MS).await.map(|()| time / 1000)
    }

    /// Compares only values, because `put-back` gives keys new revisions.
    fn judge_time(&mut self, seconds: i64, data: &Data, output: &Output) {
        let values = |data: &Data| -> Vec<_> {
            data.iter().map(|(key, entry)| (key.clone(), entry.value.clone())).collect()
        };
        let states = self.ledger.find(|it| values(&it.data) == values(data));
        let fits =
            |id: &StateId| self.ledger.was_current(*id, seconds * 1000, |it| it.right, |_| true);
        let is_accepted = output.has_settled_a_doubt()
            || output.accepts(Concern::Inexact) && (!states.is_empty() || !self.is_predictable());
        let is_wrong = !states.iter().any(fits) && !is_accepted;
        // A time may not be stored, and the tester's Secret lacks its key and its Namespace.
        let has_cause = !self.is_predictable()
            || self.ledger.branch(self.ledger.current()) > 0
            || output.command == "put-back" && self.has_secrets;
        if !has_cause && output.added.iter().any(|it| it != ALLOW_INEXACT) {
            self.violate(Rule::Quiet, &output.command, output);
        }
        if is_wrong {
            let details = format!("got states {states:?} with {:?}: {output}", data.keys());
            self.violate(Rule::Exact, &format!("time+{}", output.command), details);
        }
    }

    pub async fn fetch_time(&mut self, back: u8) -> Result<bool> {
        let seconds = self.time_of(back).await?;
        let mut spare = self.new_spare()?;
        let fetch = self.printed_fetch(Which::First, format!("@{seconds}"));
        let output = self.fetch_into(&spare, fetch).await?;
        if output.is_ok()
            && let Some(mut client) = self.open(&mut spare).await?
        {
            self.judge_time(seconds, &etcd::read(&mut client, 0).await?.1, &output);
        }
        Ok(true)
    }

    pub async fn put_back(&mut self, back: u8) -> Result<bool> {
        if self.is_lost() {
            return Ok(false);
        }
        let seconds = self.time_of(back).await?;
        let call = self.host.on_etcd("put-back", self.production.entry());
        let call = call.with("--at", format!("@{seconds}")).with("--prefix", "/").flag("--yes");
        let began = now();
        let output = self.insist(&call.flag("--json").flag("--settle-seconds=0")).await?;
        let mut client = self.client().await?;
        let (revision, data) = etcd::read(&mut client, 0).await?;
        if output.is_ok() {
            self.judge_time(seconds, &data, &output);
        }
        let before = self.ledger.current();
        if revision != self.ledger[before].revision {
            self.record(&mut client, began, Origin::Written(before)).await?;
        }
        Ok(true)
    }
}
