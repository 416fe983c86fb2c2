//! Asks a backup sidecar which data a [`BackupQuery`] selects, and words the answer for the status.
//!
//! A query comes from `spec.restore` or from an `EtcdRestore`. It names a backup by its ID, or a *target*: a revision,
//! a time or the latest data. The answer is a backup. It also has a [`RestorePoint`], the exact revision at which the
//! restore ends, if the sidecar has looked the target up in the backups and the change log.
//! [`api::decisions::selection::Selector`] has the rules.

#[cfg(test)]
pub mod tests;

use api::sidecar_protocol::{Purpose, RestorePoint, Selected, Selection, StoredBackup};

use crate::apply::restore_server::RestoreServer;
use crate::apply::sidecar::BackupContext;
use crate::error::SidecarError;
use crate::inquire::restore_source::no_data::NoData;
use crate::sidecar::client::SidecarClient;
use crate::spec::restore::{BackupQuery, BackupTarget};
use crate::spec::store_url;

#[derive(Debug)]
pub enum SelectionError {
    /// The call to the sidecar has failed, so it is unknown what the store holds.
    Failed(SidecarError),
    /// The requested data cannot be restored. The message says why, and what the user can do.
    Refused(String),
}

impl SelectionError {
    pub(super) fn into_no_data(self, ctx: &BackupContext<'_>) -> NoData {
        match self {
            Self::Refused(why) => NoData::NeedsUser(why),
            // The server has answered with an HTTP error, for example because the store is unreachable.
            Self::Failed(SidecarError::Refused { message, .. }) => NoData::Waiting(message),
            Self::Failed(error) => {
                NoData::Waiting(RestoreServer { backups: ctx }.problem(&error.to_string()))
            }
        }
    }
}

pub struct DataToRestore {
    pub selected: Selected,
    pub last_revision: Option<i64>,
    pub message: String,
}

/// Asks the sidecar to select the data. `purpose` says whether a new or a running cluster gets it: only a new cluster
/// accepts the last backup before a target that the change log does not reach.
pub async fn select(
    server: &SidecarClient,
    query: &BackupQuery,
    purpose: Purpose,
) -> Result<Selected, SelectionError> {
    let selection = server.selection(&moment(query), query.uid.as_deref(), purpose).await;
    selected_or_message(query, selection.map_err(SelectionError::Failed)?)
        .map_err(SelectionError::Refused)
}

/// Returns what the query asks for as the sidecar's URLs spell it: a backup ID, a revision, a time or `latest`.
pub fn moment(query: &BackupQuery) -> String {
    query.id.clone().or(query.target.name()).unwrap_or_else(|| "latest".into())
}

/// Returns the selected data, or turns any other answer of the sidecar into a message for the user.
fn selected_or_message(query: &BackupQuery, selection: Selection) -> Result<Selected, String> {
    let source = describe_source(query);
    Err(match selection {
        Selection::Found(selected) => return Ok(*selected),
        Selection::Nothing => {
            let what = query.id.as_ref().map_or("backup".to_owned(), |id| format!("backup {id}"));
            format!("there is no {what} of {source}: check the names and the location")
        }
        Selection::Ambiguous { why } => format!("{why}; {}", how_to_choose(query)),
        Selection::TooEarly { oldest } => {
            let target = match query.target {
                BackupTarget::Latest => "at all".to_owned(),
                BackupTarget::Revision(revision) => format!("at or before revision {revision}"),
                BackupTarget::Time(time) => format!("that had finished by {time}"),
            };
            format!(
                "there is no backup of {source} {target}; the oldest is {}",
                backup_label(&oldest)
            )
        }
        Selection::Unusable { backup, previous } => {
            unusable_message(&source, &backup, previous.as_deref())
        }
    })
}

