//! Merges small pieces, locks the others, deletes old ones, and computes since when every revision is restorable.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use archive::Error;
use archive::deleting::log::{Expired, LONGEST, Reach};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::{self, Run, RunInfo, Step};
use archive::listing::inventory::{Contents, Usability};
use archive::stores::Store;
use archive::writing::places;
use archive_reader::{Inventory, Reader};
use futures::FutureExt;
use jiff::{SignedDuration, Timestamp};
use tokio::time::{sleep, timeout};

use super::{merge, overload::Overloads, snapshots::BackupRequests, state::State};
use crate::checks::Subject;
use crate::clock::now;
use crate::cluster_archive::merged::{steps, without_false_merges, without_merged};
use crate::retention::or_last_write;
use locks::Locks;

pub(super) mod locks;

/// How often maintenance runs.
const INTERVAL: Duration = Duration::from_mins(10);
/// The pause after a failure, or while the log has no backup to start from.
const RETRY: Duration = Duration::from_secs(30);
/// Timeout for one round. Thousands of pieces take minutes.
const TIMEOUT: Duration = Duration::from_mins(10);
/// A backup up to this age can make another one unnecessary after a deletion.
const NEW_BACKUP_AGE: SignedDuration = SignedDuration::from_mins(2);
/// The most compressed bytes of log that a restore should read. That is about 4 GiB uncompressed.
const LARGEST: u64 = 1 << 30;
/// The most pieces with changes that stay beyond `keep` for lack of a newer backup. A busy etcd takes two weeks for
/// that many, so a weekly schedule gets no extra backup.
const MOST_OVERDUE: usize = 2000;
/// The pieces of another writer are merged after that writer has been idle for this long.
const ENDED: SignedDuration = SignedDuration::from_mins(10);
/// How long the previous pod may keep writing after its replacement has started.
const REPLACED: SignedDuration = SignedDuration::from_mins(5);

/// Merges and deletes the stored pieces.
#[derive(Debug)]
pub(super) struct Maintenance {
    pub(super) store: Arc<dyn Store>,
    pub(super) archive: ArchivePath,
    pub(super) state: State,
    pub(super) snapshots: BackupRequests,
    pub(super) keep: SignedDuration,
    /// For how long the store locks pieces.
    pub(super) lock: Option<SignedDuration>,
    /// Of the archive.
    pub(super) reader: Reader,
    /// The merged pieces that were read back while their parts still existed.
    pub(super) whole: tokio::sync::Mutex<BTreeSet<Step>>,
}

impl Maintenance {
    pub(super) async fn run(self) {
        tokio::select! {
            never = Box::pin(self.repeat()) => match never {},
            never = self.back_up_after_deletions() => match never {},
            never = self.back_up_after_interruptions() => match never {},
        }
    }

    /// An etcd that keeps pausing gets these backups less and less often, but always one after its last pause.
    async fn back_up_after_interruptions(&self) -> ! {
        let mut recent = Overloads::default();
        loop {
            self.state.unchecked.notified().await;
            if let Some(pause) = recent.pause() {
                self.state.checks.begin(Subject::History);
                sleep(pause).await;
                self.state.unchecked.notified().now_or_never();
            }
            recent.record();
            self.snapshots.order_now("unchecked");
            self.state.checks.holds(Subject::History);
        }
    }

    /// Whatever has deleted `run.json` may have deleted pieces, and the log cannot be restored across that gap.
    async fn back_up_after_deletions(&self) -> ! {
        loop {
            self.state.next_deletion().await;
            if !self.has_new_backup_that_reaches_the_end().await {
                self.snapshots.order_now("deleted");
            }
        }
    }

    /// Whether a scheduler has just taken a backup from which the rest of the log can be restored, as it does when it
    /// finds the store emptied. An older backup does not count, because a lifecycle rule may delete it next. False if
    /// the store does not answer.
    async fn has_new_backup_that_reaches_the_end(&self) -> bool {
        let is_new = |id: &BackupId| now().duration_since(id.start()).abs() <= NEW_BACKUP_AGE;
        let newest = *self.state.newest_backup.borrow();
        let Some(id) = newest.filter(is_new) else { return false };
        let Some(stored_revision) = self.state.status().revision else { return false };
        let Ok(Ok(mut inventory)) = timeout(RETRY, self.reader.inventory()).await else {
            return false;
        };
        // The last report may be from while `run.json` was missing.
        self.report_reach(&inventory);
        inventory.catalog.backups.retain(|backup| backup.id == id && backup.is_good());
        let Some(backup) = inventory.catalog.backups.first() else { return false };
        // `reach` checks that the run which is being written continues this backup, but sees only the remaining pieces.
        let is_continued = inventory.reach(&self.archive).since.is_some();
        let restored = inventory.latest_from(backup);
        is_continued && restored.is_some_and(|(revision, _)| revision >= stored_revision)
    }

