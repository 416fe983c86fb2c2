//! Compares a new history with the earlier ones of its name, and stores the verdicts.
//!
//! It reads stored backups, so it can be repeated at any time after a failure or a crash. Until it has succeeded, the
//! earlier histories count as unsettled.

mod probe;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use api::standalone::UNRELATED_ETCD;
use archive::{
    catalogue,
    internal::Extensions,
    layout::{ArchivePath, OUTSIDE_KUBERNETES},
    lineage::{Lineage, Marker, Verdict},
    manifest::Manifest,
    store::Store,
    timeline::Moment,
};
use archive_reader::internal::{Likeness, ScratchFolder, Thresholds, verdict_by_origin};
use archive_reader::{Backup, Inventory, Reader, Sample, Target, last_taken};
use tokio::time::timeout;

use super::earlier;
use crate::error::BackupError;
use crate::members::EtcdConnection;

/// A comparison downloads two databases.
const COMPARISON_TIMEOUT: Duration = Duration::from_mins(50);

/// The review of the history that is written into one archive.
pub(crate) struct Review<'a> {
    pub(crate) store: &'a Arc<dyn Store>,
    pub(crate) archive: &'a ArchivePath,
    pub(crate) members: &'a EtcdConnection,
    /// The value of `--accept-uid`.
    pub(crate) accepted: Option<&'a str>,
}

/// Whether a history that this backup has not succeeded may be left.
pub(crate) fn needs_review(manifest: &Manifest) -> bool {
    Extensions::of(manifest).lineage.valid().is_some_and(|lineage| !lineage.is_settled())
}

impl Review<'_> {
    /// Like [`Self::run`], for commands that have no inventory. The operator reports the histories of a Cluster.
    pub(crate) async fn list_and_run(&self) -> Option<BackupError> {
        if self.archive.namespace() != OUTSIDE_KUBERNETES {
            return None;
        }
        let listed = earlier::reader(self.store, self.archive).inventory_of_backups().await;
        let listed = listed
            .inspect_err(|error| tracing::info!("cannot look for earlier histories: {error}"));
        Box::pin(self.run(&mut listed.ok()?)).await
    }

    /// Adds the new verdicts to `inventory`, which is that of the name. Returns the problem that remains.
    pub(crate) async fn run(&self, inventory: &mut Inventory) -> Option<BackupError> {
        let newcomer = last_taken(inventory.backups_of(self.archive))?.clone();
        let name = self.name_of(inventory, &newcomer);
        let is_accepted = self.accepted == Some(name.as_str());
        let failure = Box::pin(self.judge(inventory, &newcomer, is_accepted)).await.err();
        // The others came after it, and are mishaps like this one.
        let oldest = inventory.unsettled(&newcomer).pop()?;
        let failure = failure.map(|error| format!(" (comparing them has failed: {error:#})"));
        let message = format!(
            "this etcd {oldest}{}, and `latest` now selects the new etcd. To get the earlier data, run \
             `etcd-backup-sidecar fetch --cluster {} {} --strict -o earlier.db` on {}, with its --store and any \
             --key-file. If this etcd is the right one, pass --accept-uid {name} (in the chart, set acceptUid)",
            failure.unwrap_or_default(),
            self.archive.cluster(),
            oldest.flags(),
            if oldest.is_elsewhere { "that store".to_owned() } else { self.store.name() },
        );
        Some(BackupError::new(UNRELATED_ETCD, message))
    }

    /// What `--accept-uid` must say. An archive can have several histories, and a flag that was left in place must not
    /// accept the next mishap.
    fn name_of(&self, inventory: &Inventory, newcomer: &Backup) -> String {
        let began = inventory.lineage(newcomer).began;
        let mut markers = inventory.markers_of(self.archive).into_iter();
        if markers.any(|marker| marker.verdict == Verdict::Accepted && marker.began != began) {
            return format!("{}/{began}", self.archive.uid());
        }
        self.archive.uid().to_owned()
    }

    /// One history that cannot be read does not keep the others from being compared.
    async fn judge(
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
            let verdict = match inventory.last_of(newcomer, &earlier.uid, earlier.backup) {
                _ if is_accepted => Ok(Verdict::Accepted),
                Some(_) if earlier.verdict.is_none() => {
                    Box::pin(comparisons.verdict(&lineage, index)).await
                }
                _ => continue,
            };
            match verdict {
                Ok(verdict) => self.record(inventory, lineage.add(index, verdict)).await?,
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    async fn record(&self, inventory: &mut Inventory, marker: Marker) -> archive::Result<()> {
        marker.write(&**self.store, self.archive).await?;
        tracing::info!(verdict = ?marker.verdict, "compared this etcd with an earlier one");
        inventory.archives.entry(self.archive.clone()).or_default().markers.insert(marker);
        Ok(())
    }

    async fn compare(
        &self,
        earlier: &Backup,
        is_settled: bool,
        newcomer: &Backup,
    ) -> anyhow::Result<Likeness> {
        let old = catalogue::read(&**self.store, &earlier.archive, earlier.id).await?.manifest;
        let new = catalogue::read(&**self.store, &newcomer.archive, newcomer.id).await?.manifest;
        // This comes first, so that a lasting refusal does not cost two downloads at each retry.
        let is_still_served = Box::pin(probe::is_still_served(self.members, &old, &new)).await?;
        let earlier = self.read(earlier, Some(Moment::Latest)).await?;
        let newcomer = self.read(newcomer, None).await?;
        Ok(Thresholds::default().compare(&earlier, &newcomer, is_still_served, is_settled))
    }

    async fn read(&self, backup: &Backup, moment: Option<Moment>) -> anyhow::Result<Sample> {
        let reader = Reader::of_archive(self.store.clone(), &backup.archive);
        let mut target = Target::new(Some(backup.id), moment);
        target.or_earlier = true;
        let mut plan = Box::pin(reader.plan(target)).await?;
        let folder = ScratchFolder::in_tmpdir()
            .context("cannot create a temporary folder; set TMPDIR to a writable folder")?;
        Ok(reader.sample(&mut plan, folder.path()).await?)
    }
}

/// Compares a newcomer with each earlier history at most once. Histories are identified by their place in its lineage.
struct Comparisons<'a> {
    review: &'a Review<'a>,
    newcomer: &'a Backup,
    last_backups: BTreeMap<usize, Arc<Backup>>,
    /// The histories that were reported as unrelated, unless the user has accepted a later one.
    reported: BTreeSet<usize>,
    results: BTreeMap<usize, Result<Likeness, String>>,
}

