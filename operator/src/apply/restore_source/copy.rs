//! The copy of a running etcd (`spec.adopt.mode: Copy`): when that etcd is frozen, and the query for the backup that the
//! restore server takes of it.

use api::v1beta1::AdoptPolicy;
use planner::{BackupRef, Observed};

use crate::observe::copy_source::frozen;
use crate::observe::state::ClusterState;
use crate::spec::restore::{BackupQuery, CopiedEtcd, copy};

/// Whether the running etcd has to refuse writes first, or to accept them again. None if it is as the spec says.
pub(super) fn to_freeze(current: &ClusterState) -> Option<bool> {
    let Observed { running, .. } = &current.observed;
    if current.observed.has_served() {
        return None;
    }
    let wanted = current.cluster.spec.copied().filter(|policy| policy.freeze);
    let wanted = wanted.map(AdoptPolicy::without_timeout);
    match (frozen(&current.cluster), wanted.as_ref()) {
        (Some(frozen), wanted) if wanted != Some(&frozen.policy) => Some(false),
        // A person may have ended the freeze.
        (_, Some(_)) if !is_frozen(current) && matches!(running, Some(Ok(_))) => Some(true),
        _ => None,
    }
}

fn is_frozen(current: &ClusterState) -> bool {
    let copied = current.copied.as_ref().and_then(|copied| copied.as_ref().ok());
    copied.is_some_and(|copied| copied.is_frozen) && frozen(&current.cluster).is_some()
}

/// The query for the copy. The error says why none is taken yet.
pub(super) fn query(current: &ClusterState) -> Result<BackupQuery, String> {
    let policy = current.cluster.spec.copied().ok_or("spec.adopt was removed")?;
    let copied = match &current.copied {
        Some(Ok(copied)) => copied,
        Some(Err(why)) => return Err(why.clone()),
        None => return Err("the running etcd has not been contacted yet".into()),
    };
    if policy.freeze && !is_frozen(current) {
        return Err("the running etcd is not frozen yet".into());
    }
    let since = frozen(&current.cluster).map(|frozen| frozen.since.0.to_string());
    let (endpoints, tls) = (policy.endpoints.clone(), copied.tls.clone());
    Ok(copy(&current.cluster, CopiedEtcd { endpoints, tls, frozen_since: since }))
}

/// What the status says of the copy.
pub(super) fn message(current: &ClusterState, backup: &BackupRef) -> Option<String> {
    let policy = current.cluster.spec.copied()?;
    let (revision, finished) = (backup.revision, backup.finished);
    let endpoints = policy.endpoints.join(", ");
    Some(format!(
        "everything up to revision {revision} of the etcd at {endpoints}, finished at {finished}"
    ))
}
