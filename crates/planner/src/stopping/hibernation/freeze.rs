//! Checks that no write is missing from the last backup before all members stop.
//!
//! A [freeze](crate#terms) travels through the Raft log, so a member that has applied it has all earlier writes.

use crate::members::cluster_view::ClusterView;
use crate::values::backups::BackupRef;
use crate::values::observed::{Member, quorum};
use crate::values::record::Hibernation;

/// Whether a quorum answers, and every voter that answers has applied the freeze, and so all writes before it.
pub(super) fn is_frozen(view: &ClusterView<'_>) -> bool {
    has_answered(view) && !accepts_writes(view)
}

/// Whether a quorum of voters has answered the operator directly. The member list alone comes from a single member.
pub(super) fn has_answered(view: &ClusterView<'_>) -> bool {
    view.voters().filter(|voter| voter.healthy).count() >= quorum(view.voters().count())
}

/// Whether a voter answers that has not applied the freeze.
pub(super) fn accepts_writes(view: &ClusterView<'_>) -> bool {
    let frozen = &view.observed.space.frozen;
    // Only a member that the operator did not add has no number, and stopping does not begin while one exists.
    let has_applied_freeze =
        |voter: &Member| voter.number.is_some_and(|number| frozen.contains(&number));
    view.voters().any(|voter| voter.healthy && !has_applied_freeze(voter))
}

/// Whether a backup of a frozen cluster holds all writes. The sidecar may have read a member that lagged, and a
/// frozen etcd still accepts changes of users and roles.
pub(super) fn holds_all(
    view: &ClusterView<'_>,
    hibernation: &Hibernation,
    backup: &BackupRef,
) -> bool {
    // Revisions can be compared only within one etcd cluster. A backup without an ID passes, because it was ordered
    // with this cluster's ID, and the sidecar backs up no member that has another one.
    let is_same_cluster = backup.cluster_id.is_none_or(|id| id == view.members.cluster_id);
    let databases = &view.observed.space;
    // Users and roles must be unchanged since the backup was requested. `auth_revision` is etcd's counter of their
    // changes. The check is skipped if either value is unknown: an earlier release may have recorded none.
    let has_current_users = hibernation
        .auth_revision
        .zip(databases.auth_revision)
        .is_none_or(|(recorded, current)| recorded >= current);
    is_same_cluster && backup.revision >= databases.revision && has_current_users
}

/// Whether the healthy voters whose pods are not shutting down are a quorum. Only then may writes resume, because a
/// write could be lost with the members that are about to stop.
pub(crate) fn has_staying_quorum(view: &ClusterView<'_>) -> bool {
    // A pod is `shutting_down` if it was deleted or its node shuts down, but a `preStop` hook still keeps its etcd
    // running. It is not yet about to end, so `is_healthy` alone would count it.
    let stays = |voter: &&Member| {
        view.is_healthy(voter) && view.pod(voter).is_some_and(|pod| !pod.shutting_down)
    };
    view.voters().filter(stays).count() >= quorum(view.voters().count())
}
