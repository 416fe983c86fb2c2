//! Makes the description of a stored backup for the API and for `--json`.

use api::sidecar::StoredBackup;
use archive::{
    Error,
    catalogue::{Committed, Listed},
    key::Key,
    layout::{ArchivePath, BackupId},
    manifest::Reason,
};

/// Combines what the list shows with what the manifest says. `store_url` is the URL of the store.
pub(crate) fn describe(
    store_url: &str,
    listed: &Listed,
    committed: &archive::Result<Committed>,
) -> StoredBackup {
    let known = match committed {
        Ok(committed) => stored(store_url, &listed.archive, committed),
        Err(error) => unreadable(store_url, listed, error),
    };
    with_findings(known, listed)
}

/// The description from the manifest alone.
pub(crate) fn stored(
    store_url: &str,
    archive: &ArchivePath,
    committed: &Committed,
) -> StoredBackup {
    let Committed { manifest, digest } = committed;
    StoredBackup {
        id: manifest.id.to_string(),
        cluster_uid: archive.uid().to_owned(),
        reason: reason_name(manifest.reason).to_owned(),
        etcd_cluster_id: Some(String::from(manifest.cluster.etcd_cluster_id)),
        request: manifest.request.clone(),
        etcd_version: manifest.source.etcd_version.clone(),
        revision: signed(manifest.revision),
        raft_applied_index: Some(manifest.raft_applied_index),
        compact_revision: signed(manifest.compact_revision),
        auth_enabled: manifest.auth_enabled,
        raw_size: manifest.raw.size,
        stored_size: manifest.stored.size,
        manifest_digest: digest.to_string(),
        start_time: manifest.started,
        finish_time: manifest.finished,
        location: folder(store_url, archive, manifest.id),
        verified: None,
        damaged: None,
        is_unread: false,
        is_kept: false,
    }
}

/// The description of a backup whose manifest cannot be read.
pub(crate) fn unreadable(store_url: &str, listed: &Listed, error: &Error) -> StoredBackup {
    let id = listed.id;
    StoredBackup {
        id: id.to_string(),
        cluster_uid: listed.archive.uid().to_owned(),
        reason: String::new(),
        etcd_cluster_id: None,
        request: None,
        etcd_version: String::new(),
        revision: signed(id.revision()),
        raft_applied_index: None,
        compact_revision: 0,
        auth_enabled: false,
        raw_size: 0,
        stored_size: listed.stored_size.unwrap_or_default(),
        manifest_digest: String::new(),
        start_time: id.start(),
        finish_time: listed.committed,
        location: folder(store_url, &listed.archive, id),
        verified: None,
        damaged: Some(error.to_string()),
        is_unread: matches!(error, Error::UnknownFormat { .. }),
        is_kept: false,
    }
}

/// Adds facts from the listing: whether the data exists, the keep mark, and the result of the last verification.
pub(crate) fn with_findings(known: StoredBackup, listed: &Listed) -> StoredBackup {
    let flaw = listed.flaw(Some(known.stored_size));
    StoredBackup {
        verified: listed.verified.or(known.verified),
        damaged: known.damaged.or(flaw),
        is_kept: listed.is_kept,
        ..known
    }
}

/// The reason as it is written in manifests.
pub(crate) fn reason_name(reason: Reason) -> &'static str {
    match reason {
        Reason::Scheduled => "scheduled",
        Reason::OnDemand => "on-demand",
        Reason::BeforeRecovery => "before-recovery",
        Reason::BeforeUpgrade => "before-upgrade",
        Reason::BeforeHibernation => "before-hibernation",
        Reason::Final => "final",
        Reason::Other => "other",
    }
}

/// The URL of an object without the query, which only this program understands.
pub(crate) fn object_url(store_url: &str, key: &Key) -> String {
    let store_url = store_url.split('?').next().unwrap_or(store_url);
    format!("{}/{key}", store_url.trim_end_matches('/'))
}

fn folder(store_url: &str, archive: &ArchivePath, id: BackupId) -> String {
    archive.backup(id.start()).map(|key| object_url(store_url, &key)).unwrap_or_default()
}

/// Revisions are signed numbers in etcd.
fn signed(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}
