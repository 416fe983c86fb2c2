//! Which stored backup a `Backup` object refers to. An export keeps the metadata and drops the status. Pure.

use api::names::{annotations, labels};
use api::resources::Backup;
use kube::ResourceExt;

/// Names a backup among those of all clusters of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StoredAs<'a> {
    /// The UID of its cluster.
    pub uid: &'a str,
    pub id: &'a str,
}

/// What the metadata says. An annotation that somebody has mangled names a backup that no store has.
pub fn recorded(backup: &Backup) -> Option<StoredAs<'_>> {
    if let Some(id) = backup.annotations().get(annotations::BACKUP_ID) {
        return Some(StoredAs { uid: backup.labels().get(labels::CLUSTER_UID)?, id });
    }
    let value = backup.annotations().get(annotations::STORED_AS)?;
    let (uid, id) = value.split_once('/').unwrap_or(("", value));
    Some(StoredAs { uid, id })
}

/// The value of [`annotations::STORED_AS`], if a requested backup is stored and does not have it yet.
pub fn missing_annotation(backup: &Backup) -> Option<String> {
    let has = |key: &str| backup.annotations().contains_key(key);
    if has(annotations::BACKUP_ID) || has(annotations::STORED_AS) {
        return None;
    }
    let status = backup.status.as_ref()?;
    Some(format!("{}/{}", status.cluster_uid.as_ref()?, status.id.as_ref()?))
}
