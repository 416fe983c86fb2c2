//! Decides whether a new etcd has the data of the etcds that were backed up under its name before.
//!
//! A backup's [`Lineage`] lists the earlier histories, newest first. A *review* compares the *newcomer*, which is the
//! last backup of the present history, with each of them. It stores each [`Verdict`] as a [`Marker`] object in the
//! archive.
//!
//! Until an earlier history is [settled](archive_reader#terms), its data is kept, and a problem is reported. The
//! *real data* is what etcd held before it lost that history. A review reads stored backups, so it can be repeated at
//! any time after a failure or a crash.

mod probe;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use api::sidecar_protocol::standalone::UNRELATED_ETCD;
use archive::choosing::moment::Moment;
use archive::formats::layout::ArchivePath;
use archive::formats::lineage::{Lineage, Marker, Verdict};
use archive::formats::manifest::Manifest;
use archive::listing::catalogue;
use archive::stores::Store;
use archive_reader::{
    Backup, Inventory, Likeness, Reader, Sample, ScratchFolder, Target, Thresholds, last_taken,
    shares_restore, verdict_by_origin,
};
use tokio::time::timeout;

use super::continuity::{has_lost_majority, voters};
use super::{Operator, earlier};
use crate::error::BackupError;
use crate::members::EtcdConnection;

/// The limit for one comparison, which downloads two databases.
const COMPARISON_TIMEOUT: Duration = Duration::from_mins(50);

/// The review of the history that is written into one archive.
pub(crate) struct Review<'a> {
    pub(crate) store: &'a Arc<dyn Store>,
    pub(crate) archive: &'a ArchivePath,
    /// The connection to the new etcd. Its credentials are also used to ask whether an earlier etcd still runs.
    pub(crate) members: &'a EtcdConnection,
    /// The value of `--accept-uid`.
    pub(crate) accepted: Option<&'a str>,
}

/// Whether the backup's lineage has an unsettled history, or is incomplete.
pub(crate) fn needs_review(manifest: &Manifest) -> bool {
    manifest.lineage.valid().is_some_and(|lineage| !lineage.is_settled())
}

