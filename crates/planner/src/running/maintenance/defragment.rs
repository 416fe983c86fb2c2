//! Which member is defragmented next.
//!
//! Some versions lose data when a member receives a snapshot while it is defragmented
//! ([`Version::defragmentation_fix`]). Callers of `defragment` exclude such members with `data_loss_bug`.
//!
//! [`Version::defragmentation_fix`]: crate::version::Version::defragmentation_fix

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::ClusterView;
use crate::values::databases::Database;
use crate::values::observed::Member;
use crate::values::plan::{PlannedStep, Step};
use crate::values::version::Version;

const MIN_SIZE: u64 = 100_000_000;
/// A database with more free space than this, in percent, is defragmented. The value is a trade-off:
/// defragmenting blocks the member, so it must free a large part of the file.
const MAX_FREE_PERCENT: u64 = 45;
/// The shortest time between two defragmentations of a member for free space alone.
pub(super) const DEFRAGMENT_INTERVAL: SignedDuration = SignedDuration::from_hours(1);

/// Percent of the file that is free. `size` is that of the file, and `in_use` that of the data in it.
pub(super) fn free_percent(database: &Database) -> u64 {
    let unused = database.size.saturating_sub(database.in_use);
    unused.saturating_mul(100).checked_div(database.size).unwrap_or_default()
}

/// Whether the database is large, has much free space, and was not defragmented recently. The operator keeps the time
/// of the last defragmentation only in memory, so the interval does not apply across its restart.
pub(super) fn is_fragmented(database: &Database, now: Timestamp) -> bool {
    let is_long_ago = |at: Timestamp| now.duration_since(at) >= DEFRAGMENT_INTERVAL;
    database.size >= MIN_SIZE
        && free_percent(database) > MAX_FREE_PERCENT
        && database.defragmented.is_none_or(is_long_ago)
}

/// The member's version, if it can lose data when it is defragmented, and the first version that cannot. Also `None`
/// if the member's pod has no valid version annotation. That is safe: such a member has no known lag either, so
/// `maintenance::obstacle` lets no defragmentation begin.
pub(super) fn data_loss_bug<'a>(
    view: &ClusterView<'a>,
    number: u32,
) -> Option<(&'a Version, &'static str)> {
    let revision = view.observed.revisions.get(&number)?;
    // Prefer the version that etcd reports to the one in its image's tag.
    let version = revision.reports.as_ref().unwrap_or(&revision.image.version);
    Some((version, version.defragmentation_fix()?))
}

/// Defragments the next member for which `is_due` holds. A member does not answer meanwhile, so the leader hands over
/// leadership first, unless it is the only voter. It comes last, so that leadership moves only once. `why` gives the
/// reason for the status. Both closures get a member's number and database.
///
/// The caller must have checked that all voters are healthy. Returns `None` if no member is due, no leader is known,
/// or the leader is next and none of the other voters can take over.
pub(super) fn defragment(
    view: &ClusterView<'_>,
    is_due: impl Fn(u32, &Database) -> bool,
    why: impl Fn(u32, &Database) -> String,
) -> Option<PlannedStep> {
    let leader = view.members.leader?;
    let databases = &view.observed.space.databases;
    let database = |member: &'_ Member| {
        let number = member.number?;
        Some((number, databases.get(&number)?))
    };
    let candidates = view.voters().filter_map(|member| Some((member, database(member)?)));
    let candidates = candidates.filter(|(_, (number, database))| is_due(*number, database));
    let (member, (number, database)) =
        candidates.min_by_key(|(member, (number, _))| (member.id == leader, *number))?;
    let name = view.name(member);
    let why = why(number, database);
    if member.id == leader && view.voters().count() > 1 {
        let (next, next_number) = view.next_leader(member)?;
        let why = format!(
            "moving leadership from {name} to {}: {name} is defragmented next",
            view.name(next)
        );
        return Some((Step::MoveLeader { to: next.id, number: next_number }, why));
    }
    Some((Step::Defragment { number }, format!("defragmenting {name}: {why}")))
}
