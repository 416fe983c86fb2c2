//! The commands that read an archive without making a data directory.

use anyhow::Result;
use serde_json::Value;

use super::{
    advice::{Taste, WITH_LEASED},
    leases::is_leased,
    objects::doomed,
    program::Output,
    selection::Selection,
    warnings::Concern,
    world::World,
    writes::STAMP,
};
use crate::{
    ledger::{Data, Entry, StateId},
    plan::{AtRest, Moment, Reader, Request, Scope},
    rules::Rule,
};

impl World {
    pub async fn read(&mut self, command: Reader, mut request: Request) -> Result<bool> {
        if matches!(command, Reader::History | Reader::Drill) {
            request.at = Moment::Latest;
        }
        if command == Reader::Drill && matches!(request.scope, Scope::Backup(_)) {
            request.scope = Scope::Name;
        }
        let Some(selection) = self.select(request)? else { return Ok(false) };
        match command {
            Reader::Keys => {
                let output =
                    self.insist(&selection.sidecar(self, "keys"), self.any_taste()).await?;
                self.judge(&selection, &output, &self.states_with_keys(&output));
                self.probe_wrong_input(request.store).await?;
            }
            Reader::History => self.history(&selection).await?,
            Reader::Fetch => drop(self.fetch(&selection, self.any_taste()).await?),
            Reader::Drill => {
                let output =
                    self.insist(&selection.restore_init(self, "drill"), self.any_taste()).await?;
                self.judge(&selection, &output, &self.states_with_revision(&output));
                self.probe_killed_drill(&selection).await?;
            }
            Reader::PutBack => self.put_back(&selection).await?,
        }
        Ok(true)
    }

    pub async fn fetch(&mut self, selection: &Selection, taste: Taste) -> Result<Output> {
        let call = selection.sidecar(self, "fetch").with("--output", "fetched.db").flag("--force");
        let output = self.insist(&call, taste).await?;
        let states = self.states_with_revision(&output);
        self.judge_raised(selection, &output, output.json["bumpedRevision"].as_i64());
        self.judge(selection, &output, &states);
        self.judge_restored_leases(selection, &output, &states);
        Ok(output)
    }

    async fn history(&mut self, selection: &Selection) -> Result<()> {
        let mut call = selection.sidecar(self, "history").with("--prefix", STAMP);
        call.words.retain(|it| it != "--at=latest");
        let output = self.insist(&call, self.any_taste()).await?;
        if !output.is_ok() {
            self.judge(selection, &output, &[]);
            return Ok(());
        }
        self.judge_refusals(selection, &output);
        let is_in = |data: &Data, change: &Value| {
            let entry = change["key"].as_str().and_then(|key| data.get(key));
            entry.is_some_and(|it| change["revision"] == it.modified)
        };
        let puts: Vec<_> = output.items().iter().filter(|it| it["change"] != "deleted").collect();
        let invented =
            puts.iter().find(|put| self.ledger.find(|it| is_in(&it.data, put)).is_empty());
        let lacks = |state: StateId| {
            let state = &self.ledger[state];
            let mut stamps = state.data.iter().filter(|it| it.0.starts_with(STAMP));
            let is_change = stamps.any(|it| it.1.modified == state.revision);
            is_change && !puts.iter().any(|put| is_in(&state.data, put))
        };
        let latest = selection.contents.latest().unwrap_or_default();
        let concerns = [Concern::Inexact, Concern::LaterData, Concern::MissingChanges];
        let is_as_limited = self.latest_in_scope(selection).is_some_and(|it| !lacks(it))
            && !output.conceals(&concerns);
        let is_accepted = output.is_redirected() || concerns.iter().any(|it| output.accepts(*it));
        let is_missing = lacks(latest) && !is_as_limited && !is_accepted;
        let revision = self.ledger[latest].revision;
        if let Some(change) = invented {
            self.violate(Rule::Exact, "history", format!("etcd never had {change}"));
        } else if is_missing {
            self.violate(Rule::LaterData, "history", format!("no revision {revision}: {output}"));
        }
        Ok(())
    }

    async fn put_back(&mut self, selection: &Selection) -> Result<()> {
        let before = self.ledger.current();
        let call = self.site.pass(selection.sidecar(self, "put-back"));
        let call = call.with("--prefix", "/").flag("--yes");
        let output = self.call_writing(&call).await?;
        let mut states = self.states_with_revision(&output);
        // After a rollback, the command's own write can get the revision that it has read.
        states.retain(|it| *it <= before);
        self.judge_written_leases(before, &output, &states);
        states.retain(|it| self.is_put_back(before, *it, &output));
        // It exits with 1 after it has written all but the objects that cannot last.
        if !output.is_ok() && output.is_set("skipped") && !states.is_empty() {
            return Ok(());
        }
        if !output.is_ok() && self.ledger.current() != before {
            self.violate(Rule::Unchanged, "put-back", format!("etcd was changed, but {output}"));
        }
        self.judge_readability(before, AtRest::Missing, &output, &states);
        self.judge(selection, &output, &states);
        Ok(())
    }

    /// Whether etcd has gone from `before` to the values of `state`, except for the keys that must be left alone.
    fn is_put_back(&self, before: StateId, state: StateId, output: &Output) -> bool {
        let [old, stored, new] =
            [before, state, self.ledger.current()].map(|it| &self.ledger[it].data);
        let doomed = doomed(&self.objects(state));
        let skipped = output.json["skipped"].as_array().map_or(&[][..], Vec::as_slice);
        old.keys().chain(new.keys()).chain(stored.keys()).all(|key| {
            let has_lease = is_leased(old, key) || is_leased(stored, key);
            let is_skipped = doomed.contains(key) && skipped.iter().any(|it| it["key"] == *key);
            if is_skipped || has_lease && !output.call.has(WITH_LEASED) {
                return new.get(key) == old.get(key);
            }
            new.get(key).map(|it| &it.value) == stored.get(key).map(|it| &it.value)
        })
    }

    pub fn states_with_revision(&self, output: &Output) -> Vec<StateId> {
        self.ledger.find(|it| output.json["revision"] == it.revision)
    }

    /// The states that match the output of `keys`, which has no values.
    pub fn states_with_keys(&self, output: &Output) -> Vec<StateId> {
        let matches = |((key, entry), item): ((&String, &Entry), &Value)| {
            item["key"] == *key
                && item["createRevision"] == entry.created
                && item["modRevision"] == entry.modified
                && item["version"] == entry.version
        };
        let items = output.items();
        self.ledger
            .find(|it| it.data.len() == items.len() && it.data.iter().zip(items).all(matches))
    }
}
