//! Which of several clusters with the same name a restore means. Pure.
//!
//! Deleting a Cluster and creating it again gives it another UID, and the store keeps the backups of each.

use api::sidecar::StoredBackup;
use jiff::Timestamp;

use crate::spec::restore::{BackupQuery, BackupTarget};

/// The revision of an etcd that has no keys yet. An earlier cluster may have its data in the change log alone.
const NEVER_WRITTEN: i64 = 1;

/// The UID of the cluster that is meant; `None` without backups. `all` is sorted, newest first. The error asks the user
/// to choose.
pub fn meant<'a>(
    query: &'a BackupQuery,
    all: &'a [StoredBackup],
) -> Result<Option<&'a str>, String> {
    if let Some(uid) = &query.uid {
        return Ok(Some(uid));
    }
    let Some(newest) = all.first() else { return Ok(None) };
    let readable = || all.iter().filter(|it| it.damaged.is_none());
    let found = match (&query.id, query.target) {
        (Some(id), _) => all.iter().find(|it| it.id == *id),
        (None, BackupTarget::Time(time)) => {
            all.iter().find(|it| it.start_time <= time).or(all.last())
        }
        (None, BackupTarget::Revision(revision)) => {
            // A restored cluster begins with a compacted history, so its range lies above that of its source.
            let spans = |one: &&StoredBackup| {
                let mut own = readable().filter(|it| it.cluster_uid == one.cluster_uid);
                one.revision >= revision && own.any(|it| it.compact_revision <= revision)
            };
            let before = readable()
                .filter(|it| it.revision <= revision)
                .min_by_key(|it| revision - it.revision);
            readable().find(spans).or(before)
        }
        (None, BackupTarget::Latest) => {
            // A damaged manifest has no revision to compare. The selection reports the damage.
            let is_ahead = |it: &&StoredBackup| {
                newest.damaged.is_none()
                    && it.cluster_uid != newest.cluster_uid
                    && (it.revision > newest.revision || newest.revision <= NEVER_WRITTEN)
            };
            if let Some(earlier) = readable().find(is_ahead) {
                return Err(ambiguous(query, newest, earlier));
            }
            None
        }
    };
    Ok(Some(&found.unwrap_or(newest).cluster_uid))
}

/// Asks the user to choose if `time` lies between the last backup of the cluster `uid` and the oldest one of a later
/// cluster. That one may have existed then, and retention may have deleted its backups of that time.
pub fn unknown_at(
    query: &BackupQuery,
    uid: &str,
    time: Timestamp,
    all: &[StoredBackup],
) -> Option<String> {
    let last = all.iter().find(|it| it.cluster_uid == uid).filter(|it| it.finish_time < time)?;
    let next = all.iter().rfind(|it| it.cluster_uid != uid && it.start_time > time);
    let next = next.filter(|_| query.uid.is_none())?;
    Some(format!(
        "no backup shows which cluster named {} existed at {time}: it is after the last backup of one ({}) and before \
         the oldest of the next ({}); {}",
        query.cluster,
        describe(last),
        describe(next),
        how_to_choose(query)
    ))
}

/// A restore raises the revision above that of all backups of the name. So a lower one shows a fresh start.
fn ambiguous(query: &BackupQuery, newest: &StoredBackup, earlier: &StoredBackup) -> String {
    format!(
        "the last cluster named {} ({}) may have started empty, and may have less history than an earlier one ({}); {}",
        query.cluster,
        describe(newest),
        describe(earlier),
        how_to_choose(query)
    )
}

fn describe(backup: &StoredBackup) -> String {
    format!(
        "UID {}, revision {}, at {:.0}",
        backup.cluster_uid, backup.revision, backup.finish_time
    )
}

fn how_to_choose(query: &BackupQuery) -> String {
    let store = query.claim.as_ref().map_or_else(
        || "and the store under s3, gcs or azure".to_owned(),
        |claim| format!("pv: {{claimName: {claim}}}"),
    );
    let name = &query.cluster;
    format!(
        "choose one by setting spec.restore.location to {{clusterName: {name}, uid: UID, {store}}} instead"
    )
}
