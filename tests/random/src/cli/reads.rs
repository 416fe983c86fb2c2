//! The commands that read an archive without making a data directory.

use anyhow::Result;
use serde_json::Value;

use super::{
    leases::is_leased,
    program::Output,
    selection::{Selection, Target},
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
                let output = self.call(&selection.sidecar(self, "keys")).await?;
                self.judge(&selection, &output, &self.states_with_keys(&output));
                self.probe_wrong_input(request.store).await?;
            }
            Reader::History => self.history(&selection).await?,
            Reader::Fetch => drop(self.fetch(&selection).await?),
            Reader::Drill => {
                let output = self.call(&selection.restore_init(self, "drill")).await?;
                self.judge(&selection, &output, &self.states_with_revision(&output));
                self.probe_killed_drill(&selection).await?;
            }
            Reader::PutBack => self.put_back(&selection).await?,
        }
        Ok(true)
    }

    pub async fn fetch(&mut self, selection: &Selection) -> Result<Output> {
        let call = selection.sidecar(self, "fetch").with("--output", "fetched.db").flag("--force");
        let output = self.call(&call).await?;
        let states = self.states_with_revision(&output);
        self.judge(selection, &output, &states);
        self.judge_restored_leases(selection, &output, &states);
        Ok(output)
    }

    async fn history(&mut self, selection: &Selection) -> Result<()> {
        let mut call = selection.sidecar(self, "history").with("--prefix", STAMP);
        call.words.retain(|it| it != "--at=latest");
        let output = self.call(&call).await?;
        if !output.is_ok() {
            self.judge(selection, &output, &[]);
            return Ok(());
        }
        let is_in = |data: &Data, change: &Value| {
            let entry = change["key"].as_str().and_then(|key| data.get(key));
            entry.is_some_and(|it| change["revision"] == it.modified)
        };
        let puts: Vec<_> = output.items().iter().filter(|it| it["change"] != "deleted").collect();
        let invented =
            puts.iter().find(|put| self.ledger.find(|it| is_in(&it.data, put)).is_empty());
        let latest = &self.ledger[selection.contents.latest().unwrap_or_default()];
        let mut stamps = latest.data.iter().filter(|it| it.0.starts_with(STAMP));
        let is_change = stamps.any(|it| it.1.modified == latest.revision);
        let is_missing = is_change && !puts.iter().any(|put| is_in(&latest.data, put));
        let revision = latest.revision;
        if let Some(change) = invented {
            self.violate(Rule::Exact, "history", format!("etcd never had {change}"));
        } else if is_missing
            && output.conceals(&[Concern::LaterData, Concern::MissingChanges])
            && matches!(selection.target, Target::Latest)
        {
            self.violate(Rule::LaterData, "history", format!("no revision {revision}: {output}"));
        }
        Ok(())
    }

    async fn put_back(&mut self, selection: &Selection) -> Result<()> {
        let before = self.ledger.current();
        let call = self.site.pass(selection.sidecar(self, "put-back"));
        let call = call.with("--prefix", "/").flag("--yes");
        let output = self.call_writing(&call).await?;
        if !output.is_ok() && self.ledger.current() != before {
            self.violate(Rule::Unchanged, "put-back", format!("etcd was changed, but {output}"));
        }
        let (old, new) = (&self.ledger[before].data, &self.ledger[self.ledger.current()].data);
        let is_put_back = |stored: &Data| {
            old.keys().chain(new.keys()).chain(stored.keys()).all(|key| {
                if selection.request.skip_leased && (is_leased(old, key) || is_leased(stored, key))
                {
                    return new.get(key) == old.get(key);
                }
                new.get(key).map(|it| &it.value) == stored.get(key).map(|it| &it.value)
            })
        };
        let mut states = self.states_with_revision(&output);
        // After a rollback, the command's own write can get the revision that it has read.
        states.retain(|it| *it <= before && is_put_back(&self.ledger[*it].data));
        self.judge_written_leases(before, &output, &states);
        self.judge_readability(before, AtRest::Missing, &output, &states);
        self.judge(selection, &output, &states);
        Ok(())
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
