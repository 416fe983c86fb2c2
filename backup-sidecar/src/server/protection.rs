//! Keeps the copy up to date and watches the encryption keys, in a task of its own. So a slow copy delays neither
//! backups, nor the change log, nor retention.

mod copying;
mod keys;
mod rounds;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::{CopyReport, store_identity};
use archive::stores::location::StoreUrl;
use encryption::Keys;
use prometheus_client::registry::Registry;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::settings::{Settings, opener};
use crate::checks::Subject;
use crate::clock::Clock;
use crate::cluster_archive::{ClusterArchive, both::CopyArchive};
use crate::error::Usage;
use crate::scheduler::{Command, SharedState};
use copying::{Activity, CopySettings, Copying};
use keys::KeySurvey;

/// How often the copy is brought up to date.
const COPY_INTERVAL: Duration = Duration::from_secs(30);
/// The keys are surveyed after each backup or round of the copy, and this often.
const SURVEY_INTERVAL: Duration = Duration::from_mins(5);
const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The last round before the exit, if the next sidecar will carry on.
const LAST_ROUND: Duration = Duration::from_secs(5);
/// The same after the final backup of a deleted cluster. With a copy, the pod has five minutes to stop.
const FINAL_ROUND: Duration = Duration::from_mins(4);

/// The checked settings of encryption and the copy.
pub(super) struct Protection {
    pub(super) keys: Keys,
    copy: Option<CopySettings>,
    is_read_only: bool,
}

/// The task.
pub(super) struct Running {
    task: JoinHandle<()>,
    stop: CancellationToken,
}

impl Protection {
    pub(super) fn new(
        mut keys: Keys,
        copy_to: Option<&String>,
        is_read_only: bool,
        settings: &Settings,
    ) -> anyhow::Result<Self> {
        let config = &settings.config;
        if let Some(policy) = config.policy.encryption.as_ref().filter(|_| !is_read_only) {
            if keys.is_empty() {
                return Err(Usage("the policy has encryption; pass --key-file".into()).into());
            }
            let escrow = policy.escrow.iter().map(|text| text.parse()).collect::<Result<_, _>>();
            let with_escrow = escrow.and_then(|escrow| keys.with_escrow(escrow));
            keys = with_escrow.map_err(|error| Usage(format!("policy: {error}")))?;
        }
        let copy = copy_to.map(|url| {
            let bad = |problem: String| Usage(format!("--copy-to: {problem}"));
            let target: StoreUrl =
                url.parse().map_err(|error: archive::Error| bad(error.to_string()))?;
            if store_identity(url) == store_identity(&config.store) {
                return Err(bad("this is the first store; name another one".into()).into());
            }
            anyhow::Ok(CopySettings {
                archive: Arc::default(),
                open: opener(url)?,
                url: url.clone(),
                locks: [config.store.parse::<StoreUrl>()?.lock(), target.lock()],
                retention: settings.copy_retention,
                keep_log: settings.change_log.map(|log| log.keep),
            })
        });
        Ok(Self { keys, copy: copy.transpose()?, is_read_only })
    }

    pub(super) fn copy_archive(&self) -> Option<Arc<CopyArchive>> {
        self.copy.as_ref().map(|copy| copy.archive.clone())
    }

    /// For how long the copy locks objects.
    pub(super) fn copy_lock(&self) -> Option<jiff::SignedDuration> {
        let [_, lock] = self.copy.as_ref()?.locks;
        lock
    }

    pub(super) fn start(
        self,
        shared: &SharedState,
        commands: mpsc::Sender<Command>,
        registry: &mut Registry,
    ) -> Running {
        let (stop, shared) = (CancellationToken::new(), shared.clone());
        if self.copy.is_some() {
            // A restore learns from the status that there is a copy.
            shared.status.update_protection(|report| report.copy = Some(CopyReport::default()));
            shared.checks.begin(Subject::Copy);
        }
        if !self.keys.is_empty() {
            shared.checks.begin(Subject::Keys);
        }
        let registry = (!self.is_read_only).then_some(registry);
        let copying = self.copy.map(|settings| {
            Copying::new(settings, shared.clone(), commands, registry, Clock::system())
        });
        let task = Task { shared, copying, keys: self.keys, is_read_only: self.is_read_only };
        Running { task: tokio::spawn(Box::pin(task.run(stop.clone()))), stop }
    }
}

impl Running {
    /// Returns only if the task ends although it was not stopped.
    pub(super) async fn crashed(&mut self) {
        drop((&mut self.task).await);
    }

    /// Runs a last round, so that the copy has the last backup and the last changes.
    pub(super) async fn finish(self) {
        self.stop.cancel();
        drop(self.task.await);
    }
}

struct Task {
    shared: SharedState,
    copying: Option<Copying>,
    keys: Keys,
    is_read_only: bool,
}

impl Task {
    async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(Box::pin(self.repeat())).await;
        let first = self.shared.archive.get().cloned().filter(|_| !self.is_read_only);
        let Some((copying, first)) = self.copying.as_mut().zip(first) else { return };
        let is_final = timeout(LAST_ROUND, first.catalog_of(None)).await.ok().and_then(Result::ok);
        let is_final = is_final
            .is_some_and(|it| it.backups.first().is_some_and(|it| it.stored.reason == "final"));
        let limit = if is_final { FINAL_ROUND } else { LAST_ROUND };
        if timeout(limit, Box::pin(copying.round(&first))).await.is_err() {
            tracing::warn!("stopping before the copy is up to date");
        }
    }

    async fn repeat(&mut self) {
        let first = self.first_store().await;
        if self.is_read_only || self.copying.is_none() && self.keys.is_empty() {
            if let Some(copying) = &self.copying {
                while copying.open(&first).await.is_err() {
                    sleep(LAST_ROUND).await;
                }
            }
            return std::future::pending().await;
        }
        let mut survey = KeySurvey::new(self.keys.clone());
        let mut next_survey = Instant::now();
        loop {
            let seen = self.backups();
            let is_idle = match &mut self.copying {
                Some(copying) => Box::pin(copying.keep_up(&first)).await == Activity::Idle,
                None => false,
            };
            let copy = self.shared.copy.as_ref().map(|copy| copy.archive.get());
            // A survey that has failed is repeated after this time too.
            let mut interval = COPY_INTERVAL;
            if (!is_idle || Instant::now() >= next_survey)
                && let Some((keys, problem)) = Box::pin(survey.run(&first, copy)).await
            {
                next_survey = Instant::now() + SURVEY_INTERVAL;
                self.shared
                    .status
                    .update_protection(|report| (report.keys, report.problem) = (keys, problem));
                self.shared.checks.holds(Subject::Keys);
                if self.copying.is_none() {
                    interval = SURVEY_INTERVAL;
                }
            }
            drop(timeout(interval, self.other_backups(&seen)).await);
        }
    }

    async fn first_store(&self) -> Arc<ClusterArchive> {
        loop {
            match self.shared.archive.get() {
                Some(first) => return first.clone(),
                None => sleep(STORE_CHECK_INTERVAL).await,
            }
        }
    }

    /// The number of backups, and the newest one.
    fn backups(&self) -> (u64, Option<String>) {
        let status = self.shared.status.current();
        (status.backups, status.recent_backup.map(|recent| recent.id))
    }

    async fn other_backups(&self, seen: &(u64, Option<String>)) {
        loop {
            let sequence = self.shared.status.current().sequence;
            if self.backups() != *seen {
                return;
            }
            self.shared.status.wait_for_change(sequence, SURVEY_INTERVAL).await;
        }
    }
}
