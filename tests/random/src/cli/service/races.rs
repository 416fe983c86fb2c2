//! Holds `copy`, `verify`, `fetch` and `run` before their first piece, while the service merges those pieces.
//!
//! A service that starts merges the runs that have ended ten minutes ago. To spare that wait, the tester backdates the
//! files of the pieces.

use std::{
    ffi::OsString,
    fs::{self, File},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use testbed::TIMEOUT;

use super::{
    plan::{Feature, Signal},
    watch::POLL,
    world::World,
};
use crate::{
    cli::{
        clock::Clock,
        contents::has_changes,
        etcd,
        gate::Gate,
        program::{Call, Output},
        store::files_by_age,
    },
    plan::{Part, Stop, Which},
    rules::Rule,
};

const ENDED: Duration = Duration::from_mins(11);

impl World {
    pub async fn race(&mut self) -> Result<bool> {
        if !self.is_predictable() || !self.has(Feature::ChangeLog) {
            return Ok(false);
        }
        let start = Instant::now();
        while self.small_pieces().is_empty() && start.elapsed() < TIMEOUT {
            self.write(1).await?;
            self.idle(POLL).await?;
        }
        self.write(1).await?;
        self.stop(Signal::Term).await?;
        let pieces = self.small_pieces();
        let store = self.host.store(Which::First).to_owned();
        for piece in files_by_age(&store, Part::Piece) {
            let file = File::open(piece)?;
            file.set_modified(file.metadata()?.modified()? - ENDED)?;
        }

        let (copy, file) = (self.new_path("copy"), self.new_path("fetched"));
        fs::create_dir(&copy)?;
        let mut spare = self.new_spare()?;
        let copying = Call::sidecar("copy").with("--from", store.display());
        let calls = [
            self.host.with_name_and_key(copying.with("--to", copy.display())),
            self.host.on_store("verify", Which::First).flag("--all").flag("--change-log"),
            self.printed_fetch(Which::First, "latest").with("--output", file.display()),
            self.printed_run(&spare, Which::First),
        ];
        let clock = Clock::new(&self.host.folder.with_file_name(""), true)?;
        let mut held = Vec::new();
        for call in calls {
            let gate = Gate(self.new_path("gate"));
            let mut child =
                self.host.spawn_held(&clock, &gate.pass(call.clone(), &store, Stop::Piece))?;
            let has_arrived = gate.await_arrival(&mut child).await?;
            held.push((call, child, has_arrived.then_some(gate)));
        }
        self.start(&self.host.binaries.clone()).await?;
        let start = Instant::now();
        while pieces.iter().any(|it| it.exists()) && start.elapsed() < TIMEOUT / 2 {
            self.idle(POLL).await?;
        }
        let mut has_raced = !pieces.iter().all(|it| it.exists());

        let mut outputs = Vec::new();
        for (call, child, gate) in held {
            has_raced &= gate.as_ref().map(Gate::open).transpose()?.is_some();
            let ended = tokio::time::timeout(TIMEOUT * 2, child.wait_with_output()).await;
            outputs.push(Output::new(&call, &ended.with_context(|| format!("{call} hangs"))??));
        }
        let keys = self.host.on_store("keys", Which::First).replace("--store", copy.display());
        let copied = self.host.call(&keys.flag("--json")).await?;
        let state = self.ledger[self.ledger.current()].clone();
        for output in outputs {
            println!("{output}");
            let is_whole = match output.command.as_str() {
                _ if !output.is_ok() => {
                    self.violate(Rule::Undisturbed, &output.command, &output);
                    continue;
                }
                "copy" => state.data.keys().map(String::as_str).eq(copied.keys()),
                "fetch" => output.json["revision"] == state.revision,
                "run" => match self.open(&mut spare).await? {
                    Some(mut client) => etcd::read(&mut client, 0).await?.1 == state.data,
                    None => false,
                },
                _ => true,
            };
            if !is_whole {
                let details = format!("revision {} is missing: {output}", state.revision);
                self.violate(Rule::Whole, &format!("{}+race", output.command), details);
            }
        }
        Ok(has_raced)
    }

    /// The pieces with changes in the newest run.
    fn small_pieces(&self) -> Vec<PathBuf> {
        let store = self.host.store(Which::First);
        let run = files_by_age(store, Part::Run).into_iter().max_by_key(|it| run_name(it));
        let mut pieces = files_by_age(store, Part::Piece);
        pieces.retain(|it| {
            run.as_ref().is_some_and(|run| run.parent() == it.parent()) && has_changes(it)
        });
        pieces
    }
}

/// It begins with the time at which the run began.
fn run_name(file: &Path) -> Option<OsString> {
    Some(file.parent()?.file_name()?.to_owned())
}
