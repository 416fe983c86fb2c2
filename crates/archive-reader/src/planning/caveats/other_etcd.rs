//! Warns if a plan may be of another etcd than the user means.
//!
//! Several etcds may have been backed up under one name, for example if one lost its disk and started empty. A backup's
//! lineage lists the [`Earlier`] ones. A [`Verdict`] on them is stored after the backup, so the [`Inventory`] of the
//! store may know verdicts that a manifest lacks. A lineage is provisional if etcd or a store did not answer during the
//! backup, and it then never counts as [settled](crate#terms).

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Log, Timeline};
use archive::formats::layout::OUTSIDE_KUBERNETES;
use archive::formats::lineage::{Earlier, Verdict};

use crate::base::time::seconds;
use crate::inventory::Inventory;
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact::LONGEST_PAUSE;
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;

impl Reader {
    /// Warns if a revision, requested without a backup, was found in an etcd that an unrelated etcd has since replaced.
    /// Each etcd counts its own revisions, so the user may mean the present etcd.
    pub(crate) async fn warn_if_revision_is_of_replaced_etcd(
        &self,
        plan: &mut RestorePlan,
        catalog: &Catalog,
    ) {
        let is_revision_only =
            plan.target.backup.is_none() && matches!(plan.target.moment, Some(Moment::Revision(_)));
        let may_be_planned_etcd = |earlier: &&Earlier| {
            earlier.uid == plan.archive.uid() && earlier.backup.start() >= plan.manifest.id.start()
        };
        let mut replaced_etcds = catalog
            .backups
            .iter()
            .flat_map(|backup| &backup.lineage)
            .flat_map(|lineage| &lineage.earlier);
        if !is_revision_only || !replaced_etcds.any(|earlier| may_be_planned_etcd(&earlier)) {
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
        // `may_be_planned_etcd` also matches later etcds of this UID, so `rfind` takes the oldest match. The newest
        // backup with a verdict on it decides. `inventory.lineage` adds the verdicts stored since the manifest.
        let verdict_of = |later: &Backup| {
            inventory.lineage(later).earlier.iter().rfind(may_be_planned_etcd)?.verdict
        };
        let last_verdict = inventory.catalog.backups.iter().find_map(|later| verdict_of(later));
        // With these verdicts, the new etcd does not continue the planned one: it lacks the data, ran beside it, or was
        // accepted by the user without the data. `Accepted` settles the loss, but the revisions are still unrelated.
        // There is no warning if the new etcd was restored from the planned one (`Restored`), if the planned one ended
        // without keys (`Empty`), or until the two are compared (`None`).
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

    /// Warns if the selected etcd may lack the data of an earlier etcd of this name. A user who names a backup or a
    /// revision has chosen an etcd, and gets no such warning.
    pub(crate) async fn warn_if_unrelated_to_earlier_etcd(&self, plan: &mut RestorePlan) {
        let user_has_chosen =
            plan.target.backup.is_some() || matches!(plan.target.moment, Some(Moment::Revision(_)));
        let Some(lineage) = plan.manifest.lineage.valid().cloned() else { return };
        if user_has_chosen || lineage.is_settled() {
            return;
        }
        // A provisional lineage may lack earlier etcds, which needs a warning only if no operator manages the etcd.
        // With an operator, a new UID is its doing, so only the backups of the same UID matter. `warn_of_unsettled`
        // finds those in the store even if the lineage omits them.
        if lineage.is_provisional && plan.archive.namespace() == OUTSIDE_KUBERNETES {
            let text = "etcd or a store did not answer during this backup, so it was not checked that this etcd has the \
                        data of the earlier one";
            plan.warn(Code::Unchecked, text.to_owned());
        }
        let error = match self.inventory_of_backups().await {
            Ok(inventory) => return warn_of_unsettled(plan, &inventory),
            Err(error) => error,
        };
        let text =
            format!("cannot check whether this etcd has the data of the earlier one: {error}");
        plan.warn(Code::Unchecked, text);
        // The stored verdicts cannot be read, so whatever the manifest lists as unsettled still counts. The oldest etcd
        // has the data from before the first loss.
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

/// Warns if earlier etcds remain unsettled according to the stored verdicts. Names the flags that select the oldest,
/// which has the data from before the first loss.
fn warn_of_unsettled(plan: &mut RestorePlan, inventory: &Inventory) {
    // Use the newest backup of the planned etcd (`backups_of` lists newest first). Its manifest repeats the verdicts,
    // whose own objects a copy of the store may lack.
    let began = plan.manifest.lineage.valid().map(|lineage| lineage.began);
    let archive = plan.archive.clone();
    let mut backups = inventory.backups_of(&archive);
    let Some(newest) =
        backups.find(|backup| backup.lineage.as_ref().map(|lineage| lineage.began) == began)
    else {
        return;
    };
    // Unlike `Lineage::unsettled`, this returns only etcds whose backups are still stored. If none of those is
    // unsettled, it may return an older, settled one as the best data left.
    let unsettled = inventory.unsettled(newest);
    let Some((oldest, between)) = unsettled.split_last() else { return };
    let others =
        if between.is_empty() { "" } else { " (`list` shows the etcds that came in between)" };
    // `oldest` prints as a clause that says how the selected etcd relates to it.
    let flags = oldest.flags();
    let text = format!(
        "the selected data is from an etcd that {oldest}; select the earlier data with {flags}{others}"
    );
    plan.warn(Code::UnrelatedEtcd, text);
}

/// Warns of each other etcd whose change log was being written at the requested time.
pub(crate) fn warn_of_concurrent_etcds(plan: &mut RestorePlan, timeline: &Timeline) {
    let Some(Moment::Time(wanted)) = plan.target.moment else { return };
    let planned_uid = plan.archive.uid().to_owned();
    let backed_up = plan.manifest.finished;
    let was_running = |log: &&Log| {
        // `mark.answered` is when that log last heard from its etcd, up to the requested time. A mere predecessor of
        // the planned etcd had stopped before the planned backup finished. A log that has been silent for
        // `LONGEST_PAUSE` counts as stopped.
        log.mark.is_some_and(|(_cluster_id, mark)| {
            mark.answered > backed_up && wanted.duration_since(mark.answered) < LONGEST_PAUSE
        })
    };
    for Log { uid, .. } in
        timeline.logs.iter().filter(|log| log.uid != planned_uid).filter(was_running)
    {
        let text = format!(
            "another etcd was running under this name around {}; select its data with --uid {uid}",
            seconds(wanted)
        );
        plan.warn(Code::SeveralHistories, text);
    }
}
