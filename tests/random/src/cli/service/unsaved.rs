//! Changes that only a backup can store, made while no backup can succeed. The status must not forget them.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{
    plan::{Feature, Restart},
    watch::{PROMISE, STARTUP_POLL, is_proven},
    world::World,
};
use crate::{
    cli::{
        etcd,
        store::{mount_read_only, unmount},
    },
    plan::Which,
    rules::Rule,
};

/// A running process may wait five minutes between two backups for such changes, and then gets two for the next.
const CHANGE_DELAY: Duration = Duration::from_mins(7);

impl World {
    /// etcd's revision stays the same, so that it gives no reason for a backup.
    pub async fn change_during_outage(&mut self, seconds: u16, restart: Restart) -> Result<bool> {
        let compares_users = self.has(Feature::ChangeLog);
        let compares_any = compares_users || self.has(Feature::Attachments);
        if !self.is_predictable() || !compares_any {
            return Ok(false);
        }
        self.note_fault();
        mount_read_only(self.host.store(Which::First))?;
        self.renew_file()?;
        let user = compares_users.then(|| self.name("user"));
        if let Some(user) = &user {
            self.client().await?.user_add(user.as_str(), "password", None).await?;
            self.watch.backups_due += 1;
        }
        self.idle(Duration::from_secs(seconds.into())).await?;
        match restart {
            Restart::Never => {}
            Restart::During(signal) => self.restart_during("Denied", signal).await?,
            Restart::After(signal) => self.stop(signal).await?,
        }
        unmount(self.host.store(Which::First))?;
        if self.service.is_none() {
            self.launch(&self.host.binaries.clone())?;
        }
        if self.await_proof(if restart == Restart::Never { CHANGE_DELAY } else { PROMISE }).await {
            self.judge_changes(user).await?;
            self.end_fault();
        }
        Ok(true)
    }

    /// Looks often, because the next backup would hide that the status has turned green too early.
    async fn await_proof(&mut self, limit: Duration) -> bool {
        let start = Instant::now();
        loop {
            let status = self.look().await;
            if is_proven(&status) {
                println!("nothing is pending after {:.0?}: {status}", start.elapsed());
                return true;
            }
            if start.elapsed() > limit {
                self.violate(Rule::Recovers, "changes", format!("it still says {status}"));
                return false;
            }
            tokio::time::sleep(STARTUP_POLL).await;
        }
    }

    async fn judge_changes(&mut self, user: Option<String>) -> Result<()> {
        let (_, data) = etcd::read(&mut self.client().await?, 0).await?;
        self.judge_files(Duration::ZERO, Which::First, &data).await?;
        let Some(user) = user else { return Ok(()) };
        let mut spare = self.new_spare()?;
        let output = self.fetch_into(&spare, self.printed_fetch(Which::First, "latest")).await?;
        let is_given = output.is_ok() && !output.was_refused();
        let client = if is_given { self.open(&mut spare).await? } else { None };
        let Some(mut client) = client else {
            self.violate(Rule::Protected, "refused", output);
            return Ok(());
        };
        if !etcd::users(&mut client).await?.contains(&user) {
            self.violate(Rule::Protected, "users", format!("{user} is missing: {output}"));
        }
        Ok(())
    }
}
