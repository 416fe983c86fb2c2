//! Turns a [`Target`] into a [`RestorePlan`]. Every command and route resolves moments here.
//!
//! It lists the candidates, chooses the starting backup, follows the change log to a reachable moment, and adds the
//! caveats. Their order matters: users see the warnings in it, and some caveats depend on whether the plan is already
//! inexact.

use std::collections::BTreeSet;

use archive::layout::ArchivePath;
use archive::timeline::{Moment, Snapshot, Timeline};

use crate::base::error::Result;
use crate::listing::reader::Reader;
use crate::planning::candidates::{Candidates, Start};
use crate::planning::caveats::{
    inexact, other_etcd, skipped_backups, snapshot_file, unreadable_folders, wrong_clock,
};
use crate::planning::misleading_times::{drop_false_witnesses, drop_outdated_marks};
use crate::planning::password_records::with_users;
use crate::planning::reachable_moment::{Fit, Reached, reach};
use crate::planning::restore_plan::{RestorePlan, Target, missing_after};
use crate::planning::starting_backup::StartingBackup;
use crate::planning::warning::Code;

impl Reader {
    /// Finds the backup and the log pieces for a target. Reads no data of a backup. See [`RestorePlan::inexact`].
    pub async fn plan(&self, target: Target) -> Result<RestorePlan> {
        self.plan_in(None, target).await
    }

    /// Like [`Self::plan`], for a caller that knows the archive of the target's backup. Two UIDs may have the same ID.
    #[doc(hidden)]
    pub async fn plan_in(
        &self,
        archive: Option<&ArchivePath>,
        target: Target,
    ) -> Result<RestorePlan> {
        let candidates = self.candidates(archive, target).await?;
        let mut plan = match (&candidates.start, target.moment) {
            (Start::Named(StartingBackup { backup, committed }), None) => {
                RestorePlan::alone(target, backup.archive.clone(), committed.clone())
            }
            (_, moment) => {
                self.plan_with_log(target, moment.unwrap_or(Moment::Latest), &candidates).await?
            }
        };
        snapshot_file::note(&mut plan, &*self.source);
        Box::pin(self.note_unsettled(&mut plan)).await;
        Box::pin(self.note_replaced(&mut plan, &candidates.catalog)).await;
        if let Some(overview) = &candidates.overview {
            self.note_later(&mut plan, overview, &candidates.catalog);
            Box::pin(self.note_namesakes(&mut plan)).await;
        }
        plan.namesakes = candidates.namesakes(&plan.archive);
        Ok(plan)
    }

    async fn plan_with_log(
        &self,
        target: Target,
        moment: Moment,
        candidates: &Candidates,
    ) -> Result<RestorePlan> {
        let mut log_damage = None;
        let mut timeline =
            match self.timeline(&candidates.catalog, &candidates.archives, moment).await {
                Err(error @ archive::Error::Damaged { .. }) if moment == Moment::Latest => {
                    log_damage = Some(format!("the change log cannot be read: {error}"));
                    self.timeline(&candidates.catalog, &BTreeSet::new(), moment).await?
                }
                timeline => timeline?,
            };
        if let Moment::Time(time) = moment {
            drop_outdated_marks(&mut timeline, &candidates.catalog, time);
        }
        let StartingBackup { backup, committed } = match &candidates.start {
            Start::Named(start) | Start::Newest(start) => start.clone(),
            Start::ByMoment => {
                self.starting_backup(&timeline, target, moment, &candidates.catalog).await?
            }
        };
        // Only the manifest names the backup's place in the log; a sidecar's list does not.
        let complete = Snapshot::from(&committed.manifest);
        for one in &mut timeline.snapshots {
            if (one.id, &*one.uid) == (backup.id, backup.archive.uid()) {
                *one = complete.clone();
            }
        }
        let alone = Timeline { snapshots: vec![complete], logs: timeline.logs.clone() };
        let Reached { choice, moment: reached, fit } =
            reach(&alone, target, moment).map_err(|refusal| self.refused(&refusal))?;
        let mut plan = RestorePlan::alone(target, backup.archive.clone(), committed);
        (plan.revision, plan.joint) = (choice.revision, choice.joint);
        plan.pieces.clone_from(&choice.pieces);
        if matches!(reached, Moment::Time(_)) {
            drop_false_witnesses(&mut timeline, &candidates.catalog, &backup, plan.revision);
        }
        let inexact = self.date(&mut plan, &timeline, &choice, reached).await;
        plan.with_users = with_users(&timeline, &choice, reached);
        let log = timeline.logs.iter().find(|log| log.uid == backup.archive.uid());
        plan.is_marked = log.is_some_and(|log| log.mark.is_some());
        // For a time in the future, `reached` is `Latest`.
        plan.lacks_only_log = matches!(reached, Moment::Time(_))
            && inexact.is_some()
            && log.is_some_and(|log| log.runs.is_empty());
        plan.inexact = match (fit, log_damage) {
            (Fit::Fallback { why }, _) => Some(why),
            (Fit::AsRequested, Some(damage)) => Some(missing_after(plan.revision, &damage)),
            (Fit::AsRequested, None) => inexact,
        };
        let runs = log.map_or(&[][..], |log| &log.runs);
        unreadable_folders::note(&mut plan, reached, runs, &self.source.skipped_folders());
        if target.is_latest() {
            skipped_backups::note_damaged(&mut plan, &candidates.catalog, &backup);
            let replaced = inexact::other_history(&timeline, choice.snapshot);
            if let Some(text) = replaced.filter(|_| plan.inexact.is_none()) {
                plan.warn(Code::LaterData, text);
            }
        } else if target.backup.is_none() {
            skipped_backups::note_unread(&mut plan, &candidates.catalog, &backup);
            other_etcd::note_overlap(&mut plan, &timeline);
            wrong_clock::note(&mut plan, &candidates.catalog, &timeline);
        }
        Ok(plan)
    }
}
