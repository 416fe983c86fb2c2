//! Which of several clusters with the same name a restore means. Pure.
//!
//! Deleting a Cluster and creating it again gives it another UID, and the store keeps the backups of each.

use api::sidecar::StoredBackup;

use crate::spec::restore::{BackupQuery, BackupTarget};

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
                    && it.revision > newest.revision
            };
            if let Some(earlier) = readable().find(is_ahead) {
                return Err(ambiguous(query, newest, earlier));
            }
            None
        }
    };
    Ok(Some(&found.unwrap_or(newest).cluster_uid))
}

/// A restore raises the revision above that of all backups of the name. So a lower one shows a fresh start.
fn ambiguous(query: &BackupQuery, newest: &StoredBackup, earlier: &StoredBackup) -> String {
    let describe = |it: &StoredBackup| {
        format!(
            "UID {}, revision {}, last backup at {:.0}",
            it.cluster_uid, it.revision, it.finish_time
        )
    };
    let store = query.claim.as_ref().map_or_else(
        || "the store's s3, gcs or azure".to_owned(),
        |claim| format!("pv: {{claimName: {claim}}}"),
    );
    format!(
        "the last cluster named {name} ({}) has less history than an earlier one ({}), so it may have started empty; \
         choose one by setting spec.restore to location: {{clusterName: {name}, uid: UID, {store}}}",
        describe(newest),
        describe(earlier),
        name = query.cluster,
    )
}
