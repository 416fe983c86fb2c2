//! Names the newer backups that a plan has passed over.

use std::sync::Arc;

use crate::inventory::backup::{Backup, State};
use crate::inventory::catalog::Catalog;
use crate::listing::newest_backup::passed_over;
use crate::planning::restore_plan::{RestorePlan, missing_after};
use crate::planning::warning::{Code, Warning};

/// A damaged backup that is newer than the chosen one makes the plan inexact, unless the change log has all of it.
pub(crate) fn note_damaged(plan: &mut RestorePlan, catalog: &Catalog, chosen: &Arc<Backup>) {
    for newer in catalog.backups.iter().take_while(|one| !Arc::ptr_eq(one, chosen)) {
        let is_covered = newer.archive == plan.archive && newer.id.revision() <= plan.revision;
        if is_covered || plan.inexact.is_some() {
            plan.warn(Code::SkippedBackup, passed_over(newer));
        } else {
            plan.inexact = Some(missing_after(plan.revision, &passed_over(newer)));
        }
    }
}

/// A newer backup that cannot be read may have been the better choice for a revision or a time.
pub(crate) fn note_unread(plan: &mut RestorePlan, catalog: &Catalog, chosen: &Arc<Backup>) {
    let newer = catalog.backups.iter().take_while(|one| !Arc::ptr_eq(one, chosen));
    let unread = newer.filter(|one| one.state() == State::Unread).last();
    plan.extend(unread.map(|one| Warning::new(Code::SkippedBackup, passed_over(one))));
}
