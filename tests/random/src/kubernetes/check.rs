//! The central rule: a healthy status means that the data survives the loss of all members.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{
    plan::Store,
    settle::{LIMIT, NOTICE, POLL},
    view::View,
    world::{Fault, World},
};
use crate::rules::Rule;

/// The manual allows two seconds, and up to a minute until the status says that the log is behind. The rest is for
/// a busy machine.
const LOG_WINDOW: Duration = Duration::from_secs(30);
/// The manual allows 30 seconds and a round of copying.
const COPY_WINDOW: Duration = Duration::from_secs(75);
/// The status reports a copy that holds backups and then hangs or refuses only after this long.
const COPY_LAG: Duration = Duration::from_mins(15);
const DRILL_AGAIN: Duration = Duration::from_secs(90);

impl World<'_> {
    /// Is skipped only if a fault remains that holds up the operator, or that the status reports.
    pub async fn check(&mut self, with_store: bool) -> Result<bool> {
        let with_store = with_store && self.has("/backup/copy");
        let healthy = self.await_promise(with_store).await?;
        self.ask_for_forecast().await?;
        let Some(view) = healthy else { return Ok(false) };
        let with_store = with_store && self.has("/backup/copy") && !self.may_copy_lag(&view);
        self.begin_check(&view).await?;
        let allowed = self.work.may_serve.clone();
        let is_emptied = with_store && self.empty(Store::First).await?;
        self.work.may_serve = allowed;
        self.work.may_wait = false;
        let members = self.objects.members(&self.uid).await?;
        self.destroy(&members, true).await?;
        self.settle().await?;
        self.is_exposed = is_emptied;
        Ok(true)
    }

    /// Ends all work, and waits until the status has been healthy for the window of the first store or the copy.
    pub async fn await_promise(&mut self, of_copy: bool) -> Result<Option<View>> {
        self.await_health(if of_copy { COPY_WINDOW } else { LOG_WINDOW }).await
    }

    /// Ends all work, and waits until the status has been healthy for `window`.
    pub async fn await_health(&mut self, window: Duration) -> Result<Option<View>> {
        // These only delay a recovery. Every fault that threatens the data stays.
        let had_quota = self.lift_quota().await?;
        if self.resume().await? || had_quota || !self.is_at_rest() {
            self.begin_work();
            self.settle().await?;
        }
        // The status is not healthy while it asks for the approval.
        if self.approve().await? {
            self.begin_work();
            self.settle().await?;
        }
        if !self.is_at_rest() {
            return Ok(None);
        }
        self.stays_healthy(window).await
    }

    /// Allows the next loss to cost only what was written within the window that began with `view`.
    pub async fn begin_check(&mut self, view: &View) -> Result<()> {
        self.observe().await?;
        let promised =
            if self.has("/backup/changeLog") { i64::MAX } else { view.backed_up_revision() };
        self.begin_work();
        self.work.is_check = true;
        self.work.may_serve.extend(self.states_back_to(promised));
        // This one is within the window, so it may or may not come back.
        self.write(1).await.map(drop)
    }

    fn may_copy_lag(&self, view: &View) -> bool {
        let obstacles = [Fault::Hang, Fault::Credentials(Store::Copy)];
        let is_failing = obstacles.iter().any(|it| self.faults.contains(it));
        let backups = view.status()["backupServiceStatus"]["copy"]["backups"].as_i64();
        let is_recent = self.last_fault.is_some_and(|it| it.elapsed() < COPY_LAG);
        is_failing && is_recent && backups.is_some_and(|count| count > 0)
    }

    /// Waits until the status has had the time to notice the last fault, and has been healthy for `window`. Returns
    /// the status at the start of that window.
    pub async fn stays_healthy(&mut self, window: Duration) -> Result<Option<View>> {
        let start = Instant::now();
        let mut last_drill = None::<Instant>;
        let mut healthy: Option<(Instant, View)> = None;
        loop {
            let view = self.look().await?;
            self.acknowledge_loss(&view).await?;
            let has_noticed = self.last_fault.is_none_or(|it| it.elapsed() > NOTICE);
            // A recreated or rehearsed cluster may report later data. The tester has read that, and does not want it.
            let has_namesake = self.born > 0 || self.is_rehearsed();
            if view.is_healthy() && (has_namesake || !view.names_later_data()) {
                let (since, first) = healthy.take().unwrap_or((Instant::now(), view));
                if has_noticed && since.elapsed() >= window {
                    return Ok(Some(first));
                }
                healthy = Some((since, first));
            } else if has_noticed && !self.faults.is_empty() {
                return Ok(None);
            } else if start.elapsed() > LIMIT {
                let details = "the status does not become healthy, although no fault remains";
                return self.fail(Rule::Recovers, "status", details);
            } else {
                healthy = None;
                // A drill that a fault has spoiled is repeated only after an hour.
                let is_unproven = view.condition("RestoreProven")["status"] == "False";
                if is_unproven && last_drill.is_none_or(|it| it.elapsed() > DRILL_AGAIN) {
                    self.drill().await?;
                    last_drill = Some(Instant::now());
                }
            }
            tokio::time::sleep(POLL * 2).await;
        }
    }
}
