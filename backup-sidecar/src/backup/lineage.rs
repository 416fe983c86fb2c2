//! Finds the history of a new backup, for its manifest.
//!
//! This usually takes only a few small reads. If the history does not continue, [`super::succession`] compares the data
//! later. If etcd or a store does not answer, the record is provisional, and the next backup asks again.

use std::time::Duration;

use anyhow::{Context, Result};
use archive::{
    inventory::{Listing, Obstacle, Usability},
    lineage::{Lineage, Verdict},
};
use archive_reader::{Backup, Inventory, last_taken};
use tokio::time::timeout;

use super::continuity::NewBackup;
use super::earlier;

/// How long a finished upload waits for a slow store. Without a quorum, clients wait too.
const TIMEOUT: Duration = Duration::from_secs(20);
const TIMEOUT_WITHOUT_QUORUM: Duration = Duration::from_secs(5);

impl NewBackup<'_> {
    /// `before` is what was stored under the cluster's name, if that was listed during the upload. The backup is stored
    /// whatever fails here.
    pub(super) async fn lineage(&self, before: Option<&Listing>) -> Lineage {
        let limit = if self.may_lack_quorum() { TIMEOUT_WITHOUT_QUORUM } else { TIMEOUT };
        let mut lineage = Lineage::first(self.manifest.id);
        let searching = async {
            let mut search = Box::pin(self.search(before, &mut lineage));
            match timeout(limit, &mut search).await {
                Err(_) => timeout(self.lookup.extra_time(), search).await,
                searched => searched,
            }
        };
        let (live_keys, searched) = tokio::join!(self.live_keys(), searching);
        let searched = searched.context("timed out reading the earlier backups").flatten();
        let sample = live_keys.and(self.sample().await);
        if sample.is_err() && !lineage.is_provisional && lineage.began != self.manifest.id {
            // The next backup appends the record that this one has copied, which would list each history twice.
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

    /// After a failure, `lineage` has what was found until then.
    async fn search(&self, before: Option<&Listing>, lineage: &mut Lineage) -> Result<()> {
        *lineage = self.find(&self.newest_backups(before).await?).await?;
        let is_retry = lineage.is_provisional;
        let mut found = lineage.clone();
        if is_retry {
            found = Box::pin(self.find_before_provisional()).await?;
        }
        if found == Lineage::first(self.manifest.id) {
            found = Box::pin(self.find_in_copy()).await?;
        }
        *lineage = if is_retry { lineage.clone().completed_by(found) } else { found };
        Ok(())
    }

    /// The first store may have been lost together with etcd's disk. Only the copy then shows what came before.
    async fn find_in_copy(&self) -> Result<Lineage> {
        let Some(copy) = self.copy.filter(|_| !self.is_managed()) else {
            return Ok(Lineage::first(self.manifest.id));
        };
        let in_copy = NewBackup { store: copy.opened().await?.store(), ..*self };
        let mut lineage = in_copy.find_before_provisional().await?;
        for earlier in &mut lineage.earlier {
            earlier.is_in_copy = true;
        }
        Ok(lineage)
    }

    async fn find_before_provisional(&self) -> Result<Lineage> {
        let mut stored = earlier::reader(self.store, self.archive).inventory_of_backups().await?;
        let backups = &mut stored.catalog.backups;
        backups.retain(|one| !one.is_provisional());
        backups.retain(|one| !self.is_managed() || one.archive == *self.archive);
        self.find(&stored).await
    }

    async fn newest_backups(&self, before: Option<&Listing>) -> Result<Inventory> {
        let reader = earlier::reader(self.store, self.archive);
        let mut listing = match before {
            Some(before) => before.clone(),
            None => reader.source().names().await?.unwrap_or_default(),
        };
        listing.backups.retain(|one| !self.is_managed() || one.archive == *self.archive);
        let mut stored = reader.overview_of(listing.clone()).await?;
        // After etcd has gone back, the last backup is not the one with the highest revision.
        let last_started = stored.archives.get(self.archive).and_then(|it| it.last_started);
        listing.backups.retain(|one| one.archive == *self.archive && Some(one.id) == last_started);
        stored.catalog.backups.extend(reader.overview_of(listing).await?.catalog.backups);
        Ok(stored)
    }

    async fn find(&self, stored: &Inventory) -> Result<Lineage> {
        let reader = earlier::reader(self.store, self.archive);
        let own = last_taken(stored.backups_of(self.archive));
        let latest = stored.catalog.backups.iter().find(|one| one.has_manifest());
        let other = latest.filter(|latest| latest.archive != *self.archive);
        // The same etcd may go on under a new UID. But what a log under the old one adds needs a comparison.
        if let Some(own) = own.or(other.filter(|other| stored.runs_of(&other.archive).is_empty())) {
            let previous = reader.source().manifest(&own.archive, own.id).await?.manifest;
            if self.is_managed() && !self.has_id_of(&previous) {
                return Ok(Lineage::first(self.manifest.id));
            }
            let was_replaced = other.is_some_and(|other| has_replaced(stored, other, own));
            if !was_replaced && self.continues(own, &previous, stored).await? {
                return Ok(stored.lineage(own));
            }
        }
        // A user with the missing key must still learn that this etcd may lack that data.
        let unread = stored.catalog.backups.first().filter(|newest| {
            !self.is_managed() && newest.usability() == Usability::Unreadable(Obstacle::KeyMissing)
        });
        Ok(match other.or(own).or(unread) {
            Some(last) => stored.lineage(last).next(last.archive.uid(), last.id, self.manifest.id),
            None => Lineage::first(self.manifest.id),
        })
    }
}

/// Whether an unrelated etcd has taken the place of `own`, which is therefore a newcomer when it returns.
fn has_replaced(stored: &Inventory, other: &Backup, own: &Backup) -> bool {
    let has_returned_before =
        stored.lineage(own).earlier.iter().any(|it| it.uid == other.archive.uid());
    let was_left = stored.lineage(other).earlier.iter().any(|it| {
        it.uid == own.archive.uid()
            && matches!(it.verdict, Some(Verdict::Empty | Verdict::Accepted))
    });
    was_left && !has_returned_before
}
