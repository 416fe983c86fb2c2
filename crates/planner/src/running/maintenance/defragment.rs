//! Which member is defragmented next.
//!
//! Some versions lose data when a member receives a snapshot while it is defragmented
//! ([`Version::defragmentation_fix`]). They are never defragmented.
//!
//! [`Version::defragmentation_fix`]: crate::version::Version::defragmentation_fix

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::ClusterView;
use crate::values::databases::Database;
use crate::values::observed::Member;
use crate::values::plan::{PlannedStep, Step};
use crate::values::version::Version;

/// Smaller databases have nothing to gain.
const WORTHWHILE: u64 = 100_000_000;
/// A database with more free space than this, in percent, is defragmented.
const FREE: u64 = 45;
/// The shortest time between two defragmentations of a member for free space alone.
pub(super) const PAUSE: SignedDuration = SignedDuration::from_hours(1);

/// Percent of the file that is free.
pub(super) fn free(database: &Database) -> u64 {
    let free = database.size.saturating_sub(database.in_use);
    free.saturating_mul(100).checked_div(database.size).unwrap_or_default()
}

pub(super) fn is_loose(database: &Database, now: Timestamp) -> bool {
    let rested = |at: Timestamp| now.duration_since(at) >= PAUSE;
    database.size >= WORTHWHILE && free(database) > FREE && database.defragmented.is_none_or(rested)
}

/// The member's version, if it can lose data when it is defragmented, and the first version that cannot.
pub(super) fn flaw<'a>(view: &ClusterView<'a>, number: u32) -> Option<(&'a Version, &'static str)> {
    let revision = view.observed.revisions.get(&number)?;
    let version = revision.reports.as_ref().unwrap_or(&revision.image.version);
    Some((version, version.defragmentation_fix()?))
}

/// Defragments one member that needs it. The leader hands over leadership and comes last.
pub(super) fn defragment(
    view: &ClusterView<'_>,
    needs_it: impl Fn(u32, &Database) -> bool,
    why: impl Fn(u32, &Database) -> String,
) -> Option<PlannedStep> {
    let leader = view.members.leader?;
    let databases = &view.observed.space.databases;
    let database = |member: &'_ Member| {
        let number = member.number?;
        Some((number, databases.get(&number)?))
    };
    let needing = view.managed().filter_map(|member| Some((member, database(member)?)));
    let needing = needing.filter(|(_, (number, database))| needs_it(*number, database));
    let (member, (number, database)) =
        needing.min_by_key(|(it, (number, _))| (it.id == leader, *number))?;
    let (name, why) = (view.name(member), why(number, database));
    if member.id == leader && view.voters().count() > 1 {
        let (next, number) = view.next_leader(member)?;
        let why = format!(
            "moving leadership from {name} to {}: {name} is defragmented next",
            view.name(next)
        );
        return Some((Step::MoveLeader { to: next.id, number }, why));
    }
    Some((Step::Defragment { number }, format!("defragmenting {name}: {why}")))
}
