//! Keeps etcd's log moving while a new member starts.
//!
//! etcd does not update its applied index when it loads the leader's snapshot, only with the next log entry
//! (`applySnapshot` in `server/etcdserver/server.go`, 3.5 to 3.7). If the snapshot's index is above 5,000, the member
//! seems that far behind, and refuses to publish its own name with "too many requests". In an idle cluster it would
//! never start. Listing the alarms adds an entry and changes no data.

use crate::observe::etcd::EtcdState;

/// Adds one log entry if there is a learner. The next reconcile repeats it, so a failure is only logged.
///
/// A learner with a name may be stuck too: if its request to publish that name is part of the snapshot, it never sees
/// the result, and keeps trying.
pub async fn wake_learners(etcd: &EtcdState) {
    let Some((list, reader)) = &etcd.list else { return };
    if list.members.iter().any(|member| member.is_learner)
        && let Err(error) = reader.alarms().await
    {
        tracing::debug!(%error, "cannot add a log entry for a new member");
    }
}
