//! Selects the data that a cluster was created from, after it has lost everything before its own first backup.
//!
//! The cluster that was backed up may have newer backups by now. They are not used, because this cluster never had that
//! data. The data is a backup and, optionally, part of the change log after it.

use api::resources::status::LastRestoreStatus;
use api::sidecar_protocol::Purpose;

use crate::inquire::restore_source::selection::{self, DataToRestore, SelectionError};
use crate::sidecar::client::SidecarClient;
use crate::spec::origin::uid_in;
use crate::spec::restore::{BackupQuery, BackupTarget};

/// Asks `server` for the same data that `origin`, the first restore, has loaded. `query` names the store.
///
/// If the change log no longer reaches the same revision, only the backup is selected, and the message says what is
/// missing.
pub(super) async fn select(
    server: &SidecarClient,
    query: &BackupQuery,
    origin: &LastRestoreStatus,
) -> Result<DataToRestore, SelectionError> {
    let original = &origin.backup;
    // The last revision that was restored. With a target, it may be before or after that of the backup.
    let up_to = origin.up_to.unwrap_or(original.revision);
    let needs_change_log = up_to > original.revision;
    // Several clusters may have had the name. The backup's path contains the UID of the right one.
    let query = BackupQuery { uid: uid_in(&original.location), ..query.clone() };
    if needs_change_log {
        // No backup is named, because any backup of that UID from which the log reaches `up_to` gives the same data.
        // If a restored etcd has written that revision again and both are stored, the sidecar uses neither log.
        let query =
            BackupQuery { id: None, target: BackupTarget::Revision(up_to), ..query.clone() };
        match selection::select(server, &query, Purpose::NewCluster).await {
            // `last_revision` is where a restore of the selected data would end. For `Purpose::NewCluster`, the sidecar
            // selects earlier data if the log lacks `up_to`.
            Ok(selected) if selection::last_revision(&query, &selected) == Some(up_to) => {
                let message = selection::message(&query, &selected);
                return Ok(DataToRestore { selected, last_revision: Some(up_to), message });
            }
            // The store no longer has that revision, so fall back to the original backup, which its digest identifies.
            // Earlier data that the sidecar offers is not used, because nothing shows that this cluster ever had it.
            Ok(_) | Err(SelectionError::Refused(_)) => {}
            // A failed call does not show that the changes are gone.
            Err(failure @ SelectionError::Failed(_)) => return Err(failure),
        }
    }
    // With an ID, `Latest` only means that there is no further target.
    let query =
        BackupQuery { id: Some(original.id.clone()), target: BackupTarget::Latest, ..query };
    let selected = selection::select(server, &query, Purpose::NewCluster).await?;
    if selected.backup.manifest_digest != original.manifest_digest {
        return Err(SelectionError::Refused("another backup has taken its place".into()));
    }
    let missing = if needs_change_log {
        format!(
            "the changes up to revision {up_to} are missing, since the change log no longer has them; "
        )
    } else {
        String::new()
    };
    let message = format!(
        "{missing}{}, from which this cluster was created: it has not stored a backup of its own yet",
        selection::message(&query, &selected)
    );
    // Without the log, the data ends with the backup, or earlier if the first restore has stopped earlier.
    Ok(DataToRestore { selected, last_revision: Some(up_to.min(original.revision)), message })
}

#[cfg(test)]
mod tests {
    use api::sidecar_protocol::{RestorePoint, Selected, Selection};
    use axum::Router;
    use axum::extract::Path;
    use axum::routing::get;
    use serde_json::json;

    use super::*;
    use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
    use crate::clock;
    use crate::inquire::restore_source::selection::tests::{query, stored};
    use crate::sidecar::client::tests::{client, sidecar};

    /// The store has the backup `b` of revision 20, and its change log up to 25.
    fn answer(moment: &str) -> String {
        let mut selected = Selected::new(stored(&json!({})));
        selected.point = moment.parse().ok().map(|wanted: i64| RestorePoint {
            inexact: None,
            backup: "b".into(),
            cluster_uid: "new".into(),
            revision: wanted.min(25),
            time: None,
        });
        serde_json::to_string(&Selection::Found(Box::new(selected))).unwrap()
    }

    #[tokio::test]
    async fn the_same_data_comes_back_or_the_message_says_what_is_missing() {
        let ca = CertificateAuthority::first(&OF_SIDECARS, clock::now()).unwrap();
        let route = get(|Path(moment): Path<String>| std::future::ready(answer(&moment)));
        let routes = Router::new().route("/v1/selection/{moment}", route);
        let (address, _server) = sidecar(&ca, routes).await;
        let server = client(address, &ca);
        let again = async |up_to: i64, digest: &str| {
            let time = "2026-11-24T03:10:00Z";
            let backup = json!({"id": "b", "manifestDigest": digest, "location": "s3://b", "revision": 20, "finishTime": time});
            let origin = json!({"cause": "Manual", "backup": backup, "revision": 20, "upTo": up_to, "time": time});
            let origin = serde_json::from_value(origin).unwrap();
            let found = Box::pin(select(&server, &query(BackupTarget::Latest), &origin)).await;
            found.map(|data| (data.last_revision.unwrap(), data.message.contains("are missing")))
        };
        assert_eq!(again(17, "ab").await.unwrap(), (17, false));
        assert_eq!(again(25, "ab").await.unwrap(), (25, false));
        assert_eq!(again(30, "ab").await.unwrap(), (20, true));
        assert!(matches!(again(20, "cd").await, Err(SelectionError::Refused(_))));
    }
}
