//! Whether etcd can still accept writes that the last backup lacks.

use crate::members::cluster_view::ClusterView;
use crate::values::backups::BackupRef;
use crate::values::observed::{Member, quorum};
use crate::values::record::Hibernation;

/// Whether a quorum has applied the freeze, and so all writes before it.
pub(super) fn is_frozen(view: &ClusterView<'_>) -> bool {
    has_answered(view) && !accepts_writes(view)
}

/// Whether a quorum has reported its state, and not only the member that gave the list.
pub(super) fn has_answered(view: &ClusterView<'_>) -> bool {
    view.voters().filter(|voter| voter.healthy).count() >= quorum(view.voters().count())
}

/// Whether a voter answers that has not applied the freeze.
pub(super) fn accepts_writes(view: &ClusterView<'_>) -> bool {
    let frozen = &view.observed.space.frozen;
    let is_frozen = |voter: &Member| voter.number.is_some_and(|number| frozen.contains(&number));
    view.voters().any(|voter| voter.healthy && !is_frozen(voter))
}

/// Whether a backup of a frozen cluster holds all writes. The sidecar may have read a member that lagged, and a
/// frozen etcd still accepts changes of users and roles.
pub(super) fn holds_all(view: &ClusterView<'_>, it: &Hibernation, backup: &BackupRef) -> bool {
    let is_ours = backup.cluster_id.is_none_or(|id| id == view.members.cluster_id);
    let databases = &view.observed.space;
    // An earlier release or an earlier definition has recorded none.
    let has_users =
        it.auth_revision.zip(databases.auth_revision).is_none_or(|(then, now)| then >= now);
    is_ours && backup.revision >= databases.revision && has_users
}

/// Whether the voters whose pods stay are a quorum. Those that end must not take part in a write.
pub(crate) fn has_staying_quorum(view: &ClusterView<'_>) -> bool {
    let stays = |voter: &&Member| {
        view.is_healthy(voter) && view.pod(voter).is_some_and(|pod| !pod.shutting_down)
    };
    view.voters().filter(stays).count() >= quorum(view.voters().count())
}
