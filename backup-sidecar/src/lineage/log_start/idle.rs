//! Lets a new process continue a run without changes. etcd cannot resend anything to compare, so the newest backup must
//! show that it is the same etcd.

use archive::formats::{layout::ArchivePath, log::RunId};
use archive::stores::Store;

use super::begin::{Written, begin_at};
use super::memory::Memory;
use crate::lineage::rules::unchanged::{Occasion, Unchanged};
use crate::lineage::{compare, operator::Operator, present::Present, unchanged::Comparison};
use crate::members::source::ReachableMember;

/// The end of the newest run, if that has no changes. `None` if the last change is there too, because the log has
/// already failed to continue at that position.
pub(crate) fn end(memory: &Memory, present: &Present) -> Option<(RunId, Written)> {
    let newest = memory.newest_stored.as_ref()?;
    let at = newest.idle_at(present)?;
    let is_refuted = memory.end.is_some_and(|(_, written)| written.end == at);
    (memory.is_new_process() && !is_refuted)
        .then(|| (newest.run_to_continue, begin_at(at, present.cluster, present.raft_index)))
}

/// Whether the newest backup has the member's keys.
pub(crate) async fn is_backed_up(
    store: &dyn Store,
    archive: &ArchivePath,
    operator: Operator,
    member: &ReachableMember,
    present: &Present,
) -> bool {
    let Ok(Some(newest)) = compare::newest(store, archive).await else { return false };
    let mut comparison = Comparison {
        store,
        newest: &newest,
        members: std::slice::from_ref(member),
        // Changed attachments get a backup of their own.
        has_current_objects: Box::pin(async { true }),
    };
    let rule = Unchanged { occasion: Occasion::LogStart, operator, has_derived_uid: false };
    newest.revision == present.revision && comparison.is_unchanged(rule).await
}
