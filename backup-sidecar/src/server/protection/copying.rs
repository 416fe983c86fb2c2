//! Runs the rounds of the copy, and reports how far it is.

mod lag;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::sidecar_protocol::evidence::OnlyInCopy;
use archive::deleting::retention;
use archive::formats::keyed::Keyed;
use archive::{Error, Result};
use archive_reader::{Backup, Catalog, Inventory};
use jiff::{SignedDuration, Timestamp};
use prometheus_client::registry::Registry;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::rounds::{Need, Rounds, Stored};
use crate::change_log::Locks;
use crate::checks::Subject;
use crate::clock::Clock;
use crate::cluster_archive::{ClusterArchive, both::CopyArchive, needed::Sizes};
use crate::copy::{CheckedAttachments, Copier, Side, Summary};
use crate::retention::delete_discontinued_logs;
use crate::scheduler::{Command, Open, SharedState};
use lag::Lag;

/// A round that takes longer shows up as a lag.
const SLOW: Duration = Duration::from_mins(1);
const LIST_TIMEOUT: Duration = Duration::from_mins(2);
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(30);
const CONFIRMED_FOR: Duration = Duration::from_mins(5);
const CLEANUP_INTERVAL: Duration = Duration::from_hours(1);
/// If the work between two rounds takes longer, a round starts, which reports the lag.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// A change log whose newest piece is younger than this may still be written.
const LOG_IS_ALIVE: SignedDuration = SignedDuration::from_mins(5);

/// What it took to bring the copy up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    Idle,
    Round,
}

pub(super) struct CopySettings {
    pub(super) archive: Arc<CopyArchive>,
    pub(super) open: Open,
    pub(super) url: String,
    /// For how long the first store and the copy lock objects.
    pub(super) locks: [Option<SignedDuration>; 2],
    pub(super) retention: retention::Policy,
    pub(super) keep_log: Option<SignedDuration>,
}

pub(super) struct Copying {
    settings: CopySettings,
    shared: SharedState,
    commands: mpsc::Sender<Command>,
    clock: Clock,
    lag: Lag,
    copier: Option<Copier>,
    rounds: Rounds,
    /// The newest good backup in the copy, if the last round was complete and the store still confirms it.
    newest: Option<Arc<Backup>>,
    /// When the store last returned a byte of it.
    confirmed: Instant,
    /// The pieces that a recovery from the copy reads.
    needed: Sizes,
    /// The time of the newest piece that the last round has found in the first store.
    logged_until: Option<Timestamp>,
    next_cleanup: Instant,
    /// What the last round has warned of.
    warned: Vec<String>,
}

impl Copying {
    pub(super) fn new(
        settings: CopySettings,
        shared: SharedState,
        commands: mpsc::Sender<Command>,
        registry: Option<&mut Registry>,
        clock: Clock,
    ) -> Self {
        let lag = Lag::new(shared.clone(), settings.archive.clone(), registry, clock.clone());
        Self {
            settings,
            shared,
            commands,
            clock,
            lag,
            copier: None,
            rounds: Rounds::new(),
            newest: None,
            confirmed: Instant::now(),
            needed: Sizes::new(),
            logged_until: None,
            next_cleanup: Instant::now(),
            warned: Vec::new(),
        }
    }

    #[cfg(test)]
    pub(super) fn lag_seconds(&self) -> f64 {
        self.lag.gauge.get()
    }

    /// The cluster's archive in the copy.
    pub(super) async fn open(&self, first: &ClusterArchive) -> Result<Arc<ClusterArchive>> {
        let CopySettings { archive, open, url, .. } = &self.settings;
        if let Some(opened) = archive.archive.get() {
            return Ok(opened.clone());
        }
        let store = Keyed::new(open().await?, first.store().keys());
        let opened = ClusterArchive::new(store, first.path().clone(), url, self.clock.clone());
        Ok(archive.archive.get_or_init(|| Arc::new(opened)).clone())
    }

