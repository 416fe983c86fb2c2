//! Turns a [`Target`] into a [`RestorePlan`]. Every command and route resolves moments here.
//!
//! A plan restores exactly what the target asks for, or says in [`RestorePlan::inexact`] why it may not. Each stage
//! needs the result of the one before:
//!
//! ```text
//! Candidates ─> Logs ─> Base ─> Route ─> RestorePlan ─> its caveats
//! ```
//!
//! The caveats never change which data is restored. Their order matters: users see the warnings in that order, and some
//! caveats depend on whether the plan is already inexact.

use std::collections::BTreeSet;
use std::sync::Arc;

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Log, Snapshot, Timeline};
use archive::formats::layout::ArchivePath;
use archive::listing::catalogue::Committed;

use crate::base::error::Result;
use crate::inventory::backup::Backup;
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
    /// Like [`Self::plan_in`], without the cluster's ancestors.
    pub(crate) async fn own_plan(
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
                let moment = moment.unwrap_or(Moment::Latest);
                let request = Request { reader: self, target, moment, candidates: &candidates };
                // Boxing keeps this function's future small.
                Box::pin(request.plan_with_log()).await?
            }
        };
        self.add_common_caveats(&mut plan, &candidates).await;
        Ok(plan)
    }

    /// The last stage of every plan, with or without the change log.
    async fn add_common_caveats(&self, plan: &mut RestorePlan, candidates: &Candidates) {
        snapshot_file::note(plan, &*self.source);
        unreadable_folders::note_other_uids(plan, &self.source.skipped_folders());
        Box::pin(self.warn_if_unrelated_to_earlier_etcd(plan)).await;
        Box::pin(self.warn_if_revision_is_of_replaced_etcd(plan, &candidates.catalog)).await;
        // Only a plan for `latest` has an overview of the store. Any other target is expected to lack later data.
        if let Some(overview) = &candidates.overview {
            self.note_later_data(plan, overview, &candidates.catalog);
            Box::pin(self.note_later_data_of_other_uids(plan)).await;
        }
        plan.namesakes = candidates.newest_of_other_uids(&plan.archive);
    }
}

/// A target for which the change log may be applied to a backup.
struct Request<'a> {
    reader: &'a Reader,
    target: Target,
    /// The target's moment, or its default.
    moment: Moment,
    candidates: &'a Candidates,
}

/// The change logs of the candidates.
enum Logs {
    Read(Timeline),
    /// Only `latest` goes on with the backups alone, and becomes inexact. A revision or a time fails instead, because
    /// without the log it could get other data than was asked for.
    Damaged {
        backups: Timeline,
        problem: String,
    },
}

/// The backup that the restore starts from.
struct Base {
    backup: Arc<Backup>,
    committed: Committed,
    /// The change logs with no other backup, so that choosing the changes cannot choose another start.
    alone: Timeline,
}

/// The data that is restored: a base, and the changes that lead from it to a moment.
struct Route<'a> {
    base: &'a Base,
    /// Its moment is earlier than the requested one after a fallback, and `Latest` for a time in the future.
    reached: Reached<'a>,
    /// All that may prove the route exact or inexact, including the other backups.
    logs: Logs,
}

