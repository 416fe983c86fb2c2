//! Names the stored data that is later than a plan for `latest`.

use std::sync::Arc;

use archive::listing::inventory::Usability;

use crate::inventory::Inventory;
use crate::inventory::catalog::Catalog;
use crate::inventory::later_data::{Held, LaterKind};
use crate::listing::newest_backup::not_searched;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::{RestorePlan, missing_after};
use crate::planning::warning::{Code, Warning};

impl Reader {
    /// Adds to the plan what `overview`, a listing of the store, has beyond it. Later changes in the plan's own change
    /// log make it inexact, unless they are from an etcd that the user has declined. All other later data is a warning.
    /// The backups in `already_reported` are not mentioned again.
    pub(crate) fn note_later_data(
        &self,
        plan: &mut RestorePlan,
        overview: &Inventory,
        already_reported: &Catalog,
    ) {
        for later in self.unmentioned(&Held::of_plan(plan), overview, already_reported) {
            // A user who names a backup has already chosen between concurrent clusters.
            let names_backup = plan.target.backup.is_some();
            let is_own_log = later.is_log_of(&plan.archive);
            if is_own_log && are_higher_revisions_declined(plan, overview) {
                let text = format!("{later}, but they are from another etcd");
                plan.warnings.push(Warning { text, ..later.into() });
            } else if is_own_log {
                let why = missing_after(plan.revision, &later.to_string());
                plan.inexact.get_or_insert(why);
            } else if !(names_backup && matches!(later.kind, LaterKind::Concurrent(_))) {
                let warning: Warning = later.into();
                plan.warnings.push(warning);
            }
        }
    }

    /// Warns of later backups that other UIDs have stored under the same cluster name, if the source is a sidecar and
    /// the user has selected a UID. For a store, `namesakes` returns nothing, because [`Self::note_later_data`] sees
    /// them in the listing.
    ///
    /// Does nothing if the target names a backup, as the operator's targets do. The operator reports later data in the
    /// status itself.
    pub(crate) async fn note_later_data_of_other_uids(&self, plan: &mut RestorePlan) {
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
            // The source is limited to one UID, so the user has already chosen between concurrent clusters.
            if matches!(later.kind, LaterKind::Concurrent(_)) {
                continue;
            }
            // The namespace and the name in a sidecar's paths are placeholders, so show only the UID.
            let uid = format!("UID {}", later.archive.uid());
            let text = later.to_string().replace(&later.archive.to_string(), &uid);
            plan.warnings.push(Warning { text, ..later.into() });
        }
    }
}

/// Whether only declined runs have changes beyond the plan's revision. Unsigned runs are reported separately.
fn are_higher_revisions_declined(plan: &RestorePlan, overview: &Inventory) -> bool {
    let runs = overview.runs_of(&plan.archive).iter();
    let trusted = runs.filter(|stored| stored.usability != Usability::Unsigned);
    trusted
        .map(|stored| &stored.run)
        .filter(|run| {
            run.pieces.iter().any(|it| !it.name.is_empty() && it.name.last > plan.revision)
        })
        .all(|run| plan.declined_runs.contains(&run.id))
}
