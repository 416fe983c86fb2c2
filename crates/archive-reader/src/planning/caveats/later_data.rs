//! Names the stored data that is later than a plan for `latest`.

use std::sync::Arc;

use crate::inventory::Inventory;
use crate::inventory::catalog::Catalog;
use crate::inventory::later_data::{Held, LaterKind};
use crate::listing::newest_backup::not_searched;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::{RestorePlan, missing_after};
use crate::planning::warning::{Code, Warning};

impl Reader {
    /// Later changes in the plan's own log make it inexact. All other later data is a warning.
    pub(crate) fn note_later(
        &self,
        plan: &mut RestorePlan,
        overview: &Inventory,
        skipped: &Catalog,
    ) {
        for later in self.unmentioned(&Held::of_plan(plan), overview, skipped) {
            let is_chosen = plan.target.backup.is_some();
            if later.is_log_of(&plan.archive) {
                let why = missing_after(plan.revision, &later.to_string());
                plan.inexact.get_or_insert(why);
            } else if !(is_chosen && matches!(later.kind, LaterKind::Concurrent(_))) {
                plan.extend([later.into()]);
            }
        }
    }

    /// Names the later data of other UIDs for a sidecar, which has no listing that would show it. The operator names a
    /// backup, and reports later data in the status.
    pub(crate) async fn note_namesakes(&self, plan: &mut RestorePlan) {
        if plan.target.backup.is_some() {
            return;
        }
        let backups = match self.source.namesakes().await {
            Ok(backups) => backups,
            Err(error) => return plan.warn(Code::Unchecked, not_searched(&error)),
        };
        let mut others = Inventory { store: self.source.name(), ..Inventory::default() };
        for backup in backups {
            others.archives.entry(backup.archive.clone()).or_default();
            others.catalog.backups.push(Arc::new(backup));
        }
        for later in self.unmentioned(&Held::of_plan(plan), &others, &Catalog::default()) {
            // With a UID, the user has chosen between them.
            if matches!(later.kind, LaterKind::Concurrent(_)) {
                continue;
            }
            // The namespace and the name in a sidecar's paths are placeholders.
            let uid = format!("UID {}", later.archive.uid());
            let text = later.to_string().replace(&later.archive.to_string(), &uid);
            plan.extend([Warning { text, ..later.into() }]);
        }
    }
}
