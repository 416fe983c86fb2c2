//! Problems that only the user can settle. The status must name a flag, and that flag must end the problem.

use anyhow::{Context, Result};
use serde_json::Value;

use super::{
    plan::Signal,
    watch::is_green,
    world::{World, now},
};
use crate::{ledger::Origin, rules::Rule};

const ACCEPT_UID: &str = "--accept-uid";
const KEYS_KEPT_ELSEWHERE: &str = "--keys-kept-elsewhere";

impl World {
    pub async fn start_afresh(&mut self, by_once: bool) -> Result<bool> {
        let began = now();
        if !self.is_predictable() || !self.lose_disks(true).await? {
            return Ok(false);
        }
        let Some(uid) = self.await_advice(ACCEPT_UID).await else { return Ok(true) };
        self.production = self.stray.take().context("no etcd has started")?;
        self.record(&mut self.client().await?, began, Origin::Empty).await?;
        self.watch.log_began = self.ledger.current();
        if by_once {
            self.watch.backups_due += 1;
            let once = self.host.writer("once", &self.production.places[0]);
            let output = self.host.call(&once.with(ACCEPT_UID, uid)).await?;
            if !output.is_ok() {
                self.violate(Rule::Available, "once", output);
            }
        } else {
            self.host.added_flags.insert(ACCEPT_UID, Some(uid));
            self.restart(Signal::Term).await?;
        }
        self.await_recovery(ACCEPT_UID, is_green).await;
        self.write(1).await
    }

    /// Beside an attached configuration, the flag must change nothing.
    pub async fn keep_keys_elsewhere(&mut self) -> Result<bool> {
        if !self.is_predictable() {
            return Ok(false);
        }
        if !self.has_secrets {
            // No backup can repair this, so none is due.
            self.watch.has_fault = true;
            self.has_secrets = true;
            self.write(1).await?;
            self.await_advice(KEYS_KEPT_ELSEWHERE).await;
        }
        self.host.added_flags.insert(KEYS_KEPT_ELSEWHERE, None);
        self.restart(Signal::Term).await?;
        self.await_recovery(KEYS_KEPT_ELSEWHERE, is_green).await;
        Ok(true)
    }

    /// Waits for a problem that names the flag, and returns the word after it.
    async fn await_advice(&mut self, flag: &str) -> Option<String> {
        let status = self.await_status(|status| word_after(flag, status).is_some()).await;
        let word = word_after(flag, &status);
        if word.is_none() {
            self.violate(Rule::Explained, flag, format!("no problem names the flag: {status}"));
        }
        word
    }
}

fn word_after(flag: &str, status: &Value) -> Option<String> {
    let mut problems = status["problems"].as_array()?.iter();
    let (_, rest) = problems.find_map(|it| it["message"].as_str()?.split_once(flag))?;
    Some(rest.split_whitespace().next().unwrap_or_default().to_owned())
}
