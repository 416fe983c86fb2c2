//! Finds the ancestry of a Cluster's new backup. Usually that is a copy of the last backup's record.

use std::time::Duration;

use api::internal::provenance::{Others, Provenance, Start};
use archive::{
    Result, catalogue,
    internal::{Ancestry, Extensions},
    inventory::{Listing, Usability},
    manifest::Manifest,
};
use archive_reader::Inventory;
use archive_reader::internal::{AncestryWriter, Branch, is_recorded};

use super::{continuity::NewBackup, earlier};
use crate::cluster_archive::{branches, with_timeout};

/// How long a finished upload waits for slow stores.
const TIMEOUT: Duration = Duration::from_secs(20);
const COPY_TIMEOUT: Duration = Duration::from_secs(5);
/// `once` and earlier releases write no record, so this many backups are searched for the last one.
const SEARCHED_BACKUPS: usize = 20;

/// Whether this backup has all of the user's choices.
pub(crate) fn has_choices(backup: &Manifest, provenance: Option<&Provenance>) -> bool {
    let ancestry = Extensions::of(backup).ancestry.into_valid().unwrap_or_default();
    provenance.is_none_or(|provenance| is_recorded(provenance, &ancestry))
}

impl NewBackup<'_> {
    /// `before` is what was stored under the cluster's name, if that was listed. The backup is stored whatever fails.
    pub(super) async fn ancestry(
        &self,
        provenance: &Provenance,
        before: Option<&Listing>,
    ) -> Ancestry {
        let uid = self.archive.uid();
        let writer =
            AncestryWriter { uid, revision: self.manifest.revision, provenance, stored: &[] };
        let search = Box::pin(self.find_ancestry(writer, before));
        with_timeout(TIMEOUT, "reading the earlier backups", search).await.unwrap_or_else(|error| {
            tracing::warn!("this backup may not record all that the cluster began from: {error}");
            Ancestry { is_provisional: true, ..writer.record(None) }
        })
    }

    async fn find_ancestry(
        &self,
        writer: AncestryWriter<'_>,
        before: Option<&Listing>,
    ) -> Result<Ancestry> {
        let provenance = writer.provenance;
        let reader = earlier::reader(self.store, self.archive);
        let listing = match before {
            Some(before) => before.clone(),
            None => reader.source().names().await?.unwrap_or_default(),
        };
        let previous = self.previous_ancestry(&listing).await?;
        let began_alone =
            provenance.start == Start::Empty && provenance.others == Others::Undecided;
        let has_news = !is_recorded(provenance, &previous.clone().unwrap_or_default());
        if (previous.is_some() || began_alone) && !has_news {
            return Ok(writer.record(previous));
        }
        let first = reader.overview_of(listing).await?;
        let copy = match Box::pin(self.overview_of_copy()).await {
            Ok(copy) => copy,
            // After the loss of the first store, only the copy knows the ancestors.
            Err(error) if previous.is_none() && !has_other_archive(&first, writer.uid) => {
                return Err(error);
            }
            Err(_) => Inventory::default(),
        };
        let stored = branches::of_stores(&first, &copy);
        let previous = previous.or_else(|| complete_record(&stored, writer.uid));
        Ok(AncestryWriter { stored: &stored, ..writer }.record(previous))
    }

    /// `None` until a backup has recorded the cluster's start. A cluster that began under an earlier release gets an
    /// empty record, so that the archives before it are judged as they were.
    async fn previous_ancestry(&self, listing: &Listing) -> Result<Option<Ancestry>> {
        let own = listing.backups.iter().filter(|listed| listed.archive == *self.archive);
        let mut began_earlier = false;
        for listed in own.take(SEARCHED_BACKUPS) {
            let manifest = match catalogue::read(&**self.store, self.archive, listed.id).await {
                Ok(committed) => committed.manifest,
                Err(error) if Usability::of(&error).is_some() => continue,
                Err(error) => return Err(error),
            };
            match Extensions::of(&manifest).ancestry.into_valid() {
                Some(ancestry) if !ancestry.is_provisional => return Ok(Some(ancestry)),
                Some(_) => {}
                None => began_earlier = true,
            }
        }
        Ok(began_earlier.then(Ancestry::default))
    }

    async fn overview_of_copy(&self) -> Result<Inventory> {
        let Some(copy) = self.copy else { return Ok(Inventory::default()) };
        let reading = async { copy.opened().await?.overview().await };
        with_timeout(COPY_TIMEOUT, "listing the copy", Box::pin(reading)).await
    }
}

fn has_other_archive(store: &Inventory, own_uid: &str) -> bool {
    store.catalog.backups.iter().any(|backup| backup.archive.uid() != own_uid)
}

fn complete_record(stored: &[Branch], uid: &str) -> Option<Ancestry> {
    let own = stored.iter().find(|branch| branch.uid == uid)?;
    own.ancestry.clone().filter(|ancestry| !ancestry.is_provisional)
}
