//! Sorts backups, and chooses one of them.
//!
//! Within an archive the revision decides: it only grows, while clocks may go back. Between archives, such as those of
//! a cluster before and after a restore, revisions cannot be compared, and a listing shows only times.
//! `archive_reader` corrects this order with what the manifests record, see [`crate::manifest::Follows`].

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Committed, Listed};
use crate::{
    error::{Error, Result},
    layout::{ArchivePath, BackupId},
    store::Store,
    time,
};

/// Sorts the backups of several archives: the newest comes first, then the newest of the rest, and so on.
pub(super) fn newest_first(backups: Vec<Listed>) -> Vec<Listed> {
    let mut of_each: BTreeMap<ArchivePath, Vec<Listed>> = BTreeMap::new();
    let mut sorted = Vec::with_capacity(backups.len());
    for listed in backups {
        of_each.entry(listed.archive.clone()).or_default().push(listed);
    }
    for archive in of_each.values_mut() {
        archive.sort_by_key(|listed| listed.id);
    }
    while let Some(archive) = of_each.values_mut().max_by_key(|archive| archive.last().map(age)) {
        let Some(newest) = archive.pop() else { break };
        sorted.push(newest);
    }
    sorted
}

/// The sort key for backups of different archives. The start is part of the ID, which stays the same if the store
/// is copied. If the manifest is older than the start, the clock of the writer was ahead. IDs have whole seconds.
fn age(listed: &Listed) -> (Timestamp, Timestamp, u64) {
    let committed = time::whole_second(listed.committed);
    (listed.id.start().min(committed), listed.committed, listed.id.revision())
}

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
        let flaw = match super::read(store, &listed.archive, listed.id).await {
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

/// The newest backup that was begun at this time or before.
#[deprecated(note = "use `archive_reader::Reader::plan`, which includes the change log")]
pub fn at_time(backups: &[Listed], time: Timestamp) -> Option<&Listed> {
    newest_of(backups.iter().filter(|listed| listed.id.start() <= time))
}

/// The backup with the highest revision up to this one. All backups must be from one archive.
#[deprecated(note = "use `archive_reader::Reader::plan`, which includes the change log")]
pub fn at_revision(backups: &[Listed], revision: u64) -> Option<&Listed> {
    newest_of(backups.iter().filter(|listed| listed.id.revision() <= revision))
}

/// The backup with this ID. `uid` is needed if several archives have one.
pub fn by_id<'a>(backups: &'a [Listed], id: BackupId, uid: Option<&str>) -> Result<&'a Listed> {
    let is_meant =
        |listed: &&Listed| listed.id == id && uid.is_none_or(|uid| listed.archive.uid() == uid);
    let mut found = backups.iter().filter(is_meant);
    match (found.next(), found.next()) {
        (Some(one), None) => Ok(one),
        (None, _) => Err(Error::NotFound(format!("the backup {id}"))),
        (Some(one), Some(other)) => Err(Error::BadInput(format!(
            "{id} exists under both UID {} and UID {}; specify the UID",
            one.archive.uid(),
            other.archive.uid()
        ))),
    }
}

fn newest_of<'a>(backups: impl Iterator<Item = &'a Listed>) -> Option<&'a Listed> {
    let mut of_each: BTreeMap<&ArchivePath, &Listed> = BTreeMap::new();
    for listed in backups {
        let newest = of_each.entry(&listed.archive).or_insert(listed);
        if newest.id < listed.id {
            *newest = listed;
        }
    }
    of_each.into_values().max_by_key(|listed| age(listed))
}