/// Explains why the selected backup cannot be restored. If it is damaged, the message suggests the `previous` backup.
/// If it merely cannot be read (`is_unread`), the right key may help, so no older data is suggested.
fn unusable_message(source: &str, backup: &StoredBackup, previous: Option<&str>) -> String {
    let selected = format!("the selected backup {} of {source}", backup_label(backup));
    let why = backup.damaged.as_deref().unwrap_or_default();
    if backup.is_unread {
        // Only the sidecar knows the obstacle, so its words include the remedy.
        return format!("{selected} may be intact, but cannot be read: {why}");
    }
    let advice = previous.map_or_else(String::new, |previous| {
        format!("; to use the one before it, {previous}, set that in spec.restore")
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
        "choose one by its UID: set spec.restore.location to {{clusterName: {name}, uid: UID, {store}}} instead"
    )
}

/// Returns the revision at which the restore must stop. `None` means no limit: a new cluster asks for the latest data,
/// which is selected without a restore point, so the whole change log after the backup is applied.
pub fn last_revision(query: &BackupQuery, selected: &Selected) -> Option<i64> {
    match &selected.point {
        Some(point) => Some(point.revision),
        None if query.id.is_none() && query.target == BackupTarget::Latest => None,
        // A named backup, or the last backup before the target, is restored without the change log.
        None => Some(selected.backup.revision),
    }
}

/// Describes the selected data. If other clusters of the same name have backups, and the user has not chosen among
/// them, the message also says how to choose.
pub fn message(query: &BackupQuery, selected: &Selected) -> String {
    if selected.other_uids.is_empty() || query.uid.is_some() || query.id.is_some() {
        return describe_data(query, selected);
    }
    let data = message_with_source(query, selected);
    if selected.warning.is_some() {
        // The warning follows, and names the others.
        return data;
    }
    format!(
        "{data}; to restore another cluster of this name ({}), set its UID in spec.restore.location",
        selected.other_uids.join(", ")
    )
}

/// The sidecar's doubt about which cluster of the name is meant, with its remedy for a new cluster.
pub fn warning(selected: &Selected) -> Option<String> {
    let (doubt, uid) = (selected.warning.as_ref()?, &selected.backup.cluster_uid);
    Some(format!(
        "{doubt}. Only the writes of UID {uid} are restored; for those of another, create a Cluster with its UID in \
         spec.restore.location"
    ))
}

pub fn message_with_source(query: &BackupQuery, selected: &Selected) -> String {
    let uid = &selected.backup.cluster_uid;
    format!("{}; from the cluster with UID {uid}", describe_data(query, selected))
}

fn describe_data(query: &BackupQuery, selected: &Selected) -> String {
    match &selected.point {
        Some(point) => describe_point(query, point),
        None => describe_backup(query, &selected.backup),
    }
}

fn describe_point(query: &BackupQuery, point: &RestorePoint) -> String {
    // `point.time` is a time at which `point.revision` was etcd's last revision, if the sidecar has reported one.
    let distance = match (query.target, point.time) {
        (BackupTarget::Revision(wanted), _) if wanted != point.revision => {
            revisions_before(point.revision, wanted)
        }
        (BackupTarget::Time(wanted), Some(time)) if time != wanted => {
            format!(" as of {time} (requested: {wanted})")
        }
        (BackupTarget::Time(wanted), _) => format!(" as of {wanted}"),
        (BackupTarget::Revision(_) | BackupTarget::Latest, _) => String::new(),
    };
    let source = describe_source(query);
    format!("revision {}{distance}, from backup {} of {source}", point.revision, point.backup)
}

/// Describes the restore of a backup that has no restore point, and how far it is from the target.
fn describe_backup(query: &BackupQuery, backup: &StoredBackup) -> String {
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
    format!("backup {} of {}{distance}", backup_label(backup), describe_source(query))
}

fn revisions_before(revision: i64, wanted: i64) -> String {
    format!(
        ", {} revisions before the requested revision {wanted}",
        wanted.saturating_sub(revision)
    )
}

fn backup_label(backup: &StoredBackup) -> String {
    format!("{} (revision {}, finished at {:.0})", backup.id, backup.revision, backup.finish_time)
}

/// Names the cluster that was backed up and its store, such as `shop/orders in s3://backups`.
fn describe_source(query: &BackupQuery) -> String {
    let mut cluster = format!("{}/{}", query.namespace, query.cluster);
    if let Some(uid) = &query.uid {
        cluster = format!("{cluster} (UID {uid})");
    }
    let store = match &query.claim {
        Some(claim) => format!("the volume of PersistentVolumeClaim {claim}"),
        None => store_url::readable(&query.place.store),
    };
    format!("{cluster} in {store}")
}
