//! Holds a command in the middle of its reading, while the follower merges the pieces of its log or prunes.
//!
//! A follower does both when it starts, to a run that has ended ten minutes ago. So the tester stops it, lets that time
//! pass, holds the command, and starts the follower again. The command goes on once a piece that it has seen is gone.

use std::{path::Path, process::Stdio, time::Instant};

use anyhow::{Context, Result};
use testbed::TIMEOUT;

use super::{
    advice::SKIP_LEASED,
    contents::Object,
    gate::{Gate, POLL, Race},
    program::{Call, Output},
    world::World,
};
use crate::{
    plan::{Bump, Keys, Moment, Racer, Reason, Request, Source, Stop, Then, Which},
    rules::Rule,
};

const ENDED_SECONDS: i64 = 11 * 60;
/// Longer than the log is kept, and than an earlier read protects its backup.
const EXPIRED_SECONDS: i64 = 25 * 3600;

impl World {
    /// Returns false unless the command was held, and a piece was deleted meanwhile.
    pub async fn race(
        &mut self,
        racer: Racer,
        at: Moment,
        stop: Stop,
        prunes: bool,
    ) -> Result<bool> {
        // Any earlier moment may expire.
        let request =
            Request { at: if prunes { Moment::Latest } else { at }, ..Request::default() };
        let is_sound = !self.sound_stores(&self.keyring.all()).is_empty();
        if !is_sound || !self.has_plain_history() || self.has_alarm(Which::First) {
            return Ok(false);
        }
        if self.small_pieces().len() < 2 || !self.stop_following(false).await? {
            return Ok(false);
        }
        self.clock.pass(if prunes { EXPIRED_SECONDS } else { ENDED_SECONDS })?;
        let Some(selection) = self.select(request)? else { return Ok(false) };
        if !self.copy_for_probes(Which::First)?
            || !self.probe(selection.sidecar(self, "keys")).await?.is_ok()
        {
            return Ok(false);
        }
        let pieces = self.small_pieces();
        self.race = Some(Race { stop, prunes });
        match racer {
            Racer::Copy => self.copy_afresh().await,
            Racer::Verify => self.verify(Which::First, Keys::All, !prunes).await,
            Racer::Fetch => self.fetch_bumped(request, Bump::Auto, false, false).await,
            Racer::Run => self.restore(Source::Store(request), false, Then::Inspect, None).await,
        }?;
        Ok(self.has_lost_any(&pieces))
    }

    /// The paths of the pieces with changes in the newest run.
    fn small_pieces(&self) -> Vec<String> {
        let objects = &self.store(Which::First).contents.objects;
        let pieces = objects.iter().filter(|it| it.id().is_none());
        let run = |it: &Object| Path::new(&it.path).with_file_name("");
        let newest = pieces.clone().next_back().map(run);
        pieces.filter(|it| Some(run(it)) == newest).map(|it| it.path.clone()).collect()
    }

    fn has_lost_any(&self, paths: &[String]) -> bool {
        paths.iter().any(|it| !self.store(Which::First).contents.files.contains(it))
    }

    /// Runs a command that has just been seen to have no cause to fail.
    pub async fn call_racing(&mut self, call: &Call, race: Race) -> Result<Output> {
        let gate = Gate(self.folder.join("gate"));
        let held = gate.pass(call.clone(), &self.store(Which::First).path, race.stop);
        let mut command = self.command(&held);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        if gate.await_arrival(&mut child).await? {
            self.tidy_up(race.prunes).await?;
            gate.open()?;
        }
        let ended = tokio::time::timeout(TIMEOUT * 2, child.wait_with_output()).await;
        let output = Output::new(call, &ended.with_context(|| format!("{call} does not exit"))??);
        if !output.is_ok() && !output.refusal().is_some_and(|it| it.contains(SKIP_LEASED)) {
            self.violate(Rule::Undisturbed, &output.command, &output);
        }
        Ok(output)
    }

    async fn tidy_up(&mut self, prunes: bool) -> Result<()> {
        let pieces = self.small_pieces();
        if prunes {
            // The new backup takes the place of all that the command has seen.
            self.step_began = self.clock.now();
            self.commit(Vec::new()).await?;
            self.back_up(Keys::All, Reason::OnDemand, None, None).await?;
        }
        self.follow(Keys::All, None).await?;
        self.catch_up().await?;
        let start = Instant::now();
        while !self.has_lost_any(&pieces) && start.elapsed() < TIMEOUT / 2 {
            tokio::time::sleep(POLL).await;
            self.scan()?;
        }
        if prunes {
            self.prune(Which::First, Keys::All, 1).await?;
        }
        Ok(())
    }

    /// Copies into a new folder, because the follower may fill the second store itself.
    async fn copy_afresh(&mut self) -> Result<bool> {
        let (keys, folder) = (self.keyring.hold(Keys::All)?, self.new_folder()?);
        let reach =
            |world: &Self| world.store(Which::First).contents.reach(&world.ledger, &keys).all;
        let had = reach(self);
        let call = Call::sidecar("copy").with("--from", self.store(Which::First).path.display());
        let call = call.with("--to", folder.display()).with("--cluster", "kv").flag("--json");
        let output = self.call(&keys.pass(call)).await?;
        let copy = self.catalog.scan(&folder.join("v1/_/kv"), &self.ledger, self.clock.now())?;
        let has = copy.reach(&self.ledger, &keys).all;
        // What has expired meanwhile cannot be copied, but its changes are in a later state.
        let remains = reach(self);
        let missing = had.intersection(&remains).find(|it| !has.contains(it));
        let missing = missing.or(had.last().filter(|it| has.last() < Some(it)));
        if let Some(state) = missing.filter(|_| output.is_ok()) {
            self.violate(
                Rule::Whole,
                "copy+race",
                format!("the copy lacks state {state}: {output}"),
            );
        }
        Ok(true)
    }
}