    /// Brings the copy up to date, without listing a store if nothing has changed.
    pub(super) async fn keep_up(&mut self, first: &ClusterArchive) -> Activity {
        let started = self.clock.now();
        let stored = Stored::now(&self.shared);
        let needs_round = self.settings.archive.needs_round.swap(false, Ordering::Relaxed);
        if !needs_round
            && timeout(CHECK_TIMEOUT, Box::pin(self.without_round(&stored))).await == Ok(Some(()))
        {
            self.lag.complete_until(started);
            self.rounds.skipped(stored);
            return Activity::Idle;
        }
        Box::pin(self.round(first)).await;
        // Only a listing shows the pieces of another process, such as `follow`.
        let is_alive = |time| started.duration_since(time) < LOG_IS_ALIVE;
        let has_other_writer = stored.piece.is_none() && self.logged_until.is_some_and(is_alive);
        self.rounds.ended((self.newest.is_some() && !has_other_writer).then_some(stored));
        Activity::Round
    }

    /// Checks that the copy still has what a recovery needs, and adds the piece of an idle log. `None` if that is
    /// not enough, or fails.
    async fn without_round(&mut self, stored: &Stored) -> Option<()> {
        let piece = match self.rounds.need(stored) {
            Need::Round => return None,
            Need::Piece(step) => Some(step),
            Need::Nothing => None,
        };
        let (copier, copy) = (self.copier.as_ref()?, self.settings.archive.open().ok()?);
        let newest = self.newest.take()?;
        self.newest = Some(copy.has_objects(&newest).await.then_some(newest)?);
        self.confirmed = Instant::now();
        copy.has_pieces(&self.needed).await.then_some(())?;
        let Some(step) = piece else { return Some(()) };
        copy.store().head(&step.run.info(copy.path()).ok()?).await.ok()?;
        copier.empty_piece(step).await.then_some(())
    }

    pub(super) async fn round(&mut self, first: &ClusterArchive) {
        let clock = self.clock.clone();
        let (started, stored) = (clock.now(), Stored::now(&self.shared));
        let first_listing = Box::pin(self.list_once(first)).await;
        let (shared, lag) = (self.shared.clone(), self.lag.clone());
        let slow = async {
            loop {
                sleep(SLOW).await;
                lag.report(None);
                Box::pin(lag.find_start(first)).await;
            }
        };
        if let Err(error) = first_listing {
            lag.report(Some(error.to_string()));
        }
        let mut outcome = tokio::select! {
            outcome = Box::pin(self.copy(first)) => outcome,
            never = slow => never,
        };
        let listed: Option<Vec<_>> = self.list(LIST_TIMEOUT).await.ok().map(|catalog| {
            let own =
                catalog.backups.iter().filter(|one| one.archive == *first.path() && one.is_good());
            own.cloned().collect()
        });
        let newest = listed.iter().flatten().next().cloned();
        let is_due = self.newest.is_none() || self.confirmed.elapsed() > CONFIRMED_FOR;
        if let Some(newest) = newest.as_ref().filter(|_| is_due && outcome.is_ok()) {
            self.confirmed = Instant::now();
            outcome = Box::pin(self.check_readable(newest)).await;
        }
        self.newest = newest.filter(|_| outcome.is_ok());
        let has_backups = listed.as_ref().is_some_and(|all| !all.is_empty());
        let listed = listed.map(|all| all.iter().map(|one| one.id.to_string()).collect());
        // What was stored during a slow round has been waiting since then.
        let took = clock.now().duration_since(started).unsigned_abs();
        let still_lags = took > SLOW && Stored::now(&shared).data() != stored.data();
        match &outcome {
            Ok(()) => {
                lag.complete_until(started);
                lag.gauge.set(if still_lags { took.as_secs_f64() } else { 0.0 });
            }
            Err(error) => {
                tracing::warn!(reason = error.reason(), "the copy is not up to date: {error}");
                lag.report(Some(error.to_string()));
            }
        }
        shared.status.update_protection(|report| {
            let copy = report.copy.get_or_insert_default();
            copy.backups = listed.or(copy.backups.take());
            if outcome.is_ok() {
                (copy.behind_since, copy.problem) = (still_lags.then_some(started), None);
                copy.is_start_unknown = false;
            }
        });
        shared.checks.holds(Subject::Copy);
        if has_backups {
            Box::pin(lag.find_start(first)).await;
        }
    }