impl Review<'_> {
    /// Lists the store, and calls [`Self::run`]. Does nothing for a Cluster, whose histories the operator reports.
    pub(crate) async fn list_and_run(&self) -> Option<BackupError> {
        if Operator::owns(self.archive) {
            return None;
        }
        let listed = earlier::reader(self.store, self.archive).inventory_of_backups().await;
        // A failed listing is only logged: while a history is unsettled, the next backup starts another review.
        let listed = listed
            .inspect_err(|error| tracing::info!("cannot look for earlier timelines: {error}"));
        Box::pin(self.run(&mut listed.ok()?)).await
    }

    /// Reviews the newcomer, and returns a problem if an earlier history stays unsettled and is still stored.
    /// `inventory` has all archives of the cluster's name, and gets the new verdicts.
    pub(crate) async fn run(&self, inventory: &mut Inventory) -> Option<BackupError> {
        let newcomer = last_taken(inventory.backups_of(self.archive))?.clone();
        let name = self.name_to_accept(inventory, &newcomer);
        let is_accepted = self.accepted == Some(name.as_str());
        let failure = Box::pin(self.record_verdicts(inventory, &newcomer, is_accepted)).await.err();
        // Report the oldest unsettled history, which has the real data. The later ones lack that data too.
        // If none is left, a failed comparison no longer matters.
        let oldest = inventory.unsettled(&newcomer).pop()?;
        let failure = failure.map(|error| format!(" (comparing them has failed: {error:#})"));
        let message = format!(
            "this etcd {oldest}{}, and `latest` now selects the new etcd. To get the earlier data, run \
             `etcd-backup-sidecar fetch --cluster {} {} -o earlier.db` on {}, with its --store and any \
             --key-file. If this etcd is the right one, pass --accept-uid {name} (in the chart, set acceptUid)",
            failure.unwrap_or_default(),
            self.archive.cluster(),
            oldest.flags(),
            // With `is_elsewhere`, `oldest` says that its backups are in the copy.
            if oldest.is_elsewhere { "that store".to_owned() } else { self.store.name() },
        );
        Some(BackupError::new(UNRELATED_ETCD, message))
    }

    /// The value of `--accept-uid` that accepts the newcomer: its UID. If another history of this archive was accepted
    /// before, the ID of this history's first backup is added, so that a forgotten flag does not accept the next loss.
    fn name_to_accept(&self, inventory: &Inventory, newcomer: &Backup) -> String {
        let began = inventory.lineage(newcomer).began;
        let mut markers = inventory.markers_of(self.archive).into_iter();
        if markers.any(|marker| marker.verdict == Verdict::Accepted && marker.began != began) {
            return format!("{}/{began}", self.archive.uid());
        }
        self.archive.uid().to_owned()
    }

    /// Stores verdicts on the earlier histories, newest first, until none is unsettled. After a failed comparison it
    /// continues with the others, and returns the first error at the end.
    async fn record_verdicts(
        &self,
        inventory: &mut Inventory,
        newcomer: &Backup,
        is_accepted: bool,
    ) -> anyhow::Result<()> {
        let mut lineage = inventory.lineage(newcomer);
        let mut comparisons = Comparisons::new(self, inventory, newcomer);
        let mut outcome = Ok(());
        for (index, earlier) in lineage.earlier.clone().into_iter().enumerate() {
            if inventory.unsettled(newcomer).is_empty() {
                break;
            }
            // `last_of` finds the last stored backup of the earlier history. If that history has no good backup left,
            // the result may be from an even older history in the same archive. The problem that `run` reports suggests
            // restoring that same backup, so its data is what the verdict is about.
            let verdict = match inventory.last_of(newcomer, &earlier.uid, earlier.backup) {
                // The user's acceptance needs no comparison, and overrides an earlier verdict such as `Unrelated`.
                _ if is_accepted => Ok(Verdict::Accepted),
                Some(last) if earlier.verdict.is_none() => {
                    let verdict = Box::pin(comparisons.verdict(&lineage, index)).await;
                    if matches!(verdict, Ok(Verdict::Restored))
                        && comparisons.has_lost_values(index)
                    {
                        warn_of_lost_values(last);
                    }
                    verdict
                }
                // The history has a verdict already, or has no backup in this store.
                _ => continue,
            };
            match verdict {
                // `add` may settle the history. `Restored` also settles the newer ones, unless they still run.
                Ok(verdict) => self.record(inventory, lineage.add(index, verdict)).await?,
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    /// Writes a verdict to the store, and adds it to `inventory`.
    async fn record(&self, inventory: &mut Inventory, marker: Marker) -> archive::Result<()> {
        marker.write(&**self.store, self.archive).await?;
        tracing::info!(verdict = ?marker.verdict, "compared this etcd with an earlier one");
        inventory.archives.entry(self.archive.clone()).or_default().markers.insert(marker);
        Ok(())
    }

    /// Compares the last data of an earlier history, including its change log, with the newcomer.
    ///
    /// If that history `is_settled`, a match needs more evidence. Such a history may hold little more than an
    /// application's first writes, and a match would also settle the newer histories, which have the real data.
    async fn compare(
        &self,
        earlier: &Backup,
        is_settled: bool,
        newcomer: &Backup,
        has_old_restore: bool,
    ) -> anyhow::Result<Likeness> {
        let old = catalogue::read(&**self.store, &earlier.archive, earlier.id).await?.manifest;
        let new = catalogue::read(&**self.store, &newcomer.archive, newcomer.id).await?.manifest;
        // If the earlier etcd still runs, the newcomer is concurrent with it, and has not replaced it. The probe asks
        // the addresses in the old manifest, and fails if one refuses TLS or the login. That may last, so probe before
        // the downloads, which each retry would repeat.
        let is_still_served = Box::pin(probe::is_still_served(self.members, &old, &new)).await?;
        let earlier = self.read_sample(earlier, Some(Moment::Latest)).await?;
        let mut newcomer = self.read_sample(newcomer, None).await?;
        newcomer.was_restored &= !has_old_restore;
        let likeness =
            Thresholds::default().compare(&earlier, &newcomer, is_still_served, is_settled);
        let has_other_members = old.cluster.etcd_cluster_id == new.cluster.etcd_cluster_id
            && has_lost_majority(&voters(&old), &voters(&new));
        Ok(if has_other_members { likeness.with_other_members() } else { likeness })
    }

    /// Downloads a backup, and returns a sample of its keys. With a `moment`, the change log is applied up to there, or
    /// as far as it is intact.
    async fn read_sample(&self, backup: &Backup, moment: Option<Moment>) -> anyhow::Result<Sample> {
        let reader = Reader::of_archive(self.store.clone(), &backup.archive);
        let mut target = Target::new(Some(backup.id), moment);
        target.or_earlier = true;
        let mut plan = Box::pin(reader.plan(target)).await?;
        let folder = ScratchFolder::in_tmpdir()
            .context("cannot create a temporary folder; set TMPDIR to a writable folder")?;
        Ok(reader.sample(&mut plan, folder.path()).await?)
    }
}

/// A history that counts as restored is not reported and not kept, so this is the only notice of its missing writes.
fn warn_of_lost_values(last: &Backup) {
    tracing::warn!(
        "etcd seems to have lost writes, as if its disk was reverted or emptied; until retention deletes them, they can \
         be read with --uid {} --backup {} --at latest",
        last.archive.uid(),
        last.id
    );
}

/// Compares a newcomer with each earlier history at most once. A history is identified by its index in
/// [`Lineage::earlier`].
struct Comparisons<'a> {
    review: &'a Review<'a>,
    newcomer: &'a Backup,
    last_backups: BTreeMap<usize, Arc<Backup>>,
    /// The histories that have themselves left an older history unsettled, so that a restore from them does not bring
    /// the real data back. Excludes a history that the user has accepted in place of its predecessors, and all older
    /// ones, because the user has given up what they lack.
    lacking_data: BTreeSet<usize>,
    results: BTreeMap<usize, Result<Likeness, String>>,
}

impl<'a> Comparisons<'a> {
    fn new(review: &'a Review<'a>, inventory: &Inventory, newcomer: &'a Backup) -> Self {
        let mut last_backups = BTreeMap::new();
        let mut lacking_data = BTreeSet::new();
        let mut has_reached_accepted = false;
        for (index, earlier) in inventory.lineage(newcomer).earlier.iter().enumerate() {
            let Some(last) = inventory.last_of(newcomer, &earlier.uid, earlier.backup) else {
                continue;
            };
            let predecessors = inventory.lineage(last).earlier;
            // Accepting a history stores `Accepted` as its verdict on its predecessors.
            let is_accepted = predecessors.iter().any(|it| it.verdict == Some(Verdict::Accepted));
            has_reached_accepted |= is_accepted;
            if !has_reached_accepted && !inventory.unsettled(last).is_empty() {
                lacking_data.insert(index);
            }
            last_backups.insert(index, last.clone());
        }
        Self { review, newcomer, last_backups, lacking_data, results: BTreeMap::new() }
    }

    /// Returns the verdict on the history at `index`. A newcomer that looks restored from it may really come from a
    /// similar history in `lacking_data`. So if there are any, all histories are compared to find the closest.
    async fn verdict(&mut self, lineage: &Lineage, index: usize) -> anyhow::Result<Verdict> {
        let direct = self.likeness(lineage, index).await?;
        if direct.verdict != Verdict::Restored || self.lacking_data.is_empty() {
            return Ok(direct.verdict);
        }
        let is_unsettled = lineage.earlier.get(index).is_some_and(|it| !it.is_settled);
        // `has_values` means that the newcomer has had at least half of that history's last values. For a settled
        // history that proves nothing, because those may be only an application's first writes.
        let has_data_back = is_unsettled && direct.has_values;
        let mut all = BTreeMap::new();
        for other in 0..lineage.earlier.len() {
            match self.likeness(lineage, other).await {
                Ok(likeness) => all.extend([(other, likeness)]),
                // The newcomer may have been restored from the unreadable history, which lacks the real data. So no
                // verdict is safe, unless the values show that the data is back.
                Err(error) if self.lacking_data.contains(&other) && !has_data_back => {
                    return Err(error);
                }
                Err(_) => {}
            }
        }
        // This turns `Restored` into `Unrelated` if the closest history lacks the real data, and `Restored` would hide
        // that loss.
        Ok(verdict_by_origin(lineage, index, &all, &self.lacking_data))
    }

    /// See [`Likeness::has_lost_values`]. False if the history at `index` has not been compared.
    fn has_lost_values(&self, index: usize) -> bool {
        matches!(self.results.get(&index), Some(Ok(likeness)) if likeness.has_lost_values)
    }

    /// Returns what the newcomer has in common with the history at `index`. Results and errors are cached.
    async fn likeness(&mut self, lineage: &Lineage, index: usize) -> anyhow::Result<Likeness> {
        if let Some(known) = self.results.get(&index) {
            return known.clone().map_err(|error| anyhow!(error));
        }
        let last = self.last_backups.get(&index).context("its backups were deleted")?;
        let is_settled = lineage.earlier.get(index).is_some_and(|it| it.is_settled);
        // A restore that began any earlier history says nothing about the newcomer. That also holds in a comparison with
        // the history before that restore, because `Restored` would settle all later ones.
        let has_old_restore =
            self.last_backups.values().any(|it| shares_restore(&it.stored, &self.newcomer.stored));
        let comparing =
            Box::pin(self.review.compare(last, is_settled, self.newcomer, has_old_restore));
        let result = timeout(COMPARISON_TIMEOUT, comparing).await;
        let result = result.context("timed out reading the backups").flatten();
        self.results.insert(index, result.as_ref().copied().map_err(|error| format!("{error:#}")));
        result
    }
}
