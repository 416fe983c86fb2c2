//! Checks and maintains the other archives with the cluster's name, in repeated rounds.
//!
//! Those were retired after a restore (see [`super::earlier`]), or belong to other clusters.
//!
//! A [`Review`] checks whether the present etcd has the data of the earlier histories.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use api::names::reason::Reason;
use archive::deleting::retention::Policy;
use archive::formats::layout::ArchivePath;
use archive::listing::inventory::{Obstacle, Usability};
use archive::{Error, Result};
use archive_reader::{Held, Inventory, LockRule, Rules, last_taken, later};
use jiff::{SignedDuration, Timestamp};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::earlier::{RetiredArchives, last_write};
use super::files;
use super::options::Options;
use super::reporter::Reporter;
use crate::change_log::Locks;
use crate::checks::Subject;
use crate::clock::{Clock, now};
use crate::cluster_archive::{ClusterArchive, both::CopyArchive};
use crate::copy::{CheckedAttachments, Copier, Side, Summary};
use crate::error::BackupError;
use crate::lineage::succession::Review;
use crate::server::protection::Protection;
use crate::server::settings::Settings;

/// The pauses between rounds. The first ones are short, so that a wrong setup is reported soon after the start.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_mins(5);
/// The longest pause while the last backup is provisional, or a store fails.
const RETRY_PAUSE: Duration = Duration::from_secs(10);
/// The longest pause while another cluster is reported, so that a repair shows soon.
const SHARED_PAUSE: Duration = Duration::from_secs(30);
/// The limit for one round, which may copy a backup.
const TIMEOUT: Duration = Duration::from_hours(1);
/// How long another cluster is reported after its last write. This outlasts the pause between daily backups.
const SHARED_FOR: SignedDuration = SignedDuration::from_hours(25);
/// A change log that has stored nothing for this long has stopped. An idle one stores a piece each minute.
const LOG_SILENCE: SignedDuration = SignedDuration::from_mins(2);

pub(super) struct Survey<'a> {
    options: &'a Options,
    reporter: &'a Reporter,
    first: Arc<ClusterArchive>,
    copy: Option<Arc<CopyArchive>>,
    retention: Policy,
    copy_retention: Policy,
    /// For how long the first store locks objects.
    lock: Option<SignedDuration>,
    copy_lock: Option<SignedDuration>,
    /// The retention of the change log, if one is written.
    keep_log: Option<SignedDuration>,
    /// The last write to any archive of the cluster's name, as the first round found it.
    last_write_at_start: Option<Timestamp>,
    /// Notified when a new backup has an unsettled history before it.
    pub(super) review_due: Arc<Notify>,
    /// Set once a round finds that the archive's last backup is provisional. Only a new session clears it.
    pub(super) needs_retry: bool,
}

impl<'a> Survey<'a> {
    pub(super) fn new(
        options: &'a Options,
        reporter: &'a Reporter,
        settings: &Settings,
        protection: &Protection,
        first: Arc<ClusterArchive>,
        lock: Option<SignedDuration>,
    ) -> Self {
        Self {
            options,
            reporter,
            first,
            copy: protection.copy_archive(),
            retention: settings.retention,
            copy_retention: settings.copy_retention,
            lock,
            copy_lock: protection.copy_lock(),
            keep_log: settings.change_log.map(|log| log.keep),
            last_write_at_start: None,
            review_due: Arc::default(),
            needs_retry: false,
        }
    }

