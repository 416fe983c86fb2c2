//! Takes and deletes the backups of a log that runs without a scheduler.
//!
//! A piece expires only behind a later backup. So besides the backups that the log orders, one is taken whenever the
//! newest is too old. These backups are deleted when the log starts from a later one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use archive::deleting::retention::Policy;
use archive::formats::layout::ArchivePath;
use archive::formats::manifest::{Encryption, Reason};
use archive::stores::Store;
use archive_reader::{Inventory, LogRule, Reader, Rules};
use etcd::ClusterId;
use futures::FutureExt;
use jiff::{SignedDuration, Timestamp};
use tokio::sync::{Mutex, Notify, mpsc};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{
    snapshots::order_id,
    state::{Stage, State},
};
use crate::backup::EtcdBackup;
use crate::backup::attachments::Renewal;
use crate::backup::job::{BackupJob, BackupOutcome, BackupRunner};
use crate::clock::latch::Latch;
use crate::clock::now;
use crate::error::BackupError;
use crate::lineage::compare;
use crate::lineage::succession::{Review, needs_review};
use crate::retention::{delete_unwanted, key_drop::warning, with_store_time};

/// The pause after a backup that failed doubles from the first to the longest.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_mins(5);
/// How often the age of the backups is checked, at most and at least.
const SHORTEST_CHECK: Duration = Duration::from_secs(1);
const LONGEST_CHECK: Duration = Duration::from_mins(1);
/// How long the exit waits for a comparison of histories.
const REVIEW_AT_EXIT: Duration = Duration::from_secs(3);
/// The log repeats an order until its backup exists. This many completed orders are remembered.
const REMEMBERED: usize = 16;

/// The backups of one archive.
#[derive(Debug)]
pub(crate) struct Backups {
    /// Writes into `archive`.
    pub(crate) runner: EtcdBackup,
    /// Set if the archive is only for this etcd cluster, and the log moves to another archive after a restore.
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) archive: ArchivePath,
    /// How far back every revision stays restorable.
    pub(crate) keep: SignedDuration,
    pub(crate) skips_hold: bool,
    pub(crate) state: State,
    /// The value of `--accept-uid`.
    pub(crate) accepted: Option<String>,
    /// Notified when a backup follows a history that it has not succeeded yet.
    pub(crate) review_due: Notify,
}

impl Backups {
    /// Runs until a backup fails permanently. After `finish` it only tries the remaining orders, and stores changed files.
    pub(crate) async fn run(
        &self,
        orders: mpsc::Receiver<String>,
        finish: &CancellationToken,
    ) -> Result<(), BackupError> {
        let taken = Latch::default();
        let taking = self.take_all(orders, finish).inspect(|_| taken.mark_done());
        tokio::join!(Box::pin(taking), Box::pin(self.review_until(&taken))).0
    }

    /// Compares a new history with the earlier ones. What is left undone at the end is due at the next start.
    async fn review_until(&self, taken: &Latch) {
        let review = Review {
            store: &self.store,
            archive: &self.archive,
            members: &self.runner.members,
            accepted: self.accepted.as_deref(),
        };
        let reviewing = async {
            loop {
                if let Some(problem) = Box::pin(review.list_and_run()).await {
                    tracing::warn!("{problem}");
                }
                tokio::select! {
                    biased;
                    () = self.review_due.notified() => {}
                    () = taken.wait() => return,
                }
            }
        };
        tokio::select! {
            () = reviewing => {}
            () = taken.wait().then(|()| sleep(REVIEW_AT_EXIT)) => {}
        }
    }

    async fn take_all(
        &self,
        orders: mpsc::Receiver<String>,
        finish: &CancellationToken,
    ) -> Result<(), BackupError> {
        // Held during a backup, so that only one runs at a time.
        let turn = Mutex::new(());
        let renewing = async {
            finish.run_until_cancelled(self.renew(&turn)).await;
            std::future::pending::<!>().await
        };
        tokio::select! {
            ended = self.take_ordered(orders, &turn, finish) => ended?,
            never = renewing => match never {},
        }
        // Otherwise `latest` would have the new data with an old file.
        let reader = Reader::of_archive(self.store.clone(), &self.archive);
        self.take_for_new_files(&reader, &mut Renewal::default()).await.map_err(|problem| {
            let message = format!("no backup has the current attachments; run `once`: {problem}");
            BackupError { message, ..problem }
        })
    }

    async fn take_ordered(
        &self,
        mut orders: mpsc::Receiver<String>,
        turn: &Mutex<()>,
        finish: &CancellationToken,
    ) -> Result<(), BackupError> {
        let mut done = VecDeque::<String>::new();
        // The orders that have arrived during the last backup.
        let mut overtaken = 0_usize;
        loop {
            let id = tokio::select! {
                biased;
                Some(id) = orders.recv() => id,
                () = finish.cancelled() => return Ok(()),
            };
            // Maintenance extends the ID of a run's order while it finds no backup, also if that is under way.
            let is_reminder =
                overtaken > 0 && done.front().is_some_and(|last| id.starts_with(last));
            overtaken = overtaken.saturating_sub(1);
            if is_reminder || done.contains(&id) {
                continue;
            }
            let _turn = turn.lock().await;
            let mut pause = FIRST_PAUSE;
            while let Err(problem) = self.take(id.clone()).await {
                let message = format!("the backup that the change log needs is failing: {problem}");
                if finish.is_cancelled() || problem.is_final && self.cluster.is_none() {
                    return Err(BackupError { message, ..problem });
                }
                if self.state.is_new_cause(Stage::Backup, problem.reason) {
                    tracing::warn!("{message}");
                }
                self.state.fails(Stage::Backup, message);
                finish.run_until_cancelled(sleep(pause)).await;
                pause = LONGEST_PAUSE.min(pause * 2);
            }
            self.state.works(Stage::Backup);
            done.truncate(REMEMBERED - 1);
            done.push_front(id);
            overtaken = orders.len();
        }
    }