    async fn repeat(&self) -> ! {
        let mut locks = Locks::default();
        loop {
            let done = timeout(TIMEOUT, self.maintain(&mut locks)).await;
            let done =
                done.unwrap_or_else(|_| Err(Error::Timeout("maintaining the log".into()).into()));
            if let Err(error) = &done {
                tracing::warn!(
                    reason = error.reason(),
                    "maintenance of the change log failed: {error}"
                );
            }
            tokio::select! {
                () = self.pause(done.is_ok()) => {}
                never = self.report_after_backups() => match never {},
            }
        }
    }

    /// Short after a failure, or if the backup that the log starts from does not exist yet.
    async fn pause(&self, has_succeeded: bool) {
        if has_succeeded && self.state.status().since.is_some() {
            tokio::select! {
                () = sleep(INTERVAL) => return,
                () = self.state.restarted() => {}
            }
        }
        sleep(RETRY).await;
    }

    /// A backup that the log has ordered makes it restorable, and the status must not wait for the next round.
    async fn report_after_backups(&self) -> ! {
        loop {
            self.state.next_backup().await;
            // The next round reports a store that fails.
            if let Ok(inventory) = self.reader.inventory().await {
                self.report_reach(&inventory);
            }
        }
    }

    /// Puts the restorable range into the status, and returns it.
    fn report_reach(&self, inventory: &Inventory) -> Reach {
        let mut reach = inventory.reach(&self.archive);
        // The log between older backups has expired.
        let border = self.border(now());
        reach.holes.retain(|hole| hole.to > border);
        let newest_run = self.runs(inventory).last().map(|run| run.id);
        self.state.set_reach(&reach, newest_run);
        reach
    }

    /// The oldest time that is kept, by the clock that names pieces and backups.
    fn border(&self, now: Timestamp) -> Timestamp {
        now.checked_sub(self.keep).unwrap_or(Timestamp::MIN)
    }

    async fn maintain(&self, locks: &mut Locks) -> log::Result<()> {
        let inventory = self.reader.inventory().await?;
        let runs = self.runs(&inventory);
        let reach = self.report_reach(&inventory);
        self.restart_after_boundary(&runs);
        self.order_backup(&inventory, &runs, reach.since.is_some(), now());
        let compared = self.compare(&runs).await;
        let before = now();
        let present = archive::listing::log::now(&*self.store, &self.archive, before).await;
        if let Ok(present) = present {
            // A slow store may have read its clock at any time during the request.
            let nearest = present.min(now()).max(before);
            self.state.set_clock_ahead(nearest.duration_since(present));
        }
        let present = or_last_write(present, &inventory)?;
        let expired = inventory.expired(&self.archive, self.keep, present);
        expired.delete(&*self.store, &self.archive).await?;
        let inventory =
            if expired.pieces.is_empty() { inventory } else { self.reader.inventory().await? };
        let mut runs = self.runs(&inventory);
        // Expired pieces that are still locked are not merged, which would start their retention again.
        let expired: BTreeSet<_> = expired.pieces.into_iter().collect();
        for Run { id, pieces, .. } in &mut runs {
            pieces.retain(|it| !expired.contains(&Step { piece: it.name, run: *id }));
        }
        let (runs, unneeded) = self.merge(runs, present).await?;
        if let Some(lock) = self.lock {
            // A missing permission must not stop the deletions.
            if let Err(error) =
                locks.extend(&*self.store, &self.archive, &runs, lock, present).await
            {
                tracing::warn!(
                    reason = error.reason(),
                    "parts of the change log are not locked: {error}"
                );
            }
        }
        unneeded.delete(&*self.store, &self.archive).await?;
        compared
    }

    fn runs(&self, inventory: &Inventory) -> Vec<Run> {
        inventory.archives.get(&self.archive).map_or_default(Contents::listed_runs)
    }

    /// Has the log restarted if a backup of another etcd has begun a new history after this writer's run. Later backups
    /// belong to that history, so no restore would apply the run to them. A second writer's run does not
    /// count, or the two would keep restarting each other.
    fn restart_after_boundary(&self, runs: &[Run]) {
        let (Some(own), Some(last)) = (self.state.status().run, runs.last()) else { return };
        // Writers mark their runs as `clock_checked`. Older runs lack that mark, but have pieces.
        let is_of_backup = |info: &RunInfo| !info.is_clock_checked && last.pieces.is_empty();
        let is_boundary =
            last.info.as_ref().is_some_and(|info| info.is_other_history && is_of_backup(info));
        if last.id > own && is_boundary {
            self.state.boundary.send_replace(Some(last.id));
        }
    }

