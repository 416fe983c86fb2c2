//! Builds the [`Lineage`] record of a new backup: which history the backup belongs to, and which ones came before.
//!
//! A backup that continues the previous one repeats its record. Otherwise it begins a new history, and
//! [`super::succession`] compares the data later. If etcd or a store does not answer, the record is provisional, and
//! the next backup asks again. For a managed etcd, only its own archive in the first store counts.
//!
//! A catalog lists backups newest first. Between archives, that goes by what the manifests record, or else by clocks.

use std::time::Duration;

use anyhow::{Context, Result};
use archive::formats::lineage::{Lineage, Verdict};
use archive::listing::inventory::{Listing, Obstacle, Usability};
use archive_reader::{Backup, Inventory, last_taken};
use tokio::time::timeout;

use super::continuity::NewBackup;
use super::earlier;

/// How long a finished upload waits for a slow store.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The limit without a quorum. It is shorter because etcd's clients are waiting for the recovery.
const TIMEOUT_WITHOUT_QUORUM: Duration = Duration::from_secs(5);

impl NewBackup<'_> {
    /// Returns the record for this backup. An error or a timeout makes it provisional, and never fails the backup.
    ///
    /// `before` lists what was stored under the cluster's name. If it is `None`, the store is listed again.
    pub(super) async fn lineage(&self, before: Option<&Listing>) -> Lineage {
        let limit = if self.rule().may_lack_quorum { TIMEOUT_WITHOUT_QUORUM } else { TIMEOUT };
        // The default: a history that begins with this backup, and has none before it.
        let mut lineage = Lineage::first(self.manifest.id);
        let searching = async {
            let mut search = Box::pin(self.search(before, &mut lineage));
            match timeout(limit, &mut search).await {
                // The search gets more time if it has begun to download an earlier backup.
                Err(_) => timeout(self.lookup.extra_time(), search).await,
                searched => searched,
            }
        };
        let (live_keys, searched) = tokio::join!(self.live_keys(), searching);
        let searched = searched.context("timed out reading the earlier backups").flatten();
        // The next backup recognizes this etcd by the hashes of single `live_keys`, and by one hash of the first keys.
        // The latter is `None` if etcd is managed, may lack a quorum, or refuses the read.
        let hash_of_first_keys = self.sample().await;
        // A failure of either read makes the record provisional. Only the error of `live_keys` matters here: the keys
        // are cached, and `fingerprints` hashes them for the manifest.
        let sample = live_keys.and(hash_of_first_keys);
        // `began` is the first backup of the history.
        let repeats_complete_record = !lineage.is_provisional && lineage.began != self.manifest.id;
        if sample.is_err() && repeats_complete_record {
            // Store an empty record, although this backup begins no history. It is marked provisional below, so the
            // next backup's `search` passes the last complete record to `completed_by`. That replaces an empty record,
            // `began` included, but appends to one that has earlier histories, which would then be listed twice.
            lineage = Lineage::first(self.manifest.id);
        }
        lineage.sample = sample.as_ref().ok().copied().flatten();
        if let Err(error) = searched.and(sample) {
            tracing::warn!(
                "cannot tell yet whether this is the etcd of the earlier backups: {error}"
            );
            lineage.is_provisional = true;
        }
        lineage
    }

    /// Writes the record into `lineage`, which keeps the partial result after an error or a timeout.
    async fn search(&self, before: Option<&Listing>, lineage: &mut Lineage) -> Result<()> {
        *lineage = self.find(&self.newest_backups(before).await?).await?;
        // A provisional record was inherited from the previous backup, and this backup must complete it.
        let is_retry = lineage.is_provisional;
        let mut found = if is_retry {
            Box::pin(self.find_before_provisional()).await?
        } else {
            lineage.clone()
        };
        // The first store shows nothing before this backup.
        if found == Lineage::first(self.manifest.id) {
            found = Box::pin(self.find_in_copy()).await?;
        }
        *lineage = if is_retry { lineage.clone().completed_by(found) } else { found };
        Ok(())
    }

    /// Derives the record from the backups in the copy, because the first store may have been lost with etcd's disk.
    async fn find_in_copy(&self) -> Result<Lineage> {
        let Some(copy) = self.copy.filter(|_| !self.operator.manages_etcd()) else {
            return Ok(Lineage::first(self.manifest.id));
        };
        let in_copy = NewBackup { store: copy.opened().await?.store(), ..*self };
        let mut lineage = in_copy.find_before_provisional().await?;
        for earlier in &mut lineage.earlier {
            earlier.is_in_copy = true;
        }
        Ok(lineage)
    }

    /// Derives the record from all stored backups except the provisional ones.
    async fn find_before_provisional(&self) -> Result<Lineage> {
        // This also lists the runs of the change logs, without reading them.
        let mut stored = earlier::reader(self.store, self.archive).inventory_of_backups().await?;
        let backups = &mut stored.catalog.backups;
        backups.retain(|backup| !backup.is_provisional());
        backups.retain(|backup| !self.operator.manages_etcd() || backup.archive == *self.archive);
        self.find(&stored).await
    }

    /// Reads the backups that this one may continue: the newest of each archive, and the last started of its own.
    async fn newest_backups(&self, before: Option<&Listing>) -> Result<Inventory> {
        let reader = earlier::reader(self.store, self.archive);
        let mut listing = match before {
            Some(before) => before.clone(),
            None => reader.source().names().await?.unwrap_or_default(),
        };
        listing
            .backups
            .retain(|backup| !self.operator.manages_etcd() || backup.archive == *self.archive);
        let mut stored = reader.overview_of(listing.clone()).await?;
        // After etcd has gone back to a lower revision, the backup with the latest start is not the newest. It is
        // appended out of order, which is harmless: only `last_taken` needs it, and that ignores the order.
        let last_started =
            stored.archives.get(self.archive).and_then(|contents| contents.last_started);
        listing
            .backups
            .retain(|backup| backup.archive == *self.archive && Some(backup.id) == last_started);
        stored.catalog.backups.extend(reader.overview_of(listing).await?.catalog.backups);
        Ok(stored)
    }

    /// Derives the record from the `stored` backups. It is that of the backup which this one continues. If there is no
    /// such backup, a new history begins after the last stored one.
    async fn find(&self, stored: &Inventory) -> Result<Lineage> {
        let reader = earlier::reader(self.store, self.archive);
        // `last_taken` is the readable backup with the highest revision, unless another one's manifest shows that it
        // was taken after that one.
        let last_here = last_taken(stored.backups_of(self.archive));
        // "Here" is this backup's archive, and "elsewhere" is that of another UID.
        let latest = stored.catalog.backups.iter().find(|backup| backup.has_manifest());
        let latest_elsewhere = latest.filter(|latest| latest.archive != *self.archive);
        // The same etcd may go on under a new UID. But a change log under the old UID may have writes that this etcd
        // lacks, which only the comparison of two histories shows.
        let elsewhere_without_log =
            latest_elsewhere.filter(|backup| stored.runs_of(&backup.archive).is_empty());
        if let Some(candidate) = last_here.or(elsewhere_without_log) {
            let previous =
                reader.source().manifest(&candidate.archive, candidate.id).await?.manifest;
            // A new cluster ID means that the operator has restored the cluster, so there is nothing to compare.
            if self.operator.manages_etcd() && !self.has_cluster_id_of(&previous) {
                return Ok(Lineage::first(self.manifest.id));
            }
            let was_replaced =
                latest_elsewhere.is_some_and(|other| has_replaced(stored, other, candidate));
            if !was_replaced && self.continues(candidate, &previous, stored).await? {
                return Ok(stored.lineage(candidate));
            }
        }
        // A backup whose encryption key is missing also counts as an earlier history, so that whoever has the key
        // learns that this etcd may lack its data. A managed etcd needs no such warning, because the operator itself
        // notices if the members lose their data.
        let undecryptable = stored.catalog.backups.first().filter(|newest| {
            !self.operator.manages_etcd()
                && newest.usability() == Usability::Unreadable(Obstacle::KeyMissing)
        });
        // The new history follows the newest one. `latest_elsewhere` is set only if it is newer than `last_here`.
        Ok(match latest_elsewhere.or(last_here).or(undecryptable) {
            Some(last) => stored.lineage(last).next(last.archive.uid(), last.id, self.manifest.id),
            None => Lineage::first(self.manifest.id),
        })
    }
}

/// Whether the etcd of `other` has replaced that of `candidate`, because the latter was empty or the user accepted the
/// change. A replaced etcd that returns begins a new history, but only once: its record then lists `other`'s UID.
fn has_replaced(stored: &Inventory, other: &Backup, candidate: &Backup) -> bool {
    let has_returned_before =
        stored.lineage(candidate).earlier.iter().any(|earlier| earlier.uid == other.archive.uid());
    let was_left = stored.lineage(other).earlier.iter().any(|earlier| {
        earlier.uid == candidate.archive.uid()
            && matches!(earlier.verdict, Some(Verdict::Empty | Verdict::Accepted))
    });
    was_left && !has_returned_before
}
