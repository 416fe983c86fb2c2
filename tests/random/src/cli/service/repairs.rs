//! Mistakes that the manual says how to repair. The repair must end every warning at once.

use anyhow::Result;

use super::{watch::is_green, world::World};
use crate::{plan::Which, rules::Rule};

impl World {
    pub async fn back_up_test_restore(&mut self) -> Result<bool> {
        if !self.is_predictable() {
            return Ok(false);
        }
        let mut spare = self.new_spare()?;
        let fetched = self.fetch_into(&spare, self.printed_fetch(Which::First, "latest")).await?;
        if !fetched.is_ok() || self.open(&mut spare).await?.is_none() {
            return Ok(false);
        }
        self.note_fault();
        self.host.call(&self.host.writer("once", spare.entry())).await?;
        self.await_status(|status| !is_green(status)).await;

        self.back_up().await?;
        let file = self.new_path("fetched");
        let fetch = self.printed_fetch(Which::First, "latest").with("--output", file.display());
        let output = self.host.call(&fetch).await?;
        if !output.is_ok() {
            self.violate(Rule::Recovers, "fetch", output);
        }
        self.await_recovery("SharedName", is_green).await;
        Ok(true)
    }
}
