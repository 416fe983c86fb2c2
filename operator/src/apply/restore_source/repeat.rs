//! Finds the data that a cluster was created from, even if its source has newer backups: the cluster never had those.

use api::selection::{Purpose, Selected};
use api::v1beta1::LastRestoreStatus;

use crate::apply::restore_source::selection::{self, Unselected};
use crate::sidecar::client::SidecarClient;
use crate::spec::origin::uid_in;
use crate::spec::restore::{BackupQuery, BackupTarget};

/// The data, its last revision, and the same in words. What the change log had of it may be deleted by now; then the
/// backup alone comes back.
pub(super) async fn select(
    server: &SidecarClient,
    query: &BackupQuery,
    origin: &LastRestoreStatus,
) -> Result<(Selected, i64, String), Unselected> {
    let (pinned, last) = (&origin.backup, origin.backup.revision);
    let up_to = origin.up_to.unwrap_or(last);
    let query = BackupQuery { uid: uid_in(&pinned.location), ..query.clone() };
    if up_to > last {
        let query =
            BackupQuery { id: None, target: BackupTarget::Revision(up_to), ..query.clone() };
        match selection::select(server, &query, Purpose::NewCluster).await {
            Ok(selected) if selection::last_revision(&query, &selected) == Some(up_to) => {
                let message = selection::message(&query, &selected);
                return Ok((selected, up_to, message));
            }
            Ok(_) | Err(Unselected::Refused(_)) => {}
            Err(failure @ Unselected::Failed(_)) => return Err(failure),
        }
    }
    let query = BackupQuery { id: Some(pinned.id.clone()), target: BackupTarget::Latest, ..query };
    let selected = selection::select(server, &query, Purpose::NewCluster).await?;
    if selected.backup.manifest_digest != pinned.manifest_digest {
        return Err(Unselected::Refused("another backup has taken its place".into()));
    }
    let missing = if up_to > last {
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
    Ok((selected, up_to.min(last), message))
}

#[cfg(test)]
mod tests {
    use api::selection::Selection;
    use api::sidecar::RestorePoint;
    use axum::Router;
    use axum::extract::Path;
    use axum::routing::get;
    use serde_json::json;

    use super::*;
    use crate::apply::restore_source::selection::tests::{query, stored};
    use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
    use crate::clock;
    use crate::sidecar::client::tests::{client, sidecar};

    /// The store has the backup `b` of revision 20, and its change log up to 25.
    fn answer(moment: &str) -> String {
        let mut selected = Selected::new(stored(&json!({})));
        selected.point = moment.parse().ok().map(|wanted: i64| RestorePoint {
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
            found.map(|(_, revision, message)| (revision, message.contains("are missing")))
        };
        assert_eq!(again(17, "ab").await.unwrap(), (17, false));
        assert_eq!(again(25, "ab").await.unwrap(), (25, false));
        assert_eq!(again(30, "ab").await.unwrap(), (20, true));
        assert!(matches!(again(20, "cd").await, Err(Unselected::Refused(_))));
    }
}
