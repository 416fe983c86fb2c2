//! Builds the [`Ancestry`] record in the manifest of a Cluster's new backup.
//!
//! A Cluster that is created again keeps its name but gets a new UID, and so a new archive. The record says which other
//! UIDs' data the Cluster has (*ancestors*), and which data the user has given up (*declined*). It is made from the
//! [`Provenance`], in which the operator reports how the Cluster started and the user's *choices*: restores in place,
//! and annotations that decline data.
//!
//! Usually the record repeats that of the last backup. If a store does not answer, the record is provisional, and the
//! next backup completes it. The copy must answer only if the first store has neither a record nor another UID's
//! backups.

use std::time::Duration;

use api::sidecar_protocol::provenance::{Others, Provenance, Start};
use archive::Result;
use archive::formats::manifest::{Ancestry, Manifest, Reason};
use archive::listing::catalogue;
use archive::listing::inventory::{Listing, Usability};
use archive_reader::{AncestryWriter, Branch, Inventory, is_recorded};

use super::{continuity::NewBackup, earlier};
use crate::cluster_archive::{branches, with_timeout};

/// How long a finished upload waits for slow stores.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The limit before a recovery from quorum loss. It is shorter because etcd's clients are waiting.
const TIMEOUT_BEFORE_RECOVERY: Duration = Duration::from_secs(5);
const COPY_TIMEOUT: Duration = Duration::from_secs(5);
/// How many backups are searched for the last record. The command `once` and earlier releases write no record.
const SEARCHED_BACKUPS: usize = 20;

/// Whether the backup's record is complete and has all of the user's choices. True without a `provenance`.
pub(crate) fn has_choices(backup: &Manifest, provenance: Option<&Provenance>) -> bool {
    let ancestry = backup.ancestry.valid().cloned().unwrap_or_default();
    provenance.is_none_or(|provenance| is_recorded(provenance, &ancestry))
}

/// What the cluster's earlier backups in the first store record.
#[derive(Default)]
struct EarlierRecords {
    /// The last complete record. If there is none, any backup without a record counts as having an empty one, so that
    /// an upgrade from an earlier release does not change how the cluster ranks when a restore chooses among the UIDs.
    complete: Option<Ancestry>,
    /// The IDs of the backups with a provisional record.
    provisional: Vec<String>,
    /// Whether a manifest could not be read, for example because its encryption key is missing.
    has_unreadable: bool,
}

impl EarlierRecords {
    /// Returns the record of the new backup: the previous record with the user's new choices.
    /// Without a previous record, `writer.record` begins with what the cluster's start implies. `writer.stored` sums up
    /// each UID's data in both stores, and is empty if they were not read.
    fn next(self, writer: AncestryWriter<'_>) -> Ancestry {
        // If the first store has lost this cluster's backups, the copy may still have the record.
        let previous = self.complete.or_else(|| complete_record(writer.stored, writer.uid));
        // The operator reports `first_backup`, if known, only with a choice that declines whatever is stored.
        let had_complete_record = match &writer.provenance.first_backup {
            // Assume that the cluster's first backup had one, unless that backup is known to be provisional.
            Some(first_backup) => !self.provisional.contains(first_backup),
            // An unreadable manifest may hold a complete record.
            None => self.has_unreadable,
        };
        let is_record_lost = previous.is_none() && had_complete_record;
        let mut ancestry = writer.record(previous);
        if is_record_lost {
            // Applied again, a choice that declines whatever is stored would also decline what other clusters have
            // written since. So leave `stored` empty: then only the choices that name a revision count.
            ancestry.declined = AncestryWriter { stored: &[], ..writer }.record(None).declined;
        }
        ancestry
    }
}