    /// Runs rounds. Returns only to ask for a new session, when the stores answer again after a provisional backup. The
    /// archive may have been chosen without one of the stores, so both the choice and the backup must be repeated.
    pub(super) async fn run(&mut self) {
        let mut pause = FIRST_PAUSE;
        let mut has_failed = false;
        loop {
            let done = timeout(TIMEOUT, Box::pin(self.round(&mut pause))).await;
            let done = done.unwrap_or_else(|_| Err(Error::Timeout("the round".into())));
            let failed_before = std::mem::replace(&mut has_failed, done.is_err());
            let problem = done.err().map(|error| {
                let message =
                    format!("cannot check or maintain the other archives of this name: {error}");
                BackupError::new(error.reason(), message)
            });
            self.reporter.report(Subject::EarlierArchives, problem);
            // Unrelated to the archives: can the key files that are stored with each backup decrypt the Kubernetes
            // Secrets in etcd?
            files::check_encryption_at_rest(self.options, self.reporter).await;
            if self.needs_retry {
                // `begin_retry` records the new session, or returns false if the last retry is too recent. Retries are
                // limited because each takes a backup.
                if self.can_list_stores().await && self.reporter.begin_retry() {
                    return;
                }
                pause = pause.min(RETRY_PAUSE);
            }
            if has_failed {
                pause = pause_after_failure(pause, failed_before, self.can_list_stores().await);
            }
            pause = tokio::select! {
                () = sleep(pause) => LONGEST_PAUSE.min(pause * 2),
                () = self.review_due.notified() => FIRST_PAUSE,
            };
        }
    }

    async fn can_list_stores(&self) -> bool {
        let listing = async {
            if let Some(copy) = &self.copy {
                copy.open()?.inventory_of_name().await?;
            }
            self.first.inventory_of_name().await
        };
        matches!(timeout(LONGEST_PAUSE, Box::pin(listing)).await, Ok(Ok(_)))
    }

    /// Sets `needs_retry` if the last backup is provisional. That becomes a problem only if a retry has just failed to
    /// fix it. Until then the check is unknown, and other checks report the store that fails.
    ///
    /// This check, `Predecessor`, asks whether the earlier etcd is known. `Succession` asks whether this etcd has its
    /// data.
    fn note_provisional(&mut self, inventory: &Inventory) {
        let last = last_taken(inventory.backups_of(self.first.path()));
        let is_provisional = last.is_some_and(|backup| backup.is_provisional());
        self.needs_retry |= is_provisional;
        let message = "cannot tell whether this is the etcd of the earlier backups, because a store does not answer in \
                       time; check the connection to the stores";
        let has_just_retried = self.reporter.is_retry_paused();
        if is_provisional && !has_just_retried {
            return self.reporter.checks().begin(Subject::Predecessor);
        }
        self.reporter.report(
            Subject::Predecessor,
            is_provisional.then(|| BackupError::new(Reason::NotRecoverable.name(), message)),
        );
    }

    /// Reports the problems with other archives. Then it applies retention to the retired ones in both stores, and
    /// completes the copy of the `recent` ones: those retired so recently that nothing of them has expired.
    /// May shorten the `pause` before the next round.
    async fn round(&mut self, pause: &mut Duration) -> Result<()> {
        let mut inventory = self.first.inventory_of_name().await?;
        self.last_write_at_start = self.last_write_at_start.or(inventory.last_write());
        let other_cluster = self.other_cluster(&inventory);
        if other_cluster.is_some() {
            *pause = SHARED_PAUSE.min(*pause);
        }
        self.reporter.report(Subject::SharedName, other_cluster);
        let retired = RetiredArchives::find(&self.first, &inventory, self.keep_log, now()).await?;
        let recent = retired.recent(now());
        self.reporter.report(Subject::EarlierKey, missing_key(&inventory, &recent));
        self.note_provisional(&inventory);
        // This process does not report itself ready before this call, so that the checks above have run by then.
        self.reporter.set_surveyed();
        Box::pin(self.review(&mut inventory)).await;
        // After a provisional backup it is unknown which data must be kept.
        if retired.is_empty() || self.needs_retry {
            return Ok(());
        }
        // An error here is returned only after the copy is maintained. If completing or listing the copy fails too,
        // that error takes its place.
        let expired =
            retired.expire(&self.first, &inventory, Rules::new(self.retention, now())).await;
        // The session reports a copy that cannot be opened.
        let Some(copy) = self.copy.as_ref().and_then(|copy| copy.archive.get()) else {
            return expired;
        };
        for archive in recent {
            Box::pin(self.complete_copy(copy, archive)).await?;
        }
        let mut rules = Rules::new(self.copy_retention, now());
        // A copied manifest says until when the first store locks the backup. In the copy, the lock ends `copy_lock`
        // after the backup's start.
        rules.locks = LockRule::After(self.copy_lock);
        expired.and(retired.expire(copy, &copy.inventory_of_name().await?, rules).await)
    }