    async fn take(&self, id: String) -> Result<(), BackupError> {
        let (reason, request) = (Reason::OnDemand, Some(id));
        let job = BackupJob { reason, request, member: None, cluster: self.cluster };
        let outcome = self.runner.run(self.store.clone(), job, Arc::default()).await?;
        if let BackupOutcome::Stored { key_drop: Some(key_drop), .. } = &outcome {
            tracing::warn!("{}", warning(key_drop));
        }
        if matches!(outcome, BackupOutcome::Stored { manifest, .. } if needs_review(&manifest)) {
            self.review_due.notify_one();
        }
        Ok(())
    }

    async fn renew(&self, turn: &Mutex<()>) -> ! {
        let pause = interval(self.keep).unsigned_abs().clamp(SHORTEST_CHECK, LONGEST_CHECK);
        let mut retry = FIRST_PAUSE;
        while let Err(problem) = self.take_for_new_keys(turn).await {
            tracing::warn!("no backup has the current key and escrow keys yet: {problem}");
            sleep(retry).await;
            retry = LONGEST_PAUSE.min(retry * 2);
        }
        let reader = Reader::of_archive(self.store.clone(), &self.archive);
        let mut renewal = Renewal::default();
        loop {
            sleep(pause).await;
            let Ok(_turn) = turn.try_lock() else { continue };
            if let Err(problem) = self.take_for_new_files(&reader, &mut renewal).await {
                tracing::warn!("no backup has the current attachments yet: {problem}");
            }
            if let Err(problem) = self.renew_once(&reader, now()).await {
                tracing::warn!("cannot shorten the change log: {problem}");
            }
        }
    }

    /// Only a backup puts a key into escrow, and the log is written with the newest key from its start.
    async fn take_for_new_keys(&self, turn: &Mutex<()>) -> Result<(), BackupError> {
        let keys = self.store.keys();
        if keys.is_empty() {
            return Ok(());
        }
        let _turn = turn.lock().await;
        // Without a readable backup, the log orders one.
        let newest = compare::newest(&*self.store, &self.archive).await?;
        let used = newest.and_then(|manifest| manifest.encryption.into_valid());
        let Some(used) = used else { return Ok(()) };
        let is_same = Some(used.key) == keys.current() && keys.escrow().is_empty();
        if is_same || Encryption::is_current(Some(&used), &keys) {
            return Ok(());
        }
        self.take(order_id("keys")).await
    }

    /// The log does not hold attachments, so a changed file needs a backup.
    async fn take_for_new_files(
        &self,
        reader: &Reader,
        renewal: &mut Renewal,
    ) -> Result<(), BackupError> {
        let files = self.runner.attachments.read().await;
        if files.is_empty() {
            return Ok(());
        }
        let catalog = reader.catalog().await?;
        // Without a readable backup, the log orders one.
        let Some(newest) = catalog.backups.iter().find(|one| one.is_good()) else { return Ok(()) };
        if !renewal.is_due(&files, newest.attachments.as_ref(), &self.store.keys()) {
            return Ok(());
        }
        self.take(order_id("files")).await
    }

    async fn renew_once(&self, reader: &Reader, now: Timestamp) -> Result<(), BackupError> {
        let inventory = reader.inventory().await?;
        let mut listed = inventory.catalog.backups.iter().filter_map(|one| one.listed.as_ref());
        let Some(newest) = listed.find(|one| one.flaw(None).is_none()).map(|one| one.id) else {
            return Ok(());
        };
        let is_old = now.duration_since(newest.start()) >= interval(self.keep);
        // A failed deletion must not prevent the backup, nor the reverse: the store may be full.
        let deleted = self.delete_old(&inventory, now).await;
        if is_old && self.state.status().revision > Some(newest.revision()) {
            self.take(order_id("renewal")).await?;
        }
        Ok(deleted?)
    }

    /// Deletes the log's own backups before the one that it starts from.
    async fn delete_old(&self, inventory: &Inventory, now: Timestamp) -> archive::Result<()> {
        let mut rules = Rules::new(Policy { keep_last: Some(0), ..Policy::default() }, now);
        rules.policy.skips_hold = self.skips_hold;
        rules.log = LogRule::Only(self.keep);
        rules.own_requests = Some(BackupJob::LOG_ORDER);
        // Reading the store's clock needs a write, so the local clock decides first.
        if inventory.decide(&rules).unwanted().is_empty() {
            return Ok(());
        }
        let decision = inventory.decide(&with_store_time(&*self.store, inventory, rules).await?);
        let pruned = delete_unwanted(&*self.store, &decision).await;
        pruned.failed.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }
}

/// How old the newest backup may become. The log is longer than `keep` by up to this time.
fn interval(keep: SignedDuration) -> SignedDuration {
    (keep / 4).max(keep.min(SignedDuration::from_hours(1)))
}
