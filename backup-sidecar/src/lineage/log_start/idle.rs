//! Lets a new process continue a run without changes. etcd cannot resend anything to compare, so the newest backup must show
//! that it is the same etcd.

use archive::{
    internal::Extensions,
    layout::{ArchivePath, OUTSIDE_KUBERNETES},
    log::RunId,
    manifest::Encryption,
    store::Store,
};

use super::begin::{RestartReason, Written, begin_at};
use super::memory::Memory;
use crate::lineage::{compare, present::Present};
use crate::members::source::ReachableMember;

/// The end of the newest run, if that has no changes. `why` is the result for the last run that has some.
pub(crate) fn end(
    memory: &Memory,
    present: &Present,
    why: RestartReason,
) -> Option<(RunId, Written)> {
    let newest = memory.newest_stored.as_ref()?;
    let at = newest.idle_at(present)?;
    let is_refuted =
        why != RestartReason::First && memory.end.is_some_and(|(_, written)| written.end == at);
    (memory.is_new_process() && !is_refuted)
        .then(|| (newest.run, begin_at(at, present.cluster, present.raft_index)))
}

/// Whether the newest backup has the member's keys. In doubt it has not, which only costs a backup.
pub(crate) async fn is_backed_up(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    present: &Present,
) -> bool {
    let Ok(Some(newest)) = compare::newest(store, archive).await else { return false };
    let Extensions { encryption, lineage, .. } = Extensions::of(&newest);
    // The operator's restores change the cluster ID.
    let is_managed = archive.namespace() != OUTSIDE_KUBERNETES;
    newest.revision == present.revision
        && compare::has_stayed_at(&newest, member)
        && Encryption::is_current(encryption.valid(), &store.keys())
        && lineage.valid().is_none_or(|it| !it.is_provisional)
        && compare::can_compare_users(&newest, member).await
        && (is_managed || compare::has_same_keys(&newest, std::slice::from_ref(member)).await)
}
