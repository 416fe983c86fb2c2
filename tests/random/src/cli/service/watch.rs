//! Watches the status and the number of backups, as a user's monitoring would.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::Value;
use testbed::TIMEOUT;

use super::{
    plan::{Feature, Signal},
    world::World,
};
use crate::{
    cli::{folders::files, http, store::part_of},
    plan::{Part, Which},
    rules::Rule,
};

pub const POLL: Duration = Duration::from_secs(2);
/// A status promises a recovery once it has been green for two minutes. The rest is for a busy machine.
pub const PROMISE: Duration = Duration::from_secs(135);
/// A status that keeps changing for this long promises nothing.
const LIMIT: Duration = Duration::from_mins(6);
/// The least time between two backups that repair something.
const REPAIR_INTERVAL: Duration = Duration::from_mins(5);
const WRITE_INTERVAL: Duration = Duration::from_secs(10);
/// For how long, and how often, the tester looks at a new process that must not turn green.
const STARTUP: Duration = Duration::from_secs(20);
pub const STARTUP_POLL: Duration = Duration::from_millis(100);
/// What is true while etcd is down.
const OUTAGE_REASONS: [&str; 2] = ["EtcdUnreachable", "LogFailing"];

pub fn is_green(status: &Value) -> bool {
    status["ready"] == true && status["problems"].as_array().is_some_and(Vec::is_empty)
}

/// Whether the status is green, and no check or backup is outstanding.
pub fn is_proven(status: &Value) -> bool {
    is_green(status) && status["pending"].as_array().is_none_or(Vec::is_empty)
}

impl World {
    /// After a fault, the tester cannot tell what the status must say next.
    pub fn is_predictable(&self) -> bool {
        !self.watch.has_fault
    }

    /// From now on, the status may report a problem, and one more backup may repair it.
    pub fn note_fault(&mut self) {
        self.watch.has_fault = true;
        self.watch.backups_due += 1;
    }

    /// The only fault has ended, so the rules of a healthy installation apply again.
    pub fn end_fault(&mut self) {
        self.watch.has_fault = false;
        self.watch.backups_due = self.watch.backups_due.max(self.watch.backups.len() as u64);
    }

    pub fn note_outage(&mut self) {
        self.watch.last_outage = Some(Instant::now());
        // Without a logged change to compare, nobody can tell an outage from a restore.
        let has_change =
            self.has(Feature::ChangeLog) && self.ledger.current() > self.watch.log_began;
        self.watch.backups_due += u64::from(!has_change);
    }

    /// Returns the status, which is null if the service does not answer, and checks the rule `Quiet`.
    pub async fn look(&mut self) -> Value {
        let status = http::json(self.host.health, "GET /status").await.unwrap_or_default();
        let problems = &status["problems"];
        let reasons = problems.as_array().into_iter().flatten();
        let reasons: Vec<_> =
            reasons.filter_map(|it| Some(it["reason"].as_str()?.to_owned())).collect();
        if reasons != self.watch.last_reasons {
            println!("the problems after {:.0?}: {problems}", self.began.elapsed());
        }
        let was_down = self.watch.last_outage.is_some_and(|it| it.elapsed() < TIMEOUT);
        let is_true = |reason: &String| was_down && OUTAGE_REASONS.contains(&reason.as_str());
        if !self.watch.has_fault && !reasons.iter().all(is_true) {
            self.violate(Rule::Quiet, "alarm", format!("nothing is wrong, but it says {problems}"));
        }
        self.watch.last_reasons = reasons;
        self.count_backups();
        status
    }

    fn count_backups(&mut self) {
        let stored = files(&self.host.store(Which::First).join("v1")).into_iter();
        let watch = &mut self.watch;
        watch.backups.extend(stored.filter(|it| part_of(it) == Some(Part::Manifest)));
        let repairs = self.began.elapsed().as_secs() / REPAIR_INTERVAL.as_secs();
        let due = watch.backups_due + if watch.has_fault { repairs } else { 0 };
        if watch.backups.len() as u64 > due {
            let details = format!("{due} backups were due, but it took {:?}", watch.backups);
            self.violate(Rule::Quiet, "backups", details);
        }
    }

    pub async fn idle(&mut self, time: Duration) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < time {
            tokio::time::sleep(POLL).await;
            self.look().await;
        }
        if self.has_exited()? && !self.watch.has_fault {
            self.violate(Rule::Available, "service", "it has exited");
        }
        Ok(())
    }

    pub fn has_exited(&mut self) -> Result<bool> {
        let Some(service) = &mut self.service else { return Ok(true) };
        Ok(service.try_wait()?.is_some())
    }

    pub async fn await_recovery(&mut self, subject: &str, is_well: fn(&Value) -> bool) {
        let status = self.await_status(is_well).await;
        if is_well(&status) {
            self.end_fault();
        } else {
            self.violate(Rule::Recovers, subject, format!("the status is not green: {status}"));
        }
    }

    /// Returns the first status that fits, or the last one when the time is up.
    pub async fn await_status(&mut self, fits: impl Fn(&Value) -> bool) -> Value {
        let start = Instant::now();
        loop {
            let status = self.look().await;
            if fits(&status) || start.elapsed() > PROMISE {
                return status;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Restarts the service while the cause of a problem lasts, and checks the rule `Lasting`.
    pub async fn restart_during(&mut self, reason: &str, signal: Signal) -> Result<()> {
        self.stop(signal).await?;
        self.launch(&self.host.binaries.clone())?;
        let start = Instant::now();
        loop {
            let status = self.look().await;
            let is_reported = self.watch.last_reasons.iter().any(|it| it == reason);
            if is_reported && start.elapsed() > STARTUP {
                return Ok(());
            }
            if is_proven(&status) || start.elapsed() > PROMISE {
                self.violate(
                    Rule::Lasting,
                    reason,
                    format!("the cause lasts, but it says {status}"),
                );
                return Ok(());
            }
            tokio::time::sleep(STARTUP_POLL).await;
        }
    }

    /// Returns the status once it has been green for long enough, or `None` if it does not stay green.
    pub async fn await_promise(&mut self, is_busy: bool) -> Result<Option<Value>> {
        let start = Instant::now();
        let (mut green_since, mut last_write) = (start, start);
        loop {
            let status = self.look().await;
            if !is_green(&status) {
                green_since = Instant::now();
            }
            if green_since.elapsed() > PROMISE {
                println!("the status is green: {status}");
                return Ok(Some(status));
            }
            if start.elapsed() > if is_green(&status) { LIMIT } else { PROMISE } {
                println!("the status promises nothing: {status}");
                if !self.watch.has_fault {
                    self.violate(Rule::Quiet, "status", format!("it is not green: {status}"));
                }
                return Ok(None);
            }
            if is_busy && last_write.elapsed() > WRITE_INTERVAL {
                self.write(1).await?;
                last_write = Instant::now();
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
