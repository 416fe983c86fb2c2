//! Chooses the newest of the listed backups.
//!
//! Within an archive the revision decides: it only grows, while clocks may go back. Between archives, such as those of
//! a cluster before and after a restore, revisions cannot be compared, and a listing shows only times.
//! `archive_reader` corrects this order with what the manifests record, see [`crate::manifest::Follows`].

use std::collections::BTreeMap;

use crate::{
    error::{Error, Result},
    formats::layout::{ArchivePath, BackupId},
    listing::catalogue::{self, Committed, Listed, age},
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

/// The newest backup that is complete and not damaged, according to the list and its manifest. Fails if it finds a
/// manifest of a later version first: that backup may be the newest.
pub async fn newest_whole(store: &dyn Store, backups: &[Listed]) -> Result<Option<Newest>> {
    let mut left: Vec<&Listed> = backups.iter().collect();
    let mut passed_over = Vec::new();
    while let Some(listed) = newest_of(left.iter().copied()) {
        left.retain(|one| *one != listed);
        let flaw = match catalogue::read(store, &listed.archive, listed.id).await {
            Ok(committed) => match listed.flaw(Some(committed.manifest.stored.size)) {
                None => {
                    let listed = listed.clone();
                    return Ok(Some(Newest { listed, committed, passed_over }));
                }
                Some(flaw) => flaw,
            },
            Err(error @ (Error::Damaged { .. } | Error::NotFound(_))) => error.to_string(),
            Err(error) => return Err(error),
        };
        passed_over.push((listed.id, flaw));
    }
    Ok(None)
}

/// The newest backup. Between archives the time decides.
pub fn newest(backups: &[Listed]) -> Option<&Listed> {
    newest_of(backups.iter())
}

pub(crate) fn newest_of<'a>(backups: impl Iterator<Item = &'a Listed>) -> Option<&'a Listed> {
    let mut of_each: BTreeMap<&ArchivePath, &Listed> = BTreeMap::new();
    for listed in backups {
        let newest = of_each.entry(&listed.archive).or_insert(listed);
        if newest.id < listed.id {
            *newest = listed;
        }
    }
    of_each.into_values().max_by_key(|listed| age(listed))
}
