//! Gives each store the attachments that it lacks, or that are damaged in it.
//!
//! No mark records their damage, so they are read: once a day, and whenever the listings change.

use std::collections::BTreeMap;

use archive::formats::attachments::Attached;
use archive::formats::layout::{ATTACHMENTS, ArchivePath, BackupId};
use archive::listing::catalogue::Listed;
use archive::restoring::attachments::read_stored;
use archive::stores::Store;
use archive::{Error, Result};
use archive_reader::{Backup, Catalog};
use futures::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};

use super::objects::{in_target, put};
use super::side::Side;

const INTERVAL: SignedDuration = SignedDuration::from_hours(24);
const CONCURRENT_CHECKS: usize = 16;

/// The backups whose attachments this process has read in both stores.
#[derive(Debug, Default)]
pub(crate) struct CheckedAttachments(BTreeMap<BackupId, Check>);

#[derive(Clone, Copy, Debug)]
struct Check {
    time: Timestamp,
    /// Whether the first store and the copy listed the object.
    is_listed: [bool; 2],
}

/// What became of the attachments of one backup.
pub(super) enum Outcome {
    Intact,
    Repaired,
    /// Neither store has them intact.
    Lost(Error),
    Failed(Error),
}

impl CheckedAttachments {
    /// Checks and repairs the attachments of the backups that both stores have, as far as that is due.
    pub(super) async fn repair(
        &mut self,
        [from, to]: [&Side; 2],
        first: &Catalog,
        copied: &Catalog,
    ) -> Vec<(BackupId, Outcome)> {
        let now = to.clock.now();
        let copied: BTreeMap<_, _> = copied.backups.iter().map(|one| (one.id, one)).collect();
        self.0.retain(|_, last| now.duration_since(last.time) < INTERVAL);
        let mut repairs = Vec::new();
        for one in &first.backups {
            let (Some(attached), Some(copy)) = (&one.attachments, copied.get(&one.id)) else {
                continue;
            };
            // A manifest that was overwritten in one store must not decide what the other keeps.
            let is_same = one.stored.manifest_digest == copy.stored.manifest_digest;
            let is_listed = [has_object(one), has_object(copy)];
            let is_checked = self.0.get(&one.id).is_some_and(|last| last.is_listed == is_listed);
            if is_same && !is_checked {
                let repair = Box::pin(repair(from, to, one, attached));
                repairs.push(async move { (one.id, is_listed, repair.await) });
            }
        }
        let ended: Vec<_> = stream::iter(repairs).buffered(CONCURRENT_CHECKS).collect().await;
        let mut outcomes = Vec::new();
        for (id, is_listed, outcome) in ended {
            if !matches!(outcome, Outcome::Failed(_)) {
                self.0.insert(id, Check { time: now, is_listed });
            }
            outcomes.push((id, outcome));
        }
        outcomes
    }
}

fn has_object(backup: &Backup) -> bool {
    backup.listed.as_ref().is_some_and(Listed::has_attachments)
}

async fn repair(from: &Side, to: &Side, backup: &Backup, attached: &Attached) -> Outcome {
    if let Err(Error::NotFound(_)) = check_exists(from, &backup.archive, backup.id).await {
        return Outcome::Intact;
    }
    for (good, bad) in [(from, to), (to, from)] {
        match supply(good, bad, &backup.archive, backup.id, attached).await {
            Ok(true) => return Outcome::Repaired,
            Ok(false) => {}
            Err(error) if is_lacking(&error) => return Outcome::Lost(error),
            Err(error) => return Outcome::Failed(error),
        }
    }
    Outcome::Intact
}

/// Copies the attachments of a backup, if `from` has them intact and `to` does not. The data is worth copying without
/// them, and [`CheckedAttachments::repair`] reports that they are lost.
pub(super) async fn copy(
    from: &Side,
    to: &Side,
    archive: &ArchivePath,
    id: BackupId,
    attached: Option<Attached>,
) -> Result<()> {
    let Some(attached) = attached else { return Ok(()) };
    match Box::pin(supply(from, to, archive, id, &attached)).await {
        Err(Error::NotFound(_)) => check_exists(from, archive, id).await,
        Err(error) if !is_lacking(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Retention may have deleted the whole backup since it was listed.
async fn check_exists(side: &Side, archive: &ArchivePath, id: BackupId) -> Result<()> {
    side.store.head(&archive.manifest(id)?).await.map(drop)
}

/// Returns false if `to` has the attachments already.
async fn supply(
    from: &Side,
    to: &Side,
    archive: &ArchivePath,
    id: BackupId,
    attached: &Attached,
) -> Result<bool> {
    let is_damaged = match read_stored(&to.store, archive, id, attached).await {
        Ok(_) => return Ok(false),
        Err(Error::NotFound(_)) => false,
        Err(Error::Damaged { .. }) => true,
        // An object in an archive tier is not known to be bad.
        Err(error) if error.is_inaccessible() => return Ok(false),
        Err(error) => return Err(error),
    };
    let bytes = read_stored(&from.store, archive, id, attached).await?;
    let key = archive.object(id, ATTACHMENTS)?;
    if is_damaged {
        to.store.delete(&key).await.map_err(in_target)?;
    }
    put(to, &key, bytes, to.lock_until(id.start())).await?;
    Ok(true)
}

/// Whether [`supply`] has failed because its source has no usable attachments either.
fn is_lacking(error: &Error) -> bool {
    matches!(error, Error::NotFound(_) | Error::Damaged { .. }) || error.is_inaccessible()
}
