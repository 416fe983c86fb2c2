//! Faults that end after a while. The status must then turn green without the user.

use std::time::Duration;

use anyhow::Result;

use super::{
    plan::{Feature, Signal},
    watch::{POLL, is_green, is_proven},
    world::World,
};
use crate::{
    cli::store::{mount_read_only, unmount},
    plan::Which,
};

/// If the wait between backups doubles, these cause at most four.
const PAUSES: usize = 12;
/// The status may report the last pause only after it has ended.
const STATUS_LAG: Duration = Duration::from_secs(10);

impl World {
    pub async fn refuse_writes(&mut self, signal: Signal) -> Result<bool> {
        if !self.is_predictable() {
            return Ok(false);
        }
        self.note_fault();
        mount_read_only(self.host.store(Which::First))?;
        // Without a log, etcd stays idle, so the new process may have no backup to fail at.
        if self.has(Feature::ChangeLog) {
            self.write(1).await?;
            self.await_window(self.ledger.current()).await?;
        }
        self.restart_during("Denied", signal).await?;
        unmount(self.host.store(Which::First))?;
        self.await_recovery("writes", is_proven).await;
        Ok(true)
    }

    pub async fn pause_etcd(&mut self, milliseconds: u16) -> Result<bool> {
        if !self.is_predictable() {
            return Ok(false);
        }
        self.note_fault();
        self.note_outage();
        // The fault and the outage allow the other two.
        self.watch.backups_due += 2;
        for _ in 0..PAUSES {
            self.production.signal("STOP");
            tokio::time::sleep(Duration::from_millis(milliseconds.into())).await;
            self.production.signal("CONT");
            self.idle(POLL).await?;
        }
        self.idle(STATUS_LAG).await?;
        // A backup that backs off may stay pending for minutes.
        self.await_recovery("pauses", is_green).await;
        Ok(true)
    }
}
