//! Keeps a backup indefinitely: retention does not delete the backup until a person releases it.
//!
//! The marker object `wanted-99990101T000000Z.json` records this. Readers leave markers of the same kind.
//! `dropped-<UTC>.json` and `released-<UTC>.json` record the start and the end of a hold, which lasts for a limited time.

use bytes::Bytes;
use jiff::Timestamp;

use crate::{
    base::time,
    error::{Error, Result},
    formats::layout::{ArchivePath, BackupId, FOR_GOOD},
    listing::catalogue::MARKER,
    stores::Store,
};

/// Keeps the backup indefinitely. Fails if there is no such backup.
pub async fn begin(store: &dyn Store, archive: &ArchivePath, id: BackupId) -> Result<()> {
    let manifest = archive.manifest(id)?;
    store.head(&manifest).await?;
    let note = archive.wanted(id, FOR_GOOD)?;
    store.put_if_absent(&note, Bytes::from_static(MARKER), None).await?;
    // Retention may have deleted the backup meanwhile. A marker without a manifest is removed after a day.
    store.head(&manifest).await.map(drop)
}

/// Lets retention delete the backup again.
pub async fn end(store: &dyn Store, archive: &ArchivePath, id: BackupId) -> Result<()> {
    store.delete(&archive.wanted(id, FOR_GOOD)?).await
}

/// Records that most keys of the backup had vanished at `time`. The backup that shows this may be deleted afterwards.
pub async fn hold(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    time: Timestamp,
) -> Result<()> {
    mark(store, archive, id, &format!("dropped-{}.json", time::print(time))).await
}

/// Ends the holds that began before `now`.
pub async fn release(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    now: Timestamp,
) -> Result<()> {
    mark(store, archive, id, &format!("released-{}.json", time::print(now))).await
}

/// Does nothing if the store lacks the backup.
async fn mark(store: &dyn Store, archive: &ArchivePath, id: BackupId, name: &str) -> Result<()> {
    match store.head(&archive.manifest(id)?).await {
        Ok(_) => {
            store.put_if_absent(&archive.object(id, name)?, MARKER.into(), None).await.map(drop)
        }
        Err(Error::NotFound(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deleting::abandoned;
    use crate::deleting::retention::{self, Fate, Policy};
    use crate::fixture;
    use crate::listing::catalogue::{self, Listed};
    use crate::stores::objects::Objects;

    async fn listed(store: &dyn Store) -> Vec<Listed> {
        catalogue::list(store, &fixture::archive()).await.unwrap()
    }

    /// The notes that protect the older backup, and whether retention keeps that at this time.
    async fn judged(store: &dyn Store, now: Timestamp) -> (usize, bool) {
        let all = listed(store).await;
        let pinned = retention::pinned(&all, now);
        let candidate = |one: &Listed| retention::Candidate {
            id: one.id,
            is_damaged: false,
            is_for_users: false,
            has_successor: false,
            locked_until: None,
        };
        let candidates: Vec<_> = all.iter().map(|one| ((), candidate(one))).collect();
        let policy = Policy { max_backups: Some(1), ..Policy::default() };
        let verdicts = retention::judge(&candidates, Some(()), &policy, &pinned, now);
        let is_note = |key: &&crate::base::key::Key| key.as_str().contains("/wanted-");
        (all[1].others.iter().filter(is_note).count(), verdicts[1].1.fate == Fate::Keep)
    }

    #[tokio::test]
    async fn a_kept_backup_stays_for_years_and_goes_when_that_is_ended() {
        let store = Objects::memory();
        let old = fixture::store(&store, 5, "10:00:00").await;
        fixture::store(&store, 9, "11:00:00").await;
        let years_later = "2099-01-01T00:00:00Z".parse().unwrap();
        assert_eq!(judged(&store, years_later).await, (0, false));

        begin(&store, &fixture::archive(), old).await.unwrap();
        begin(&store, &fixture::archive(), old).await.unwrap();
        assert_eq!(judged(&store, years_later).await, (1, true));
        assert_eq!(
            listed(&store).await.iter().map(|one| one.is_kept).collect::<Vec<_>>(),
            [false, true]
        );

        end(&store, &fixture::archive(), old).await.unwrap();
        assert_eq!(judged(&store, years_later).await, (0, false));
        let gone = BackupId::new(7, old.start());
        let error = begin(&store, &fixture::archive(), gone).await.unwrap_err();
        assert_eq!(error.reason(), "NotFound");
    }

    #[tokio::test]
    async fn a_stored_marker_of_the_year_9997_keeps_nothing_and_is_removed() {
        let (store, now) =
            (Objects::memory(), "2027-01-05T12:00:00Z".parse::<Timestamp>().unwrap());
        let old = fixture::store(&store, 5, "10:00:00").await;
        fixture::store(&store, 9, "11:00:00").await;
        let folder = fixture::archive().backup(old.start()).unwrap();
        for name in ["wanted-99970106T184107Z.json", "wanted-99980101T000000Z.json"] {
            store.put_if_absent(&folder.join(name).unwrap(), MARKER.into(), None).await.unwrap();
        }
        assert_eq!(judged(&store, now).await, (2, false));

        begin(&store, &fixture::archive(), old).await.unwrap();
        let found = abandoned::find(&store, &folder, now).await.unwrap();
        abandoned::remove(&store, &found).await.unwrap();
        assert_eq!(judged(&store, now).await, (1, true), "the marker of `keep` stays");
    }
}