    /// Reports two writers that disagree. A piece that cannot be read must not stop the rest of the work.
    async fn compare(&self, runs: &[Run]) -> log::Result<()> {
        match places::conflict(&*self.store, &self.archive, runs).await {
            Ok(conflict) => self.state.set_conflict(conflict.inspect(|it| tracing::error!("{it}"))),
            Err(log::Error::Store(error)) if Usability::of(&error).is_none() => {
                return Err(error.into());
            }
            Err(error) => tracing::warn!("cannot compare the runs of the change log: {error}"),
        }
        self.state.checks.holds(Subject::Writers);
        Ok(())
    }

    /// Orders a backup if none leads to the end of the log, or if the log has grown too long since the newest one.
    fn order_backup(
        &self,
        inventory: &Inventory,
        runs: &[Run],
        is_restorable: bool,
        now: Timestamp,
    ) {
        let Some(run) = runs.last() else { return };
        let usable = inventory.backups_of(&self.archive).filter(|backup| backup.is_good());
        let newest = usable.map(|backup| backup.id).max_by_key(BackupId::start);
        let (Some(newest), true) = (newest, is_restorable) else {
            // A failed order is not retried under the same ID, so the ID changes every ten minutes.
            return self.snapshots.order(format!("log-{}-{:x}", run.id, now.as_second() / 600));
        };
        let later = || run.pieces.iter().filter(|piece| piece.name.last > newest.revision());
        let last = later().map(|piece| piece.name.last).max().unwrap_or_default();
        let bytes = later().map(|piece| piece.size).fold(0, u64::saturating_add);
        let overdue_times = newest.start()..self.border(now);
        let names = runs.iter().flat_map(merge::uncovered).map(|piece| piece.name);
        let overdue = names.filter(|it| !it.is_empty() && overdue_times.contains(&it.time)).count();
        let is_long = last.saturating_sub(newest.revision()) > LONGEST || bytes > LARGEST;
        if is_long || overdue > MOST_OVERDUE {
            self.snapshots.order(format!("log-{}-{last:x}", run.id));
        }
    }

    /// Warns of a second writer. A short overlap is normal while a pod is replaced.
    fn warn_of_other_writer(&self, other: &Run, runs: &[Run]) {
        let own = runs.iter().find(|run| Some(run.id) == self.state.status().run);
        let last = |run: &Run| run.pieces.iter().map(|piece| piece.modified).max();
        let first = own.and_then(|run| run.pieces.iter().map(|piece| piece.modified).min());
        let Some((first, theirs)) = first.zip(last(other)) else { return };
        if theirs.duration_since(first) > REPLACED {
            let writer = other.info.as_ref().map_or("", |info| info.writer.as_str());
            let run = other.id;
            tracing::warn!(%run, writer, "another process is also writing a change log for this cluster; stop one of \
                 them");
        }
    }

    /// Merges this writer's run and the runs that have ended. Returns these runs without the pieces that are no longer
    /// needed, and those pieces.
    async fn merge(
        &self,
        mut runs: Vec<Run>,
        present: Timestamp,
    ) -> log::Result<(Vec<Run>, Expired)> {
        let own = self.state.status().run;
        let lock_until = self.lock.and_then(|lock| present.checked_add(lock).ok());
        let is_foreign = |run: &Run| {
            let last = run.pieces.iter().map(|piece| piece.modified).max();
            Some(run.id) != own && last.is_some_and(|last| present.duration_since(last) <= ENDED)
        };
        for other in runs.iter().filter(|run| is_foreign(run)) {
            self.warn_of_other_writer(other, &runs);
        }
        runs.retain(|run| !is_foreign(run));
        let (mut kept, mut unneeded) = (Vec::new(), Expired::default());
        let mut whole = self.whole.lock().await;
        *whole = runs.iter().flat_map(steps).filter(|step| whole.contains(step)).collect();
        for run in runs {
            let run = without_false_merges(&*self.store, &self.archive, run, &mut whole).await?;
            let (mut run, mut gone) = without_merged(run);
            for group in merge::plan(&run) {
                let merging = merge::merge(&*self.store, &self.archive, run.id, &group, lock_until);
                // One damaged piece must not stop the other groups from merging.
                match merging.await {
                    Err(error) if !matches!(&error, log::Error::Store(it) if it.is_retryable()) => {
                        tracing::warn!(run = %run.id, "cannot merge pieces of the change log: {error}");
                    }
                    merged => gone.extend(merged?),
                }
            }
            gone.sort_unstable();
            let is_needed = |it: &log::Listed| gone.binary_search(&it.name).is_err();
            run.pieces = merge::uncovered(&run).copied().filter(is_needed).collect();
            unneeded.pieces.extend(gone.into_iter().map(|piece| Step { piece, run: run.id }));
            kept.push(run);
        }
        Ok((kept, unneeded))
    }
}

#[cfg(test)]
mod tests;
