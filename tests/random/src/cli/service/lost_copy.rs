//! The copy's folder is missing across a restart. The new process must not date the lag from its own start.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::Result;

use super::{
    plan::{Feature, Signal},
    watch::is_proven,
    world::World,
};
use crate::{cli::http, plan::Which, rules::Rule};

const METRIC: &str = "etcd_backup_copy_lag_seconds ";
/// The copy has lacked a backup for this long when the service starts.
const DOWNTIME: Duration = Duration::from_secs(10);

impl World {
    pub async fn lose_copy(&mut self, signal: Signal) -> Result<bool> {
        if !self.is_predictable() || !self.has(Feature::Copy) {
            return Ok(false);
        }
        self.stop(signal).await?;
        self.back_up().await?;
        let stored = Instant::now();
        self.note_fault();
        let folder = self.host.store(Which::Second).to_owned();
        let away = self.new_path("unmounted");
        fs::rename(&folder, &away)?;
        tokio::time::sleep(DOWNTIME).await;

        let least = stored.elapsed().as_secs_f64();
        self.restart_during("CopyBehind", signal).await?;
        let metrics = http::text(self.host.health, "GET /metrics").await.unwrap_or_default();
        let lag = metrics.lines().find_map(|line| line.strip_prefix(METRIC)?.parse::<f64>().ok());
        if lag.is_none_or(|lag| lag < least) {
            let details = format!("the copy has lagged for {least:.0} s, but it says {lag:?}");
            self.violate(Rule::Lasting, "lag", details);
        }

        fs::rename(away, folder)?;
        self.await_recovery("copy", is_proven).await;
        Ok(true)
    }
}
