//! Warns if a plan may be of another etcd than the user means.

use archive::layout::OUTSIDE_KUBERNETES;
use archive::lineage::{Earlier, Verdict};
use archive::timeline::{Log, Moment, Timeline};

use crate::base::time::seconds;
use crate::inventory::Inventory;
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact::LONGEST_PAUSE;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;

impl Reader {
    /// Each etcd counts its own revisions. Warns if a bare revision has selected one that an unrelated etcd has replaced.
    pub(crate) async fn note_replaced(&self, plan: &mut RestorePlan, catalog: &Catalog) {
        let is_bare =
            plan.target.backup.is_none() && matches!(plan.target.moment, Some(Moment::Revision(_)));
        let is_own = |it: &&Earlier| {
            it.uid == plan.archive.uid() && it.backup.start() >= plan.manifest.id.start()
        };
        let mut listed =
            catalog.backups.iter().flat_map(|it| &it.lineage).flat_map(|it| &it.earlier);
        if !is_bare || !listed.any(|it| is_own(&it)) {
            return;
        }
        let inventory = match self.inventory_of_backups().await {
            Ok(inventory) => inventory,
            Err(error) => {
                return plan.warn(
                    Code::Unchecked,
                    format!("cannot check which etcd has this revision: {error}"),
                );
            }
        };
        let verdict_of =
            |later: &Backup| inventory.lineage(later).earlier.iter().rfind(is_own)?.verdict;
        let last_verdict = inventory.catalog.backups.iter().find_map(|later| verdict_of(later));
        if matches!(
            last_verdict,
            Some(Verdict::Unrelated | Verdict::Concurrent | Verdict::Accepted)
        ) {
            let text = format!(
                "revision {} is from an earlier etcd of this name, and the present one counts its own revisions; `list` \
                 shows both",
                plan.revision
            );
            plan.warn(Code::SeveralHistories, text);
        }
    }

    /// Warns of the earlier histories that the plan's has not succeeded, unless the user has chosen between them.
    pub(crate) async fn note_unsettled(&self, plan: &mut RestorePlan) {
        let is_chosen =
            plan.target.backup.is_some() || matches!(plan.target.moment, Some(Moment::Revision(_)));
        let Some(lineage) = plan.extensions.lineage.valid().cloned() else { return };
        if is_chosen || lineage.is_settled() {
            return;
        }
        if lineage.is_provisional && plan.archive.namespace() == OUTSIDE_KUBERNETES {
            let text = "etcd or a store did not answer during this backup, so it was not checked that this etcd has the \
                        data of the earlier one";
            plan.warn(Code::Unchecked, text.to_owned());
        }
        let error = match self.inventory_of_backups().await {
            Ok(inventory) => return note_unsettled(plan, &inventory),
            Err(error) => error,
        };
        let text =
            format!("cannot check whether this etcd has the data of the earlier one: {error}");
        plan.warn(Code::Unchecked, text);
        // Only a stored verdict could dispel the manifest's own doubt.
        if let Some(oldest) = lineage.unsettled().last() {
            let text = format!(
                "the selected data is from an etcd that may lack the data of the earlier etcd of this name; select the \
                 earlier data with --uid {} --backup {} --at latest",
                oldest.uid, oldest.backup
            );
            plan.warn(Code::UnrelatedEtcd, text);
        }
    }
}

fn note_unsettled(plan: &mut RestorePlan, inventory: &Inventory) {
    // A later backup of the history repeats the verdicts, which a copy of the store may lack.
    let began = plan.extensions.lineage.valid().map(|lineage| lineage.began);
    let archive = plan.archive.clone();
    let mut backups = inventory.backups_of(&archive);
    let Some(last) = backups.find(|it| it.lineage.as_ref().map(|it| it.began) == began) else {
        return;
    };
    let unsettled = inventory.unsettled(last);
    let Some((oldest, between)) = unsettled.split_last() else { return };
    let others =
        if between.is_empty() { "" } else { " (`list` shows the etcds that came in between)" };
    let flags = oldest.flags();
    let text = format!(
        "the selected data is from an etcd that {oldest}; select the earlier data with {flags}{others}"
    );
    plan.warn(Code::UnrelatedEtcd, text);
}

/// Warns of each other etcd whose change log was being written at the requested time.
pub(crate) fn note_overlap(plan: &mut RestorePlan, timeline: &Timeline) {
    let Some(Moment::Time(wanted)) = plan.target.moment else { return };
    let (own, backed_up) = (plan.archive.uid().to_owned(), plan.manifest.finished);
    let was_running = |log: &&Log| {
        // An etcd that this one has replaced had stopped before this one was backed up.
        log.mark.is_some_and(|(_, mark)| {
            mark.answered > backed_up && wanted.duration_since(mark.answered) < LONGEST_PAUSE
        })
    };
    for Log { uid, .. } in timeline.logs.iter().filter(|log| log.uid != own).filter(was_running) {
        let text = format!(
            "another etcd was running under this name around {}; select its data with --uid {uid}",
            seconds(wanted)
        );
        plan.warn(Code::SeveralHistories, text);
    }
}
