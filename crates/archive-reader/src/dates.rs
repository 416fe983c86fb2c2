//! Notices backups that a wrong clock has dated on the other side of a wanted time.

use std::sync::Arc;

use archive::{log::CLOCK_TOLERANCE, manifest::Follows, timeline::Moment};
use jiff::Timestamp;

use crate::{
    backup::Backup,
    catalog::Catalog,
    plan::{RestorePlan, seconds},
};

/// Why the dates of the backups cannot show that this plan is the state at its time. `catalog` has all backups.
pub(crate) fn contradiction(catalog: &Catalog, plan: &RestorePlan) -> Option<String> {
    let Some(Moment::Time(wanted)) = plan.target.moment else { return None };
    let is_before = |one: &Arc<Backup>| one.is_good() && one.id.start() <= wanted;
    let (newer, rest) = catalog.backups.split_at(catalog.backups.iter().position(is_before)?);
    let (chosen, older) = rest.split_first()?;
    let wanted = seconds(wanted);
    let older = older.iter().find(|one| one.is_good() && seconds(one.taken_by()) > wanted);
    // Backups of one revision are in the order of their times, so only the record shows which was the first.
    let recorded = chosen.follows.as_ref().and_then(Follows::last_started);
    let bound = wanted.max(chosen.stored.finish_time);
    let recorded = recorded.filter(|id| id.start().duration_since(bound) > CLOCK_TOLERANCE);
    if let Some(older) = older.map(|one| one.id).or(recorded) {
        return Some(format!(
            "a clock was wrong, so the state at {wanted} is unknown: backup {} was taken after backup {older}, but has \
             an earlier time",
            chosen.id
        ));
    }
    if plan.is_marked {
        return None;
    }
    // Without a log, only a later backup of the same revision can show that nothing changed until the wanted time.
    let mut earliest = Timestamp::MAX;
    for one in newer.iter().filter(|one| one.is_good()) {
        let is_witness = one.archive == plan.archive && one.id.revision() == plan.revision;
        if is_witness && (earliest < one.id.start() || seconds(one.taken_by()) < wanted) {
            return Some(format!(
                "a clock was wrong, so the state at {wanted} is unknown: backup {} was stored before the time in its ID",
                one.id
            ));
        }
        earliest = earliest.min(one.id.start());
    }
    None
}