    /// Reviews the earlier histories, and reports if one stays unsettled. The check is unknown meanwhile.
    async fn review(&self, inventory: &mut Inventory) {
        let present = last_taken(inventory.backups_of(self.first.path()));
        if present.is_some_and(|it| !inventory.unsettled(it).is_empty()) {
            self.reporter.checks().begin(Subject::Succession);
        }
        let copy = self.copy.as_ref().and_then(|copy| copy.archive.get());
        let mut problem = self.review_in(&self.first, inventory, copy).await;
        let present = last_taken(inventory.backups_of(self.first.path()));
        // `lineage` applies the review's new markers, and has every history that stays unsettled. In contrast,
        // `Inventory::unsettled` omits those that this store lacks, unless only the copy had them (`is_elsewhere`).
        let is_unsettled =
            present.is_some_and(|it| inventory.lineage(it).unsettled().next().is_some());
        let is_only_in_copy = present.is_some_and(|backup| {
            inventory.unsettled(backup).iter().any(|earlier| earlier.is_elsewhere)
        });
        let is_unsettled_but_unreported = is_unsettled && problem.is_none();
        // Review the copy too if it may have an earlier history that the first store has lost.
        if let Some(copy) = copy.filter(|_| is_only_in_copy || is_unsettled_but_unreported) {
            let Ok(mut copied) = copy.inventory_of_name().await else {
                // Do not report success: that would clear a problem that only the copy can show.
                if problem.is_some() {
                    self.reporter.report(Subject::Succession, problem);
                }
                return;
            };
            let in_copy = self.review_in(copy, &mut copied, Some(&self.first)).await;
            // The verdicts from the copy may settle the problem in the first store, so review that again with them.
            let archive = self.first.path();
            let markers = &mut inventory.archives.entry(archive.clone()).or_default().markers;
            markers.extend(copied.markers_of(archive));
            let no_other_store = None;
            problem = in_copy.or(self.review_in(&self.first, inventory, no_other_store).await);
        }
        self.reporter.report(Subject::Succession, problem);
    }

    /// Runs the review in the store `reviewed`, and returns the problem that remains. Also writes the new markers to
    /// the `other` store, because the next regular copying may be an hour away.
    async fn review_in(
        &self,
        reviewed: &ClusterArchive,
        inventory: &mut Inventory,
        other: Option<&Arc<ClusterArchive>>,
    ) -> Option<BackupError> {
        // `store` and `keyed` return the same store with its encryption keys, and differ only in type.
        let (store, archive) = (reviewed.store(), reviewed.path());
        let before = inventory.markers_of(archive);
        // The UID of an etcd that the user accepts although it lacks the earlier data.
        let accepted = self.options.accept_uid.as_deref();
        let review = Review { store, archive, members: &self.options.members, accepted };
        let problem = Box::pin(review.run(inventory)).await;
        for marker in &inventory.markers_of(archive) - &before {
            if let Some(other) = other
                && let Err(error) = marker.write(other.keyed(), archive).await
            {
                tracing::info!("only one store has the verdict on an earlier timeline: {error}");
            }
        }
        problem
    }

    /// Copies what the copy still lacks of a retired archive. It may have been behind when the archive was retired.
    async fn complete_copy(&self, copy: &ClusterArchive, archive: &ArchivePath) -> Result<()> {
        let side = |of: &ClusterArchive, lock| Side {
            store: of.keyed().clone(),
            reader: of.reader_of(archive.uid()),
            lock,
            clock: Clock::system(),
        };
        let mut copier = Copier {
            from: side(&self.first, self.lock),
            to: side(copy, self.copy_lock),
            archive: archive.clone(),
            retention: Some(self.copy_retention),
            // `RetiredArchives::expire` deletes the change log of a retired archive, so this copier does not.
            keep_log: None,
            // These remember what the copier has already checked, and start empty.
            locks: Locks::default(),
            attachments: CheckedAttachments::default(),
            listed: Inventory::default(),
        };
        Box::pin(copier.round(&mut Summary::default())).await
    }

