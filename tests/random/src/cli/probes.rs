//! Reads that the tester adds to the operations of a plan. They use a copy of the store, because a read protects its
//! backup from retention for a day.

use std::{
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::Result;
use testbed::TIMEOUT;

use super::{
    advice::{LENIENT, Taste, offers},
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
            let has_new_backup = self.store(store).contents.backups().last()
                != before.contents[store as usize].backups().last();
            if has_new_backup {
                self.await_verdict(store).await?;
            }
            for &keys in choices {
                self.probe_request(Request { store, keys, ..Request::default() }).await?;
            }
        }
        Ok(())
    }

    /// A follower stores the first backup of a restored etcd before it has compared that etcd with the earlier one. The
    /// doubt lasts until then.
    async fn await_verdict(&mut self, store: Which) -> Result<()> {
        let is_restored = self.ledger.branch(self.ledger.current()) > 0 && self.has_plain_history();
        let call = self.keyring.hold(Keys::All)?.pass(self.on_store("keys", store));
        let start = Instant::now();
        while is_restored
            && self.follower.is_some()
            && start.elapsed() < TIMEOUT
            && self.probe(call.clone()).await?.stderr.contains("may lack the data")
        {
            tokio::time::sleep(Duration::from_millis(500)).await;
            while !self.copy_for_probes(store)? {}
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
        let call = selection.sidecar(self, "keys");
        // Each set of flags that a refusal names must work.
        let (mut tried, mut offered) = (0, 1);
        while tried < offered {
            let output = self.probe_insisting(call.clone(), Taste::Nth(tried)).await?;
            self.judge(&selection, &output, &self.states_with_keys(&output));
            offered = output.refusals.first().map_or(0, |it| offers(it).len());
            tried += 1;
        }
        if offered > 0 && self.must_answer(&selection) {
            let output = self.probe_insisting(call.flag(LENIENT), Taste::SameData).await?;
            self.judge(&selection, &output, &self.states_with_keys(&output));
        }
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

    pub async fn probe_insisting(&mut self, call: Call, taste: Taste) -> Result<Output> {
        self.insist_unscanned(&call.replace("--store", self.probed_store().display()), taste).await
    }
}
