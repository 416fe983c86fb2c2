//! Chooses a backup from a listing alone, and keeps the earlier name of `pin`.

use jiff::Timestamp;

use crate::{
    choosing::newest::newest_of,
    error::{Error, Result},
    formats::layout::{ArchivePath, BackupId},
    listing::catalogue::{Listed, pin},
    stores::Store,
};

/// The earlier name of [`pin`].
#[deprecated(note = "renamed to `pin`")]
pub async fn want(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    now: Timestamp,
) -> Result<()> {
    pin(store, archive, id, now).await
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