    /// Returns a problem if another archive was written since this session began, and within [`SHARED_FOR`] of the last
    /// write under the name. Writes from before the session do not count, because they may be this service's own, from
    /// before a restore. The problem ends sooner if the other cluster [`has_stopped`].
    fn other_cluster(&self, inventory: &Inventory) -> Option<BackupError> {
        let recently = inventory.last_write()?.checked_sub(SHARED_FOR).ok();
        // `None` sorts before any time, so this is the later of the known times, and an empty archive never matches.
        let since = self.last_write_at_start.max(recently);
        let mut others = inventory.archives.keys().filter(|it| *it != self.first.path());
        let other = others.find(|archive| {
            last_write(inventory, archive) > since
                && !has_stopped(inventory, archive, self.first.path(), now())
        })?;
        let message = format!(
            "another cluster also writes backups under the name {}, with the UID {}, so `latest` may mean either; \
             give each cluster its own name, and then back up the one that keeps this name",
            other.cluster(),
            other.uid()
        );
        Some(BackupError::new("SharedName", message))
    }
}

/// Whether the last backup in `own` is later than all that `other` has, and nothing suggests that its cluster continues.
fn has_stopped(
    inventory: &Inventory,
    other: &ArchivePath,
    own: &ArchivePath,
    now: Timestamp,
) -> bool {
    let Some(backup) = last_taken(inventory.backups_of(own)) else { return false };
    let stored = backup.listed.as_ref().map(|listed| listed.committed);
    let Some((stored, written)) = stored.zip(last_write(inventory, other)) else { return false };
    // Each difference is between two times of one clock: the store's, or this machine's.
    let silence_before_backup = stored.duration_since(written);
    let silence = silence_before_backup + now.duration_since(backup.id.start());
    let may_be_logging = !inventory.runs_of(other).is_empty() && silence < LOG_SILENCE;
    // These are the doubts for which a restore refuses the backup.
    let doubts = later(&Held::of_backup(backup), slice::from_ref(inventory));
    !silence_before_backup.is_negative()
        && !may_be_logging
        && doubts.iter().all(|doubt| doubt.archive != *other)
}

/// Returns a problem if no key decrypts a backup in these archives. That can happen because a restore of Kubernetes
/// also reverts the Secret with the key file.
fn missing_key(inventory: &Inventory, archives: &[&ArchivePath]) -> Option<BackupError> {
    let mut backups = archives.iter().flat_map(|archive| inventory.backups_of(archive));
    let backup =
        backups.find(|it| it.usability() == Usability::Unreadable(Obstacle::KeyMissing))?;
    // `damaged` also holds the reason why a backup is unreadable.
    let why = backup.stored.damaged.as_deref().unwrap_or_default();
    let message = format!("the backups from before the restore cannot be read: {why}");
    Some(BackupError::new(Reason::KeyMissing.name(), message))
}

/// Returns the pause after a failed round. It is short at first and during an outage, because only the next round can
/// clear the problem. If the stores answer, single objects may fail for ever, so the `usual` growing pause applies.
fn pause_after_failure(usual: Duration, failed_before: bool, stores_answer: bool) -> Duration {
    match (failed_before, stores_answer) {
        (false, _) => FIRST_PAUSE,
        (true, false) => usual.min(RETRY_PAUSE),
        (true, true) => usual,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_outage_is_noticed_within_ten_seconds() {
        let mut usual = LONGEST_PAUSE;
        for (round, seconds) in [1, 2, 4, 8, 10, 10].into_iter().enumerate() {
            let pause = pause_after_failure(usual, round > 0, false);
            assert_eq!(pause.as_secs(), seconds);
            usual = pause * 2;
        }
    }
}