impl Request<'_> {
    async fn plan_with_log(&self) -> Result<RestorePlan> {
        let mut logs = self.read_logs().await?;
        let base = self.choose_base(logs.timeline_mut()).await?;
        let route = self.follow_log(&base, logs).await?;
        let mut plan = self.plan_for(&route).await;
        self.add_caveats(&mut plan, &route).await;
        Ok(plan)
    }

    async fn read_logs(&self) -> Result<Logs> {
        let Candidates { catalog, archives, .. } = self.candidates;
        let mut timeline = match self.reader.timeline(catalog, archives, self.moment).await {
            Err(error @ archive::Error::Damaged { .. }) if self.moment == Moment::Latest => {
                let problem = format!("the change log cannot be read: {error}");
                let no_logs = BTreeSet::new();
                let backups = self.reader.timeline(catalog, &no_logs, self.moment).await?;
                return Ok(Logs::Damaged { backups, problem });
            }
            timeline => timeline?,
        };
        if let Moment::Time(time) = self.moment {
            drop_outdated_marks(&mut timeline, catalog, time);
        }
        Ok(Logs::Read(timeline))
    }

    /// Also describes the base in `timeline` by its manifest, because a sidecar's list lacks the backup's position in
    /// the log. A manifest shows no damage, so even a damaged backup is tried. One is chosen only if the user has named
    /// it, or if all are damaged.
    async fn choose_base(&self, timeline: &mut Timeline) -> Result<Base> {
        let StartingBackup { backup, committed } = match &self.candidates.start {
            Start::Named(start) | Start::Newest(start) => start.clone(),
            Start::ByMoment => {
                let catalog = &self.candidates.catalog;
                self.reader.starting_backup(timeline, self.target, self.moment, catalog).await?
            }
        };
        let from_manifest = Snapshot::from(&committed.manifest);
        for snapshot in &mut timeline.snapshots {
            if (snapshot.id, &*snapshot.uid) == (backup.id, backup.archive.uid()) {
                *snapshot = from_manifest.clone();
            }
        }
        let alone = Timeline { snapshots: vec![from_manifest], logs: timeline.logs.clone() };
        Ok(Base { backup, committed, alone })
    }

    async fn follow_log<'b>(&self, base: &'b Base, mut logs: Logs) -> Result<Route<'b>> {
        let catalog = &self.candidates.catalog;
        let reached = match reach(&base.alone, self.target, self.moment) {
            Ok(reached) => reached,
            Err(refusal) => {
                let explaining = self.reader.refusal_error(&refusal, logs.timeline(), catalog);
                return Err(Box::pin(explaining).await);
            }
        };
        if matches!(reached.moment, Moment::Time(_)) {
            let revision = reached.choice.revision;
            drop_backups_of_replacement(logs.timeline_mut(), catalog, &base.backup, revision);
        }
        Ok(Route { base, reached, logs })
    }

    /// The plan that restores `route`, with its time and whether the route is exact.
    async fn plan_for(&self, route: &Route<'_>) -> RestorePlan {
        let Reached { choice, moment, .. } = &route.reached;
        let (Base { backup, committed, .. }, timeline) = (route.base, route.logs.timeline());
        let mut plan = RestorePlan::alone(self.target, backup.archive.clone(), committed.clone());
        plan.revision = choice.revision;
        plan.joint = choice.joint;
        plan.pieces.clone_from(&choice.pieces);
        plan.with_users = pieces_with_auth_state(timeline, choice, *moment);
        plan.is_marked = route.log().is_some_and(|log| log.mark.is_some());
        if self.target.is_latest() && self.candidates.passes_over_later_backup() {
            plan.declined_runs = inexact::runs_of_other_etcds(timeline, choice.snapshot);
        }

        let why_inexact =
            self.reader.set_time_and_check(&mut plan, timeline, choice, *moment).await;
        // A plan holds only one reason for being inexact.
        plan.inexact = route.shortfall().or(why_inexact);
        plan
    }

    async fn add_caveats(&self, plan: &mut RestorePlan, route: &Route<'_>) {
        let (backup, timeline) = (&route.base.backup, route.logs.timeline());
        let catalog = &self.candidates.catalog;
        Box::pin(unlogged::note(self.reader, plan, timeline)).await;
        let runs = route.log().map_or(&[][..], |log| &log.runs);
        if route.reached.moment == Moment::Latest {
            unreadable_folders::note(plan, runs, &self.reader.source.skipped_folders());
        }
        match (self.moment, self.target.backup) {
            (Moment::Latest, _) => {
                skipped_backups::note_damaged(plan, catalog, backup);
                warn_of_later_history(plan, route);
            }
            (Moment::Revision(_) | Moment::Time(_), None) => {
                // Newer backups are normal here, so this names only one that is unreadable and might have fit better.
                skipped_backups::note_unread(plan, catalog, backup);
                other_etcd::warn_of_concurrent_etcds(plan, timeline);
                wrong_clock::note(plan, catalog, timeline);
            }
            // The user has chosen where to start.
            (Moment::Revision(_) | Moment::Time(_), Some(_)) => {}
        }
    }
}

impl Logs {
    fn timeline(&self) -> &Timeline {
        match self {
            Self::Read(timeline) | Self::Damaged { backups: timeline, .. } => timeline,
        }
    }

    fn timeline_mut(&mut self) -> &mut Timeline {
        match self {
            Self::Read(timeline) | Self::Damaged { backups: timeline, .. } => timeline,
        }
    }
}

impl Route<'_> {
    /// The change log of the base's archive. An archive without a change log has one with no runs.
    fn log(&self) -> Option<&Log> {
        let uid = self.base.backup.archive.uid();
        self.logs.timeline().logs.iter().find(|log| log.uid == uid)
    }

    /// Why the route does not lead to the requested moment.
    fn shortfall(&self) -> Option<String> {
        match (&self.reached.fit, &self.logs) {
            (Fit::Fallback { why }, _) => Some(why.clone()),
            (Fit::AsRequested, Logs::Damaged { problem, .. }) => {
                Some(missing_after(self.reached.choice.revision, problem))
            }
            (Fit::AsRequested, Logs::Read(_)) => None,
        }
    }
}

/// Warns if the log shows that etcd was restored or replaced after the backup. An inexact plan gets no such warning: it
/// needs consent anyway, and its reason may already name the same run.
fn warn_of_later_history(plan: &mut RestorePlan, route: &Route<'_>) {
    let (timeline, chosen) = (route.logs.timeline(), route.reached.choice.snapshot);
    if plan.inexact.is_none()
        && let Some(text) = inexact::later_history_warning(timeline, chosen)
    {
        plan.warn(Code::LaterData, text);
    }
}
