//! Reads that the tester adds to the operations of a plan. They use a copy of the store, because a read protects its
//! backup from retention for a day.

use std::{path::PathBuf, process::Command};

use anyhow::Result;

use super::{
    program::{Call, Output, tool},
    retention::Before,
    world::World,
};
use crate::plan::{Keys, Moment, Request, Which};

impl World {
    /// Reads `latest` from each store that an operation has changed.
    pub async fn glance(&mut self, before: &Before) -> Result<()> {
        for store in [Which::First, Which::Second] {
            let contents = &self.store(store).contents;
            let choices: &[Keys] = if contents.mixes_keys() {
                &[Keys::All, Keys::Oldest, Keys::Missing]
            } else {
                &[Keys::All]
            };
            if contents.objects == before.contents[store as usize].objects
                || !self.copy_for_probes(store)?
            {
                continue;
            }
            for &keys in choices {
                self.probe_request(Request { store, keys, ..Request::default() }).await?;
            }
        }
        Ok(())
    }

    /// Reads times that are spread over the whole run.
    pub async fn probe_times(&mut self, store: Which) -> Result<()> {
        let states = u8::try_from(self.ledger.current()).unwrap_or(u8::MAX);
        let step = if self.clock.was_wrong { 1 + states / 12 } else { 1 + states / 3 };
        for back in (0..states).step_by(step.into()) {
            self.probe_request(Request { store, at: Moment::Time(back), ..Request::default() })
                .await?;
        }
        Ok(())
    }

    async fn probe_request(&mut self, request: Request) -> Result<()> {
        let Some(selection) = self.select(request)? else { return Ok(()) };
        let output = self.probe(selection.sidecar(self, "keys")).await?;
        self.judge(&selection, &output, &self.states_with_keys(&output));
        Ok(())
    }

    pub fn probed_store(&self) -> PathBuf {
        self.folder.join("probed")
    }

    /// Returns false if the follower has changed the store meanwhile.
    pub fn copy_for_probes(&mut self, which: Which) -> Result<bool> {
        let copy = self.probed_store();
        super::remove(&copy)?;
        let before = self.store(which).contents.objects.clone();
        let copied = tool(Command::new("cp").arg("-a").arg(&self.store(which).path).arg(copy));
        self.scan()?;
        Ok(copied.is_ok() && self.store(which).contents.objects == before)
    }

    /// Runs a command on the copy instead of its store. The stores are not scanned, so that they still match the copy.
    pub async fn probe(&mut self, call: Call) -> Result<Output> {
        self.call_unscanned(&call.replace("--store", self.probed_store().display())).await
    }
}
