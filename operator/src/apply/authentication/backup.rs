//! Backs up the clients' user once the operator has added it to an etcd whose authentication was already on.
//!
//! A restore takes users from a backup and grants nothing more, because it cannot know how far an administrator had
//! narrowed them. `AuthReady` waits for this backup, so the status also tells a restarted operator that it is due.

use std::time::Duration;

use api::names::condition::{self, status};
use api::names::objects;
use api::sidecar_protocol::{BackupOrder, RequestState};
use etcd::ClusterId;

use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::observe::state::ClusterState;

/// Orders the backup. Returns the message of `AuthReady` for as long as that waits for it.
pub async fn pending(
    at: &BackupContext<'_>,
    current: &ClusterState,
    etcd: ClusterId,
) -> Option<String> {
    current.cluster.spec.backup.as_ref().filter(|policy| !policy.suspend)?;
    let generation = current.cluster.metadata.generation.unwrap_or_default();
    let (state, cause) = match order(at, etcd, generation).await {
        Ok(state) => (state, String::new()),
        Err(error) => (None, format!(": {}", error.message())),
    };
    let user = objects::client_user(&current.name.name);
    is_awaited(current, state).then(|| {
        format!(
            "etcd's authentication is on, and the operator is taking a backup so that a restore includes the new user \
             {user}{cause}"
        )
    })
}

/// `None` while the sidecar has no address. The same ID gives the same backup.
async fn order(
    at: &BackupContext<'_>,
    etcd: ClusterId,
    generation: i64,
) -> Result<Option<RequestState>, Error> {
    let Some(sidecar) = at.sidecar().await? else { return Ok(None) };
    let order = BackupOrder {
        reason: "on-demand".into(),
        member: None,
        etcd_cluster_id: Some(etcd.to_string()),
    };
    let id = format!("client-user-{etcd}-{generation}");
    let ordered = sidecar.order(&id, &order, Duration::ZERO).await;
    ordered.map(|request| Some(request.state)).map_err(Error::sidecar("ordering the backup"))
}

/// Failing backups must not keep a cluster from being `Ready`. `BackupHealthy` reports them, and the first one that
/// succeeds has the user.
fn is_awaited(current: &ClusterState, order: Option<RequestState>) -> bool {
    let backups =
        current.cluster.status.as_ref().and_then(|it| it.problem_of(condition::BACKUP_HEALTHY));
    let backups_fail = backups.is_some_and(|it| it.status() == status::FALSE);
    !backups_fail && !matches!(order, Some(RequestState::Stored | RequestState::Failed))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    #[test]
    fn the_backup_is_awaited_until_it_has_ended_unless_backups_fail() {
        for (healthy, order, expected) in [
            ("True", None, true),
            ("Unknown", None, true),
            ("True", Some(RequestState::Pending), true),
            ("True", Some(RequestState::Uploading), true),
            ("True", Some(RequestState::Stored), false),
            ("True", Some(RequestState::Failed), false),
            ("False", Some(RequestState::Pending), false),
            ("False", None, false),
        ] {
            let condition = json!({
                "type": "BackupHealthy", "status": healthy, "reason": "Any", "message": "",
                "lastTransitionTime": "2026-11-24T03:00:00Z",
            });
            let current = state(&json!({"size": 1}), &json!({"conditions": [condition]}));
            assert_eq!(is_awaited(&current, order), expected, "{healthy} {order:?}");
        }
    }
}