impl NewBackup<'_> {
    /// Returns the record for this backup. An error or a timeout makes it provisional, and never fails the backup.
    ///
    /// `before` lists what was stored under the cluster's name. If it is `None`, the store is listed again.
    pub(super) async fn ancestry(
        &self,
        provenance: &Provenance,
        before: Option<&Listing>,
    ) -> Ancestry {
        let uid = self.archive.uid();
        let writer =
            AncestryWriter { uid, revision: self.manifest.revision, provenance, stored: &[] };
        let search = Box::pin(self.find_ancestry(writer, before));
        let is_first_backup = before
            .is_some_and(|it| it.backups.iter().all(|listed| listed.archive != *self.archive));
        with_timeout(
            time_limit(self.manifest.reason, is_first_backup),
            "reading the earlier backups",
            search,
        )
        .await
        .unwrap_or_else(|error| {
            tracing::warn!("this backup may not record all that the cluster began from: {error}");
            Ancestry { is_provisional: true, ..writer.record(None) }
        })
    }

    /// Builds a complete record. Reads the archives of other UIDs, in both stores, only if the record depends on them.
    async fn find_ancestry(
        &self,
        writer: AncestryWriter<'_>,
        before: Option<&Listing>,
    ) -> Result<Ancestry> {
        let provenance = writer.provenance;
        // Covers all archives of the cluster's name in the first store. `names` lists them without reading any object.
        let reader = earlier::reader(self.store, self.archive);
        let listing = match before {
            Some(before) => before.clone(),
            None => reader.source().names().await?.unwrap_or_default(),
        };
        let records = self.earlier_records(&listing).await?;
        let previous = &records.complete;
        // A cluster that started empty has no relation to other UIDs, unless `others` says that the user or the spec
        // has declined their data.
        let began_alone =
            provenance.start == Start::Empty && provenance.others == Others::Undecided;
        let has_new_choices = !is_recorded(provenance, &previous.clone().unwrap_or_default());
        // A previous record already has what the cluster's start implies, so only a new choice needs the other UIDs.
        if (previous.is_some() || began_alone) && !has_new_choices {
            return Ok(records.next(writer));
        }
        // An overview covers every archive, but of most it reads only the newest manifest.
        let first_store = reader.overview_of(listing).await?;
        let copy = match Box::pin(self.overview_of_copy()).await {
            Ok(copy) => copy,
            // After the loss of the first store, only the copy knows the ancestors.
            Err(error) if previous.is_none() && !has_other_archive(&first_store, writer.uid) => {
                return Err(error);
            }
            // A record or another UID's backups suggest that the first store was not lost, so it should know the
            // ancestors. The new record counts as complete, although it misses what only the copy has.
            Err(_) => Inventory::default(),
        };
        let stored = branches::of_stores(&first_store, &copy);
        Ok(records.next(AncestryWriter { stored: &stored, ..writer }))
    }

    /// Reads this cluster's manifests, highest revision first, until one has a complete record.
    async fn earlier_records(&self, listing: &Listing) -> Result<EarlierRecords> {
        let own = listing.backups.iter().filter(|listed| listed.archive == *self.archive);
        let mut records = EarlierRecords::default();
        for listed in own.take(SEARCHED_BACKUPS) {
            let manifest = match catalogue::read(&**self.store, self.archive, listed.id).await {
                Ok(committed) => committed.manifest,
                // The manifest itself is unusable, so a retry would not help.
                Err(error) if Usability::of(&error).is_some() => {
                    records.has_unreadable = true;
                    continue;
                }
                Err(error) => return Err(error),
            };
            match manifest.ancestry.into_valid() {
                Some(ancestry) if !ancestry.is_provisional => {
                    records.complete = Some(ancestry);
                    break;
                }
                Some(_) => records.provisional.push(listed.id.to_string()),
                // Use an empty record, unless an older backup has a complete one.
                None => records.complete = Some(Ancestry::default()),
            }
        }
        Ok(records)
    }

    /// Returns the newest backups of each archive in the copy. The result is empty if there is no copy.
    async fn overview_of_copy(&self) -> Result<Inventory> {
        let Some(copy) = self.copy else { return Ok(Inventory::default()) };
        let reading = async { copy.opened().await?.overview().await };
        with_timeout(COPY_TIMEOUT, "listing the copy", Box::pin(reading)).await
    }
}

/// How long a backup waits for its record. A cluster's first backup gets the full time, because after a recovery the
/// operator no longer knows how the cluster began. `is_first_backup` is false if the store could not be listed.
fn time_limit(reason: Reason, is_first_backup: bool) -> Duration {
    if reason == Reason::BeforeRecovery && !is_first_backup {
        TIMEOUT_BEFORE_RECOVERY
    } else {
        TIMEOUT
    }
}

fn has_other_archive(store: &Inventory, own_uid: &str) -> bool {
    store.catalog.backups.iter().any(|backup| backup.archive.uid() != own_uid)
}

/// Returns the record that either store has for `uid`, unless it is provisional. A [`Branch`] sums up one UID's data.
fn complete_record(stored: &[Branch], uid: &str) -> Option<Ancestry> {
    let own = stored.iter().find(|branch| branch.uid == uid)?;
    own.ancestry.clone().filter(|ancestry| !ancestry.is_provisional)
}

#[cfg(test)]
mod tests {
    use api::sidecar_protocol::provenance::Data;

    use super::*;

    fn other_at(revision: u64) -> Data {
        Data { uid: "other".into(), revision }
    }

    /// Up to where the next backup declines another cluster, which has stored revision 9.
    fn declined(records: EarlierRecords, provenance: &Provenance) -> Option<u64> {
        let ancestry = Some(Ancestry::default());
        let stored = &[Branch { uid: "other".into(), revision: 9, auth_revision: 0, ancestry }];
        let next = records.next(AncestryWriter { uid: "own", revision: 20, provenance, stored });
        assert!(is_recorded(provenance, &next), "another backup would be due");
        next.declined.get("other")
    }

    #[test]
    fn a_choice_is_not_applied_again_when_its_record_is_lost() {
        let rollback =
            Start::Restored { source: other_at(5), first_revision: 10, is_rollback: true };
        let provisional =
            |id: &str| EarlierRecords { provisional: vec![id.into()], ..EarlierRecords::default() };
        for mut choice in [
            Provenance { start: Start::Empty, others: Others::Declined, ..Provenance::default() },
            Provenance { start: rollback, ..Provenance::default() },
            Provenance { start: Start::Moved { revision: 5 }, ..Provenance::default() },
            Provenance { restored_in_place: vec![other_at(5)], ..Provenance::default() },
            Provenance { ignores_later_data: true, ..Provenance::default() },
        ] {
            assert_eq!(declined(EarlierRecords::default(), &choice), Some(9), "{choice:?}");
            let with_new_key = EarlierRecords { has_unreadable: true, ..EarlierRecords::default() };
            assert_eq!(declined(with_new_key, &choice), None, "{choice:?}");

            choice.first_backup = Some("first".into());
            assert_eq!(declined(provisional("first"), &choice), Some(9), "{choice:?}");
            for in_new_store in [EarlierRecords::default(), provisional("later")] {
                assert_eq!(declined(in_new_store, &choice), None, "{choice:?}");
            }
            choice.declined.push(other_at(7));
            assert_eq!(declined(EarlierRecords::default(), &choice), Some(7), "{choice:?}");
        }
    }

    #[test]
    fn a_backup_hurries_only_if_a_later_one_can_complete_its_record() {
        assert_eq!(time_limit(Reason::BeforeRecovery, false), TIMEOUT_BEFORE_RECOVERY);
        assert_eq!(time_limit(Reason::BeforeRecovery, true), TIMEOUT);
        assert_eq!(time_limit(Reason::Final, false), TIMEOUT);
    }
}
