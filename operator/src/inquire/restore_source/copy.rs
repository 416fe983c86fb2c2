//! Prepares the copy of a running etcd, the *source*, into a new cluster (`spec.adopt.mode: Copy`).
//!
//! The restore server takes one backup of the source, and the new cluster restores it. With `spec.adopt.freeze`, the
//! source is first *frozen*: an etcd alarm makes it refuse writes, so that the copy misses none. The Cluster's status
//! records the freeze, with the `spec.adopt` that asked for it.
//!
//! `spec.copied()` is `spec.adopt` in this mode, and `current.copied` is what this reconcile has learned from the
//! source. `frozen(cluster)` is the freeze that the status records.

use api::resources::spec::AdoptPolicy;
use planner::BackupRef;

use crate::observe::old_cluster::copy_source::frozen;
use crate::observe::state::ClusterState;
use crate::spec::migration::{freezes, is_freeze_undecided};
use crate::spec::restore::{BackupQuery, CopiedEtcd, copy};

/// What must happen to the source before it is copied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FreezeChange {
    Freeze,
    Unfreeze,
}

/// Returns the change that brings the source in line with the spec, if one is needed and possible. Once the new cluster
/// has served clients, the copy is over and there is no change. A frozen source then stays frozen, because the new
/// cluster would lack any further write to it.
pub(super) fn freeze_change(current: &ClusterState, can_be_copied: bool) -> Option<FreezeChange> {
    if current.observed.has_served() {
        return None;
    }
    let wanted =
        crate::spec::source::copied(&current.cluster).filter(|_| freezes(&current.cluster));
    // A change of `freezeTimeout` alone must not end the freeze, so the status records the policy without it.
    let wanted = wanted.map(AdoptPolicy::without_timeout);
    if frozen(&current.cluster).is_some_and(|recorded| wanted.as_ref() != Some(&recorded.policy)) {
        // The spec no longer asks for the freeze that the status has recorded.
        return Some(FreezeChange::Unfreeze);
    }
    // If the new cluster cannot take the source over, a freeze would only block the source's clients.
    (wanted.is_some() && !is_frozen(current) && can_be_copied).then_some(FreezeChange::Freeze)
}

/// Whether the status records a freeze and the source confirms it. The alarm alone does not say since when writes are
/// refused, and the record alone is wrong if a person has cleared the alarm.
fn is_frozen(current: &ClusterState) -> bool {
    let refuses_writes = matches!(&current.copied, Some(Ok(source)) if source.is_frozen);
    refuses_writes && frozen(&current.cluster).is_some()
}

/// Returns the query that makes the restore server take a backup of the source. The error says why that must wait.
pub(super) fn query(current: &ClusterState) -> Result<BackupQuery, String> {
    let policy = current.cluster.spec.copied().ok_or("spec.adopt was removed")?;
    let copied = match &current.copied {
        Some(Ok(copied)) => copied,
        Some(Err(why)) => return Err(why.clone()),
        None => return Err("the running etcd has not been contacted yet".into()),
    };
    if is_freeze_undecided(&current.cluster) {
        return Err("spec.adopt.freeze is not set".into());
    }
    if freezes(&current.cluster) && !is_frozen(current) {
        return Err("the running etcd is not frozen yet".into());
    }
    let source = CopiedEtcd {
        endpoints: policy.endpoints.clone(),
        tls: copied.tls.clone(),
        // Clients may have written between two freezes, so each freeze gets another query and another backup.
        frozen_since: frozen(&current.cluster).map(|recorded| recorded.since.0.to_string()),
    };
    Ok(copy(&current.cluster, source))
}

/// Describes the copied data for the status. Returns `None` if the spec asks for no copy.
pub(super) fn message(current: &ClusterState, backup: &BackupRef) -> Option<String> {
    let policy = crate::spec::source::copied(&current.cluster)?;
    let BackupRef { revision, finished, .. } = backup;
    let endpoints = policy.endpoints.join(", ");
    Some(format!(
        "everything up to revision {revision} of the etcd at {endpoints}, finished at {finished}"
    ))
}
