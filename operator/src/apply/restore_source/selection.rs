//! Asks a sidecar which data a query means, for `spec.restore` and for an `EtcdRestore`, and puts its answer into words.
//!
//! The rules are those of [`Selector`].

#[cfg(test)]
pub mod tests;

use api::selection::{Purpose, Selected, Selection, Selector, Wanted};
use api::sidecar::{RestorePoint, StoredBackup};

use crate::error::SidecarError;
use crate::sidecar::client::SidecarClient;
use crate::spec::restore::{BackupQuery, BackupTarget};

/// Why nothing was selected.
#[derive(Debug)]
pub enum Unselected {
    /// The sidecar or its store has failed.
    Failed(SidecarError),
    /// What the store has instead, and what the user can do.
    Refused(String),
}

/// The data that a query means.
pub async fn select(
    server: &SidecarClient,
    query: &BackupQuery,
    purpose: Purpose,
) -> Result<Selected, Unselected> {
    let selection = match server.selection(&moment(query), query.uid.as_deref(), purpose).await {
        Err(SidecarError::Refused { reason, .. }) if reason == "NoRoute" => {
            Box::pin(from_list(server, query, purpose)).await
        }
        selection => selection,
    };
    found(query, selection.map_err(Unselected::Failed)?).map_err(Unselected::Refused)
}

/// Selects on behalf of a sidecar from an earlier release, which `SIDECAR_IMAGE` may name for good.
async fn from_list(
    server: &SidecarClient,
    query: &BackupQuery,
    purpose: Purpose,
) -> Result<Selection, SidecarError> {
    let wanted = match (&query.id, query.target) {
        (Some(id), _) => Wanted::Backup(id),
        (None, BackupTarget::Latest) => Wanted::Latest,
        (None, BackupTarget::Revision(revision)) => Wanted::Revision(revision),
        (None, BackupTarget::Time(time)) => Wanted::Time(time),
    };
    let moment = &moment(query);
    let resolve = |uid: String| async move {
        if purpose.accepts_inexact() {
            return server.restore_point(moment, &uid).await;
        }
        // Only this route resolves a time without a log. The caller makes the strict check.
        Ok(Some(server.check(moment, &uid, "", true, true).await?.point))
    };
    let listed = server.all_backups().await?;
    let selector = Selector::new(&query.cluster, &listed.backups);
    let selection = selector.select(wanted, query.uid.as_deref(), purpose, resolve).await?;
    selection
        .ok_or_else(|| SidecarError::Unreadable("the selected backup is not listed yet".into()))
}

/// The backup or the target, as the sidecar reads it.
pub fn moment(query: &BackupQuery) -> String {
    query.id.clone().or(query.target.name()).unwrap_or_else(|| "latest".into())
}

fn found(query: &BackupQuery, selection: Selection) -> Result<Selected, String> {
    let place = description(query);
    Err(match selection {
        Selection::Found(selected) => return Ok(*selected),
        Selection::Nothing => {
            let what = query.id.as_ref().map_or("backup".to_owned(), |id| format!("backup {id}"));
            format!("there is no {what} of {place}: check the names and the location")
        }
        Selection::Ambiguous { why } => format!("{why}; {}", how_to_choose(query)),
        Selection::TooEarly { oldest } => {
            let target = match query.target {
                BackupTarget::Latest => "at all".to_owned(),
                BackupTarget::Revision(revision) => format!("at or before revision {revision}"),
                BackupTarget::Time(time) => format!("that had finished by {time}"),
            };
            format!("there is no backup of {place} {target}; the oldest is {}", named(&oldest))
        }
        Selection::Unusable { backup, previous } => unusable(&place, &backup, previous.as_deref()),
        _ => "the sidecar is from a later release than the operator: upgrade the operator".into(),
    })
}

/// Only the user decides to restore an older backup, and only damage is a reason to.
fn unusable(place: &str, backup: &StoredBackup, previous: Option<&str>) -> String {
    let selected = format!("the selected backup {} of {place}", named(backup));
    let why = backup.damaged.as_deref().unwrap_or_default();
    if backup.is_unread {
        return format!(
            "{selected} may be intact, but cannot be read: {why}; spec.restore.keySecret names the Secret with its \
             key, and is \"\" for backups that are not encrypted"
        );
    }
    let advice = previous.map_or_else(String::new, |previous| {
        format!(
            "; the operator does not fall back to an older one; to use the one before it, {previous}, set that in \
             spec.restore"
        )
    });
    format!("{selected} is damaged: {why}{advice}")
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

/// The last revision that is restored. `None`: as far as the backup and the change log after it reach.
pub fn last_revision(query: &BackupQuery, selected: &Selected) -> Option<i64> {
    match &selected.point {
        Some(point) => Some(point.revision),
        None if query.id.is_none() && query.target == BackupTarget::Latest => None,
        None => Some(selected.backup.revision),
    }
}

/// Which data was selected, and how far it is from the target.
pub fn message(query: &BackupQuery, selected: &Selected) -> String {
    if selected.other_uids.is_empty() || query.uid.is_some() || query.id.is_some() {
        return restored_data(query, selected);
    }
    format!(
        "{}: for another cluster of this name, set its uid in spec.restore.location ({})",
        message_with_source(query, selected),
        selected.other_uids.join(", ")
    )
}

/// The same for a spec that cannot name a UID.
pub fn message_with_source(query: &BackupQuery, selected: &Selected) -> String {
    let uid = &selected.backup.cluster_uid;
    format!("{}; from the cluster with UID {uid}", restored_data(query, selected))
}

fn restored_data(query: &BackupQuery, selected: &Selected) -> String {
    match &selected.point {
        Some(point) => at_point(query, point),
        None => at_backup(query, &selected.backup),
    }
}

fn at_point(query: &BackupQuery, point: &RestorePoint) -> String {
    let distance = match (query.target, point.time) {
        (BackupTarget::Revision(wanted), _) if wanted != point.revision => {
            revisions_before(point.revision, wanted)
        }
        (BackupTarget::Time(wanted), Some(time)) => {
            format!(", the last one at {time}, for {wanted}")
        }
        (BackupTarget::Time(wanted), None) => format!(", the last one at {wanted}"),
        (BackupTarget::Revision(_) | BackupTarget::Latest, _) => String::new(),
    };
    let place = description(query);
    format!("revision {}{distance}, from backup {} of {place}", point.revision, point.backup)
}

fn at_backup(query: &BackupQuery, backup: &StoredBackup) -> String {
    let distance = match query.target {
        BackupTarget::Latest => String::new(),
        BackupTarget::Revision(wanted) => revisions_before(backup.revision, wanted),
        BackupTarget::Time(time) => {
            format!(
                ", {:#} before the requested time {time}",
                time.duration_since(backup.finish_time)
            )
        }
    };
    format!("backup {} of {}{distance}", named(backup), description(query))
}

fn revisions_before(revision: i64, wanted: i64) -> String {
    format!(
        ", {} revisions before the requested revision {wanted}",
        wanted.saturating_sub(revision)
    )
}

fn named(backup: &StoredBackup) -> String {
    format!("{} (revision {}, finished at {})", backup.id, backup.revision, backup.finish_time)
}

/// What the query asks for.
fn description(query: &BackupQuery) -> String {
    let mut words = format!("{}/{}", query.namespace, query.cluster);
    if let Some(uid) = &query.uid {
        words = format!("{words} (UID {uid})");
    }
    let place = match &query.claim {
        Some(claim) => format!("the volume of PersistentVolumeClaim {claim}"),
        None => query.place.store.clone(),
    };
    format!("{words} in {place}")
}