    /// The first round may take long, or hang. The status must not wait for it to say that the copy is of no use.
    async fn list_once(&mut self, first: &ClusterArchive) -> Result<()> {
        if self.settings.archive.last_listed().is_some() {
            return Ok(());
        }
        self.open(first).await?;
        self.list(FIRST_LIST_TIMEOUT).await.map(drop)
    }

    /// A listing does not show that an object has moved to an archive tier.
    async fn check_readable(&self, newest: &Backup) -> Result<()> {
        let reading = timeout(CHECK_TIMEOUT, self.settings.archive.open()?.withheld(newest)).await;
        let withheld =
            reading.unwrap_or_else(|_| Err(Error::Timeout("reading the copy".into())))?;
        withheld.map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Lists the copy. The scheduler counts the backups of earlier clusters in both stores.
    async fn list(&self, limit: Duration) -> Result<Catalog> {
        let copy = &self.settings.archive;
        let earlier = copy.earlier();
        let listed = copy.refresh(limit).await;
        if copy.earlier() != earlier {
            drop(self.commands.try_send(Command::BackupsChanged));
        }
        listed
    }

    async fn copy(&mut self, first: &ClusterArchive) -> Result<()> {
        let (copy, mut done) = (self.open(first).await?, Summary::default());
        let CopySettings { locks: [own_lock, lock], retention, keep_log, .. } = self.settings;
        let clock = &self.clock;
        let side = |archive: &ClusterArchive, lock| Side {
            store: archive.keyed().clone(),
            reader: archive.reader_of(archive.path().uid()),
            lock,
            clock: clock.clone(),
        };
        let copier = self.copier.get_or_insert_with(|| Copier {
            from: side(first, own_lock),
            to: side(&copy, lock),
            archive: first.path().clone(),
            retention: Some(retention),
            keep_log,
            locks: Locks::default(),
            attachments: CheckedAttachments::default(),
            listed: Inventory::default(),
        });
        let outcome = Box::pin(copier.round(&mut done)).await;
        self.logged_until = done.logged_until;
        self.needed = std::mem::take(&mut done.needed);
        let Summary { backups, pieces, repaired, deleted, skipped, warnings, lacking, .. } = done;
        if backups + repaired > 0 || deleted > 0 {
            tracing::info!(backups, pieces, repaired, deleted, "the copy was updated");
        }
        let warned = [skipped, warnings].concat();
        let new = warned
            .iter()
            .filter(|why| !self.warned.contains(why))
            .inspect(|why| tracing::warn!("{why}"));
        if new.count() > 0 || repaired > 0 {
            // The scheduler also lists the backups each hour.
            drop(self.commands.try_send(Command::BackupsChanged));
        }
        self.warned = warned;
        outcome?;
        self.report_only_in_copy(done.only_in_copy);
        if let Err(error) = self.clean_up(&copy).await {
            tracing::warn!(
                reason = error.reason(),
                "cannot remove leftovers from the copy: {error}"
            );
        }
        lacking.map_or(Ok(()), |(_, detail)| Err(Error::Other { what: "copying".into(), detail }))
    }

    fn report_only_in_copy(&self, revision: Option<u64>) {
        let now = self.clock.now();
        self.shared.status.update_evidence(|evidence| {
            let since = evidence.only_in_copy.map_or(now, |known| known.since);
            evidence.only_in_copy =
                revision.map(|revision| OnlyInCopy { revision: revision.cast_signed(), since });
        });
    }

    async fn clean_up(&mut self, copy: &ClusterArchive) -> Result<(), Error> {
        if Instant::now() < self.next_cleanup {
            return Ok(());
        }
        self.next_cleanup = Instant::now() + CLEANUP_INTERVAL;
        let inventory = copy.inventory().await?;
        let is_written = self.settings.keep_log.is_some();
        let now = self.clock.now();
        delete_discontinued_logs(copy.keyed(), copy.path(), &inventory, is_written, now).await?;
        copy.remove_abandoned(now).await.map(drop)
    }
}
