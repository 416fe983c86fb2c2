//! Which of several clusters with the same name a restore means. Pure.
//!
//! Deleting a Cluster and creating it again gives it another UID, and the store keeps the backups of each.

use api::restore::REVISION_JUMP;
use archive::{inventory::Usability, timeline::Moment};
use jiff::Timestamp;

use crate::backup::Backup;
use crate::catalog::Catalog;
use crate::plan::Target;

/// The revision of an etcd that has no keys yet. An earlier cluster may have its data in the change log alone.
const NEVER_WRITTEN: u64 = 1;

/// The UID of the cluster that is meant; `None` without backups. The error says why the user must choose.
pub(super) fn meant(catalog: &Catalog, target: Target) -> Result<Option<&str>, String> {
    let all = || catalog.backups.iter().map(|one| &**one);
    let Some(newest) = all().next() else { return Ok(None) };
    let found = match (target.backup, target.moment) {
        (Some(id), _) => all().find(|one| one.id == id),
        (None, Some(Moment::Time(time))) => {
            all().find(|one| one.stored.start_time <= time).or_else(|| all().next_back())
        }
        (None, Some(Moment::Revision(revision))) => with_revision(catalog, revision),
        (None, None | Some(Moment::Latest)) => {
            let last = newest.id.revision();
            // A restore raises the revision above that of all backups of the name. So a lower one shows a fresh start.
            let is_ahead = |one: &&Backup| {
                one.archive != newest.archive && (one.id.revision() > last || last <= NEVER_WRITTEN)
            };
            if let Some(earlier) = all().filter(|one| may_hold_data(one)).find(is_ahead) {
                return Err(started_empty(newest, earlier));
            }
            None
        }
    };
    Ok(Some(found.unwrap_or(newest).archive.uid()))
}

/// A backup without its key is neither damaged nor absent, and its name still tells its revision. An unsigned one must
/// not hold up a restore, because anybody could have written it.
fn may_hold_data(backup: &Backup) -> bool {
    match backup.usability() {
        Usability::Usable | Usability::Unreadable(_) => true,
        Usability::Damaged | Usability::Unsigned | Usability::Incomplete => false,
    }
}

/// A backup of the cluster that had this revision, or else of the one that came closest to it.
fn with_revision(catalog: &Catalog, revision: u64) -> Option<&Backup> {
    let all = || catalog.backups.iter().map(|one| &**one).filter(|one| may_hold_data(one));
    let reaching = || all().filter(|one| one.id.revision() >= revision);
    // A restored cluster begins with a compacted history, so its range lies above that of its source.
    let has_begun =
        |one: &Backup| one.is_good() && one.stored.compact_revision.unsigned_abs() <= revision;
    let spans = |one: &&Backup| all().any(|own| own.archive == one.archive && has_begun(own));
    // Without the manifest, only the distance shows that a restore lies in between.
    let may_span =
        |one: &&Backup| !one.is_good() && one.id.revision() - revision < REVISION_JUMP / 2;
    let before = all().filter(|one| one.id.revision() <= revision);
    let closest = before.min_by_key(|one| revision - one.id.revision());
    reaching().find(spans).or_else(|| reaching().find(may_span)).or(closest)
}

/// Says so if `time` lies between the last backup of the cluster `uid` and the oldest one of a later cluster. That one
/// may have existed then, and retention may have deleted its backups of that time.
pub(super) fn unknown_at(catalog: &Catalog, uid: &str, time: Timestamp) -> Option<String> {
    let all = || catalog.backups.iter();
    let last = all().find(|one| one.archive.uid() == uid)?;
    let next = all().rfind(|one| one.archive.uid() != uid && one.stored.start_time > time)?;
    (last.stored.finish_time < time).then(|| {
        format!(
            "no backup shows which cluster named {} existed at {time}: it is after the last backup of one ({}) and \
             before the oldest of the next ({})",
            last.archive.cluster(),
            describe(last),
            describe(next)
        )
    })
}

fn started_empty(newest: &Backup, earlier: &Backup) -> String {
    format!(
        "the last cluster named {} ({}) may have started empty, and may have less history than an earlier one ({})",
        newest.archive.cluster(),
        describe(newest),
        describe(earlier)
    )
}

fn describe(backup: &Backup) -> String {
    let stored = &backup.stored;
    let obstacle = match &stored.damaged {
        Some(why) if stored.is_unread => format!(", which cannot be read now: {why}"),
        _ => String::new(),
    };
    format!(
        "UID {}, revision {}, at {:.0}{obstacle}",
        stored.cluster_uid, stored.revision, stored.finish_time
    )
}
