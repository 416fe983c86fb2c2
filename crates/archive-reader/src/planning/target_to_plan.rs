//! Turns a [`Target`] into a [`RestorePlan`]. Every command and route resolves moments here.
//!
//! It lists the candidates, chooses the starting backup, follows the change log to a reachable moment, and adds the
//! caveats. The order of the caveats matters: users see the warnings in that order, and some caveats depend on whether
//! the plan is already inexact.
//!
//! A plan is *inexact* if it may not restore exactly what was requested, and then needs the user's consent. Each `note`
//! function adds a warning or makes the plan inexact. A [`Timeline`] has the backups (`snapshots`) and change logs to
//! choose from. An *archive* holds the backups and the change log of one cluster UID.

use std::collections::BTreeSet;

use archive::layout::ArchivePath;
use archive::timeline::{Moment, Snapshot, Timeline};

use crate::base::error::Result;
use crate::listing::reader::Reader;
use crate::planning::candidates::{Candidates, Start};
use crate::planning::caveats::{
    inexact, other_etcd, skipped_backups, snapshot_file, unreadable_folders, wrong_clock,
};
use crate::planning::misleading_times::{drop_backups_of_replacement, drop_outdated_marks};
use crate::planning::password_records::pieces_with_auth_state;
use crate::planning::reachable_moment::{Fit, Reached, reach};
use crate::planning::restore_plan::{RestorePlan, Target, missing_after};
use crate::planning::starting_backup::StartingBackup;
use crate::planning::unlogged;
use crate::planning::warning::Code;

impl Reader {
    /// Finds the backup and the log pieces for a target. Reads no data of a backup. See [`RestorePlan::inexact`].
    pub async fn plan(&self, target: Target) -> Result<RestorePlan> {
        self.plan_in(None, target).await
    }

    /// Like [`Self::plan`], for a caller that knows the archive of the target's backup. Two archives may have
    /// a backup of the same ID.
    #[doc(hidden)]
    pub async fn plan_in(
        &self,
        archive: Option<&ArchivePath>,
        target: Target,
    ) -> Result<RestorePlan> {
        let candidates = self.candidates(archive, target).await?;
        let mut plan = match (&candidates.start, target.moment) {
            // A backup without a moment means that backup alone, without the change log.
            (Start::Named(StartingBackup { backup, committed }), None) => {
                RestorePlan::alone(target, backup.archive.clone(), committed.clone())
            }
            (_, moment) => {
                self.plan_with_log(target, moment.unwrap_or(Moment::Latest), &candidates).await?
            }
        };
        // This applies only if the data comes from a snapshot file, whose real age is unknown.
        snapshot_file::note(&mut plan, &*self.source);
        // Boxing keeps this function's future small.
        Box::pin(self.warn_if_unrelated_to_earlier_etcd(&mut plan)).await;
        Box::pin(self.warn_if_revision_is_of_replaced_etcd(&mut plan, &candidates.catalog)).await;
        // Only a plan for `latest` has an overview of the store. Any other target is expected to lack later data.
        if let Some(overview) = &candidates.overview {
            self.note_later_data(&mut plan, overview, &candidates.catalog);
            // If the source is a sidecar and the user has selected a UID, ask it for the backups of the other UIDs.
            Box::pin(self.note_later_data_of_other_uids(&mut plan)).await;
        }
        // Users see the other UIDs of this cluster name, so that they notice a wrong choice.
        plan.namesakes = candidates.newest_of_other_uids(&plan.archive);
        Ok(plan)
    }

