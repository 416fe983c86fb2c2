//! Stops a program in the middle of its reading. `clock.c` holds it for as long as a file exists.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use testbed::TIMEOUT;
use tokio::process::Child;

use super::program::Call;
use crate::plan::Stop;

pub const POLL: Duration = Duration::from_millis(40);

/// What happens to the next command.
#[derive(Clone, Copy)]
pub struct Race {
    pub stop: Stop,
    pub prunes: bool,
}

pub struct Gate(pub PathBuf);

impl Gate {
    /// The program stops just before it first opens such a part of the store.
    pub fn pass(&self, call: Call, store: &Path, stop: Stop) -> Call {
        let part = match stop {
            Stop::Listing => "log/*",
            Stop::Manifest => "manifest-*",
            Stop::Data => "data.*",
            Stop::Piece => "log/*/0000*",
        };
        let pattern = format!("{}/*/{part}", store.display());
        call.variable("GATE_PATTERN", Some(&pattern)).variable("GATE_FILE", self.0.to_str())
    }

    /// Returns false if the program exits without getting there.
    pub async fn await_arrival(&self, child: &mut Child) -> Result<bool> {
        let arrival = async {
            while !self.0.exists() && child.try_wait()?.is_none() {
                tokio::time::sleep(POLL).await;
            }
            Ok(self.0.exists())
        };
        tokio::time::timeout(TIMEOUT, arrival)
            .await
            .context("the program neither stops nor exits")?
    }

    pub fn open(&self) -> Result<()> {
        Ok(fs::remove_file(&self.0)?)
    }
}
