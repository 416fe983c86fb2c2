//! Chooses the newest of the listed backups.
//!
//! Within an archive the revision decides, because clocks may go back. So if etcd was emptied and continues with lower
//! revisions, its earlier backups still count as newer. Between archives, such as those of a cluster before and after a
//! restore, revisions cannot be compared, and a listing shows only times.
//! `archive_reader` corrects this order with what the manifests record, see [`crate::formats::manifest::Follows`].

use std::collections::BTreeMap;

use crate::{
    error::{Error, Result},
    formats::layout::{ArchivePath, BackupId},
    listing::catalogue::{self, Committed, Listed, sort_key},
    stores::Store,
};

/// The newest backup that is not known to be damaged.
#[derive(Clone, Debug, PartialEq)]
pub struct Newest {
    /// The backup.
    pub listed: Listed,
    /// Its manifest.
    pub committed: Committed,
    /// The newer backups, and why each was skipped.
    pub passed_over: Vec<(BackupId, String)>,
}

/// Finds the newest backup that is complete and not damaged, according to the listing and its manifest. Fails if a
/// newer backup's manifest cannot be read for another reason, such as the format of a later release: that backup may be
/// intact.
pub async fn newest_whole(store: &dyn Store, backups: &[Listed]) -> Result<Option<Newest>> {
    let mut remaining: Vec<&Listed> = backups.iter().collect();
    let mut passed_over = Vec::new();
    while let Some(listed) = newest_of(remaining.iter().copied()) {
        remaining.retain(|other| *other != listed);
        let damage = match catalogue::read(store, &listed.archive, listed.id).await {
            // `flaw` describes missing data, data of another size than the manifest says, or a failed check.
            Ok(committed) => match listed.flaw(Some(committed.manifest.stored.size)) {
                None => {
                    let listed = listed.clone();
                    return Ok(Some(Newest { listed, committed, passed_over }));
                }
                Some(damage) => damage,
            },
            Err(error @ (Error::Damaged { .. } | Error::NotFound(_))) => error.to_string(),
            Err(error) => return Err(error),
        };
        passed_over.push((listed.id, damage));
    }
    Ok(None)
}

/// Takes the highest ID of each archive (IDs sort by revision first), and of those backups the latest by time. That
/// time is the backup's start, or when the store received its manifest if that is earlier.
pub(crate) fn newest_of<'a>(backups: impl Iterator<Item = &'a Listed>) -> Option<&'a Listed> {
    let mut newest_by_archive: BTreeMap<&ArchivePath, &Listed> = BTreeMap::new();
    for listed in backups {
        let newest = newest_by_archive.entry(&listed.archive).or_insert(listed);
        if newest.id < listed.id {
            *newest = listed;
        }
    }
    newest_by_archive.into_values().max_by_key(|listed| sort_key(listed))
}