    /// Plans a restore that may apply the change log to a backup. `moment` is the target's moment, or its default.
    async fn plan_with_log(
        &self,
        target: Target,
        moment: Moment,
        candidates: &Candidates,
    ) -> Result<RestorePlan> {
        // If the log is damaged, `latest` goes on with the backups alone, and becomes inexact. A revision or a time
        // fails instead, because without the log it could get other data than was asked for.
        let mut log_damage = None;
        let mut timeline =
            match self.timeline(&candidates.catalog, &candidates.archives, moment).await {
                Err(error @ archive::Error::Damaged { .. }) if moment == Moment::Latest => {
                    log_damage = Some(format!("the change log cannot be read: {error}"));
                    let no_logs = BTreeSet::new();
                    self.timeline(&candidates.catalog, &no_logs, moment).await?
                }
                timeline => timeline?,
            };
        if let Moment::Time(time) = moment {
            // A log's *mark* is the last revision that it recorded by that time. A later backup that had finished by
            // then can make the mark outdated.
            drop_outdated_marks(&mut timeline, &candidates.catalog, time);
        }
        // `Newest` is for `latest` without a named backup. `ByMoment` is for a revision or a time without one.
        let StartingBackup { backup, committed } = match &candidates.start {
            Start::Named(start) | Start::Newest(start) => start.clone(),
            Start::ByMoment => {
                self.starting_backup(&timeline, target, moment, &candidates.catalog).await?
            }
        };
        // Describe the starting backup by its manifest, because a sidecar's list lacks the backup's position in the
        // log. A manifest shows no damage, so even a damaged backup is tried. One is chosen only if the user has named
        // it, or if all are damaged.
        let from_manifest = Snapshot::from(&committed.manifest);
        for snapshot in &mut timeline.snapshots {
            if (snapshot.id, &*snapshot.uid) == (backup.id, backup.archive.uid()) {
                *snapshot = from_manifest.clone();
            }
        }
        // The starting backup is decided, so choose the changes in a timeline that has no other backup.
        let from_start = Timeline { snapshots: vec![from_manifest], logs: timeline.logs.clone() };
        let Reached { choice, moment: reached, fit } = match reach(&from_start, target, moment) {
            Ok(reached) => reached,
            Err(refusal) => {
                let explaining = self.refusal_error(&refusal, &timeline, &candidates.catalog);
                return Err(Box::pin(explaining).await);
            }
        };
        let mut plan = RestorePlan::alone(target, backup.archive.clone(), committed);
        plan.revision = choice.revision;
        // The joint is a revision and a hash by which the restore checks that the pieces continue this backup.
        plan.joint = choice.joint;
        plan.pieces.clone_from(&choice.pieces);
        if matches!(reached, Moment::Time(_)) {
            // `set_time_and_check` takes a later backup of the same revision as proof that nothing changed in between.
            // That does not hold for the backups of an etcd that has replaced this one.
            drop_backups_of_replacement(&mut timeline, &candidates.catalog, &backup, plan.revision);
        }
        if target.is_latest() && candidates.passes_over_later_backup() {
            plan.declined_runs = inexact::runs_of_other_etcds(&timeline, choice.snapshot);
        }
        let why_inexact = self.set_time_and_check(&mut plan, &timeline, &choice, reached).await;
        // These pieces may show that authentication was enabled after the backup.
        plan.with_users = pieces_with_auth_state(&timeline, &choice, reached);
        let log = timeline.logs.iter().find(|log| log.uid == backup.archive.uid());
        // A log has a mark if it recorded etcd's revision at or before the requested time.
        plan.is_marked = log.is_some_and(|log| log.mark.is_some());
        // An archive without a change log still has a `log`, with no runs. `why_inexact` can then only say that no
        // change log covers the time. A time in the future does not count: `reached` is then `Latest`.
        plan.lacks_only_log = matches!(reached, Moment::Time(_))
            && why_inexact.is_some()
            && log.is_some_and(|log| log.runs.is_empty());
        // A plan holds only one reason for being inexact. `Fallback` means that `reached` is not the requested moment.
        plan.inexact = match (fit, log_damage) {
            (Fit::Fallback { why }, _) => Some(why),
            (Fit::AsRequested, Some(damage)) => Some(missing_after(plan.revision, &damage)),
            (Fit::AsRequested, None) => why_inexact,
        };
        Box::pin(unlogged::note(self, &mut plan, &timeline)).await;
        // A run is what the log's writer stored after one start. Folders that could not be listed may hide data.
        let runs = log.map_or(&[][..], |log| &log.runs);
        unreadable_folders::note(&mut plan, reached, runs, &self.source.skipped_folders());
        // `is_latest` includes a named backup with the moment `latest`. A named backup with a revision or a time gets
        // none of these notes, because the user has chosen where to start.
        if target.is_latest() {
            skipped_backups::note_damaged(&mut plan, &candidates.catalog, &backup);
            // Warn if the log shows that etcd was restored or replaced after the backup. An inexact plan gets no such
            // warning: it needs consent anyway, and its reason may already name the same run.
            let replaced = inexact::later_history_warning(&timeline, choice.snapshot);
            if let Some(text) = replaced.filter(|_| plan.inexact.is_none()) {
                plan.warn(Code::LaterData, text);
            }
        } else if target.backup.is_none() {
            // Newer backups are normal here, so this names only one that cannot be read now and might have fit better.
            skipped_backups::note_unread(&mut plan, &candidates.catalog, &backup);
            other_etcd::warn_of_concurrent_etcds(&mut plan, &timeline);
            wrong_clock::note(&mut plan, &candidates.catalog, &timeline);
        }
        Ok(plan)
    }
}