impl<'a> Comparisons<'a> {
    fn new(review: &'a Review<'a>, inventory: &Inventory, newcomer: &'a Backup) -> Self {
        let (mut last_backups, mut reported) = (BTreeMap::new(), BTreeSet::new());
        let mut is_accepted = false;
        for (index, earlier) in inventory.lineage(newcomer).earlier.iter().enumerate() {
            let Some(last) = inventory.last_of(newcomer, &earlier.uid, earlier.backup) else {
                continue;
            };
            let before = inventory.lineage(last).earlier;
            is_accepted |= before.iter().any(|it| it.verdict == Some(Verdict::Accepted));
            if !is_accepted && !inventory.unsettled(last).is_empty() {
                reported.insert(index);
            }
            last_backups.insert(index, last.clone());
        }
        Self { review, newcomer, last_backups, reported, results: BTreeMap::new() }
    }

    async fn verdict(&mut self, lineage: &Lineage, index: usize) -> anyhow::Result<Verdict> {
        let own = self.likeness(lineage, index).await?;
        if own.verdict != Verdict::Restored || self.reported.is_empty() {
            return Ok(own.verdict);
        }
        let is_open = lineage.earlier.get(index).is_some_and(|it| !it.is_settled);
        let has_data_back = is_open && own.has_values;
        let mut all = BTreeMap::new();
        for other in 0..lineage.earlier.len() {
            match self.likeness(lineage, other).await {
                Ok(likeness) => all.extend([(other, likeness)]),
                // The newcomer may have been restored from that one.
                Err(error) if self.reported.contains(&other) && !has_data_back => {
                    return Err(error);
                }
                Err(_) => {}
            }
        }
        Ok(verdict_by_origin(lineage, index, &all, &self.reported))
    }

    async fn likeness(&mut self, lineage: &Lineage, index: usize) -> anyhow::Result<Likeness> {
        if let Some(known) = self.results.get(&index) {
            return known.clone().map_err(|error| anyhow!(error));
        }
        let last = self.last_backups.get(&index).context("its backups were deleted")?;
        let is_settled = lineage.earlier.get(index).is_some_and(|it| it.is_settled);
        let comparing = Box::pin(self.review.compare(last, is_settled, self.newcomer));
        let result = timeout(COMPARISON_TIMEOUT, comparing).await;
        let result = result.context("timed out reading the backups").flatten();
        self.results.insert(index, result.as_ref().copied().map_err(|error| format!("{error:#}")));
        result
    }
}
