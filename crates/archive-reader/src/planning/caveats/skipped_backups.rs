//! Names the newer backups that a plan has passed over.

use std::sync::Arc;

use crate::inventory::backup::{Backup, State};
use crate::inventory::catalog::Catalog;
use crate::listing::newest_backup::passed_over;
use crate::planning::restore_plan::{RestorePlan, missing_after};
use crate::planning::warning::{Code, Warning};

/// For `latest`: reports the damaged backups that were skipped, which are all that `catalog` lists before `chosen`. If
/// the user has named `chosen`, there are none. Each makes the plan inexact, unless the change log reaches its revision
/// anyway. A plan holds only one reason for being inexact, so further ones become warnings.
pub(crate) fn note_damaged(plan: &mut RestorePlan, catalog: &Catalog, chosen: &Arc<Backup>) {
    for newer in catalog.backups.iter().take_while(|backup| !Arc::ptr_eq(backup, chosen)) {
        // Another archive belongs to another cluster, whose revisions cannot be compared with the plan's.
        let is_covered = newer.archive == plan.archive && newer.id.revision() <= plan.revision;
        if is_covered || plan.inexact.is_some() {
            plan.warn(Code::SkippedBackup, passed_over(newer));
        } else {
            plan.inexact = Some(missing_after(plan.revision, &passed_over(newer)));
        }
    }
}

/// For a revision or a time: warns of the oldest backup after `chosen` that may be intact but cannot be read now. A
/// backup also holds the earlier revisions back to etcd's last compaction, so it may have been the better choice.
/// Only the oldest is named, because it is the closest to the target.
pub(crate) fn note_unread(plan: &mut RestorePlan, catalog: &Catalog, chosen: &Arc<Backup>) {
    let newer = catalog.backups.iter().take_while(|backup| !Arc::ptr_eq(backup, chosen));
    let unread = newer.filter(|backup| backup.state() == State::Unread).last();
    plan.warnings
        .extend(unread.map(|backup| Warning::new(Code::SkippedBackup, passed_over(backup))));
}
