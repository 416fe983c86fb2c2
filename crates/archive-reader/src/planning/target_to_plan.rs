//! Turns a [`Target`] into a [`RestorePlan`]. Every command and route resolves moments here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::{
    catalogue::Committed,
    inventory::Usability,
    layout::{ArchivePath, BackupId},
    lineage::Lineage,
    log::{self, Step},
    timeline::{self, Choice, Moment, Refusal, Snapshot, Timeline},
};
use jiff::{SignedDuration, Timestamp};

use crate::base::cluster_name::is_namesake;
use crate::base::cluster_name::one_cluster;
use crate::base::error::{Error, Result};
use crate::base::time::now;
use crate::base::time::seconds;
use crate::inventory::Inventory;
use crate::inventory::backup::{Backup, State};
use crate::inventory::catalog::Catalog;
use crate::inventory::later_data::{Held, LaterKind};
use crate::listing::newest_backup::{Newest, passed_over};
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact;
use crate::planning::caveats::other_etcd;
use crate::planning::caveats::unreadable_folders;
use crate::planning::caveats::wrong_clock;
use crate::planning::restore_plan::{RestorePlan, Target, missing_after};
use crate::planning::warning::{Code, Warning};
use crate::sources::{ArchiveSource, Row};

/// Revisions in this range are probably Unix times: they span the years 2020 to 2033.
const UNIX_TIMES: std::ops::Range<u64> = 1_577_836_800..2_000_000_000;

/// A log notices within this time that it is locked out.
const NOTICED: SignedDuration = SignedDuration::from_secs(2);

/// The backups that a plan may start from.
struct Candidates {
    catalog: Catalog,
    /// The archives whose change logs are read.
    archives: BTreeSet<ArchivePath>,
    /// The backup that is used even if it is known to be damaged, and its manifest.
    forced: Option<(Arc<Backup>, Committed)>,
    rows: Vec<Row>,
    /// For `latest`. It is listed before the change logs, so that a running log is never ahead of the plan.
    overview: Option<Inventory>,
}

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
        let mut plan = match (&candidates.forced, target.moment) {
            (Some((backup, committed)), None) if target.backup.is_some() => {
                RestorePlan::alone(target, backup.archive.clone(), committed.clone())
            }
            (_, moment) => {
                self.follow(target, moment.unwrap_or(Moment::Latest), &candidates).await?
            }
        };
        note_file(&mut plan, &*self.source);
        Box::pin(self.note_unsettled(&mut plan)).await;
        Box::pin(self.note_replaced(&mut plan, &candidates.catalog)).await;
        if let Some(overview) = &candidates.overview {
            self.note_later(&mut plan, overview, &candidates.catalog);
            Box::pin(self.note_namesakes(&mut plan)).await;
        }
        let others = candidates.rows.iter().filter(|row| *row.archive() != plan.archive);
        let newest = |row: &Row| (row.archive().uid().to_owned(), (row.id(), row.stored_size()));
        // Oldest first, so that the newest of each UID stays.
        plan.namesakes = others.rev().map(newest).collect::<BTreeMap<_, _>>();
        Ok(plan)
    }

    /// Warnings about the later data that is left out if this backup is used alone.
    pub async fn warnings_if_alone(&self, id: BackupId) -> Vec<Warning> {
        let target = Target { backup: Some(id), moment: Some(Moment::Latest), or_earlier: true };
        // The backup alone can be restored whatever is wrong with the log.
        let latest = match self.plan(target).await {
            Ok(latest) => latest,
            Err(error) => {
                let text = format!("any change log is left out, and cannot be checked: {error}");
                return vec![Warning::new(Code::Unchecked, text)];
            }
        };
        let end = latest.revision;
        let log = (end > id.revision()).then(|| {
            format!("the change log up to revision {end} is left out; add --at {end} to include it")
        });
        let own =
            log.into_iter().chain(latest.inexact).map(|text| Warning::new(Code::LaterData, text));
        own.chain(latest.later.into_iter().map(Warning::from)).collect()
    }

    async fn candidates(
        &self,
        archive: Option<&ArchivePath>,
        target: Target,
    ) -> Result<Candidates> {
        if let Some(id) = target.backup {
            let mut named = self.named(archive, id).await?;
            // A named backup can be restored without permission to list.
            if target.is_latest()
                && let Ok(Some(listing)) = self.source.names().await
            {
                named.overview = self.overview_of(listing).await.ok();
            }
            return Ok(named);
        }
        if !target.is_latest() {
            let rows = self.rows().await?;
            let archives = archives_of(&rows);
            one_cluster(&archives)?;
            let catalog = self.describe_all(rows.clone()).await?;
            return Ok(Candidates { catalog, archives, forced: None, rows, overview: None });
        }
        let Newest { backup, catalog, rows, overview } = self.newest().await?;
        let committed = self.source.manifest(&backup.archive, backup.id).await?;
        let forced = Some((backup, committed));
        let archives = archives_of(&rows);
        Ok(Candidates { catalog, archives, forced, rows, overview: Some(overview) })
    }

    async fn named(&self, within: Option<&ArchivePath>, id: BackupId) -> Result<Candidates> {
        let (backup, committed, rows) = if let Some(archive) = self.source.only_archive() {
            let committed = self.source.manifest(&archive, id).await?;
            let uid = &committed.manifest.cluster.uid;
            let archive = ArchivePath::new(archive.namespace(), archive.cluster(), uid)?;
            let backup = Arc::new(Backup::new(self.source.url(), &archive, &committed));
            (backup, committed, Vec::new())
        } else {
            let mut rows = self.rows().await?;
            let mut meant = rows.clone();
            meant.retain(|row| within.is_none_or(|archive| row.archive() == archive));
            let backup = self.by_id(meant, id).await?;
            let committed = self.source.manifest(&backup.archive, id).await?;
            rows.retain(|row| is_namesake(row.archive(), &backup.archive));
            (backup, committed, rows)
        };
        Ok(Candidates {
            catalog: Catalog { backups: vec![backup.clone()] },
            archives: [backup.archive.clone()].into(),
            forced: Some((backup, committed)),
            rows,
            overview: None,
        })
    }

    /// Later changes in the plan's own log make it inexact. All other later data is a warning.
    fn note_later(&self, plan: &mut RestorePlan, overview: &Inventory, skipped: &Catalog) {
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

    async fn follow(
        &self,
        target: Target,
        moment: Moment,
        all: &Candidates,
    ) -> Result<RestorePlan> {
        let mut unread = None;
        let mut timeline = match self.timeline(&all.catalog, &all.archives, moment).await {
            Err(error @ archive::Error::Damaged { .. }) if moment == Moment::Latest => {
                unread = Some(format!("the change log cannot be read: {error}"));
                self.timeline(&all.catalog, &BTreeSet::new(), moment).await?
            }
            timeline => timeline?,
        };
        if let Moment::Time(time) = moment {
            drop_outdated_marks(&mut timeline, &all.catalog, time);
        }
        let (backup, committed) = match &all.forced {
            Some(forced) => forced.clone(),
            None => self.chosen(&timeline, target, moment, &all.catalog).await?,
        };
        // Only the manifest names the backup's place in the log; a sidecar's list does not.
        let complete = Snapshot::from(&committed.manifest);
        for one in &mut timeline.snapshots {
            if (one.id, &*one.uid) == (backup.id, backup.archive.uid()) {
                *one = complete.clone();
            }
        }
        let alone = Timeline { snapshots: vec![complete], logs: timeline.logs.clone() };
        let (choice, used, why) =
            choose(&alone, target, moment).map_err(|refusal| self.refused(&refusal))?;
        let mut plan = RestorePlan::alone(target, backup.archive.clone(), committed);
        (plan.revision, plan.joint) = (choice.revision, choice.joint);
        plan.pieces.clone_from(&choice.pieces);
        if matches!(used, Moment::Time(_)) {
            drop_false_witnesses(&mut timeline, &all.catalog, &backup, plan.revision);
        }
        let inexact = self.date(&mut plan, &timeline, &choice, used).await;
        plan.with_users = with_users(&timeline, &choice, used);
        let log = timeline.logs.iter().find(|log| log.uid == backup.archive.uid());
        plan.is_marked = log.is_some_and(|log| log.mark.is_some());
        // For a time in the future, `used` is `Latest`.
        plan.lacks_only_log = matches!(used, Moment::Time(_))
            && inexact.is_some()
            && log.is_some_and(|log| log.runs.is_empty());
        plan.inexact = why.or(unread.map(|why| missing_after(plan.revision, &why))).or(inexact);
        let runs = log.map_or(&[][..], |log| &log.runs);
        unreadable_folders::note(&mut plan, used, runs, &self.source.skipped_folders());
        if target.is_latest() {
            note_skipped(&mut plan, &all.catalog, &backup);
            let replaced = inexact::other_history(&timeline, choice.snapshot);
            if let Some(text) = replaced.filter(|_| plan.inexact.is_none()) {
                plan.warn(Code::LaterData, text);
            }
        } else if target.backup.is_none() {
            note_doubts(&mut plan, &all.catalog, &timeline, &backup);
        }
        Ok(plan)
    }

    /// The backup for a revision or a time. Fails with the error of a backup that cannot be read, if that is the one.
    async fn chosen(
        &self,
        timeline: &Timeline,
        target: Target,
        moment: Moment,
        catalog: &Catalog,
    ) -> Result<(Arc<Backup>, Committed)> {
        let choice = choose(timeline, target, moment);
        let has_revision = matches!((moment, &choice), (Moment::Revision(_), Ok((.., None))));
        let choice = choice.map(|(choice, ..)| choice.snapshot);
        let is_chosen = |one: &Backup| {
            choice.as_ref().is_ok_and(|it| (it.id, &*it.uid) == (one.id, one.archive.uid()))
        };
        // Anybody can write an unsigned backup, so it must not block a revision that signed data has.
        let is_unread = |one: &Backup| {
            one.state() == State::Unread
                && !(has_revision && one.usability() == Usability::Unsigned)
        };
        let is_in_time = |one: &Backup| match moment {
            Moment::Revision(revision) => one.id.revision() <= revision,
            Moment::Time(time) => one.id.start() <= time,
            Moment::Latest => true,
        };
        let backups = || catalog.backups.iter();
        let found = backups().find(|one| is_chosen(one) || is_unread(one) && is_in_time(one));
        // A backup also has the revisions before its last one.
        match found.or_else(|| backups().rfind(|one| is_unread(one))) {
            Some(one) => Ok((one.clone(), self.source.manifest(&one.archive, one.id).await?)),
            None => Err(self.refused(&choice.err().unwrap_or(Refusal::Nothing))),
        }
    }

    /// Sets the time of the plan. Returns why the plan is not exactly `moment`.
    async fn date(
        &self,
        plan: &mut RestorePlan,
        timeline: &Timeline,
        choice: &Choice<'_>,
        moment: Moment,
    ) -> Option<String> {
        match moment {
            Moment::Latest => {
                let time = inexact::end_time(choice, &timeline.since(choice.snapshot));
                plan.time = Some(time);
                inexact::latest(timeline, choice, time, plan.manifest.follows().as_ref())
            }
            Moment::Time(wanted) => {
                let (seen, is_exact) = inexact::time(timeline, choice, wanted);
                plan.time = Some(seen);
                let is_pending = inexact::is_pending(timeline, choice, wanted, now());
                let why = if is_pending { inexact::pending } else { inexact::uncovered };
                inexact::clock(timeline, choice, wanted)
                    .or_else(|| (!is_exact).then(|| why(wanted, seen)))
            }
            Moment::Revision(revision) => {
                if revision != plan.manifest.revision {
                    plan.time = self.time_of(&plan.archive, timeline, choice).await;
                }
                inexact::revision(timeline, choice).filter(|_| plan.target.backup.is_none())
            }
        }
    }

    /// `None` without a readable piece. Reading the data reports any damage that matters.
    async fn time_of(
        &self,
        archive: &ArchivePath,
        timeline: &Timeline,
        choice: &Choice<'_>,
    ) -> Option<Timestamp> {
        let revision = choice.revision;
        let step = choice.pieces.last().copied().or_else(|| {
            let runs = timeline.runs(choice.snapshot);
            log::path(&runs, revision.saturating_sub(1), revision).ok()?.pop()
        })?;
        timeline::time_of(&*self.source.log(archive), step, revision).await.ok()
    }

    fn refused(&self, refusal: &Refusal) -> Error {
        let hint = match refusal {
            Refusal::Revision { wanted, after: None, .. } if UNIX_TIMES.contains(wanted) => {
                format!(" (for a Unix time, write @{wanted})")
            }
            _ => String::new(),
        };
        Error::NoBackup(format!("{}{hint}: {refusal}", self.source.name()))
    }
}

/// The timeline dates backups in whole seconds. Their finish shows whether one of the same second was before `time`.
fn drop_outdated_marks(timeline: &mut Timeline, catalog: &Catalog, time: Timestamp) {
    let has_finished = |snapshot: &Snapshot| {
        let is_it = |one: &Backup| (one.id, one.archive.uid()) == (snapshot.id, &*snapshot.uid);
        catalog.backups.iter().any(|one| is_it(one) && one.stored.finish_time <= time)
    };
    let outdated: BTreeSet<String> = timeline
        .snapshots
        .iter()
        .filter(|one| one.is_sound && one.id.start().as_second() == time.as_second())
        .filter(|one| has_finished(one) && timeline.has_unlogged_changes(one, time))
        .map(|one| one.uid.clone())
        .collect();
    for log in timeline.logs.iter_mut().filter(|log| outdated.contains(&log.uid)) {
        log.mark = None;
    }
}

/// Returns the choice, the moment that it stands for, and why that is not `moment`.
fn choose(
    timeline: &Timeline,
    target: Target,
    moment: Moment,
) -> Result<(Choice<'_>, Moment, Option<String>), Refusal> {
    let choice = timeline.choose(moment);
    let (instead, why) = match (moment, &choice) {
        // The writer's clock may be ahead of this one, so a time that the log covers is never in the future.
        (Moment::Time(time), _)
            if time > now()
                && !choice.as_ref().is_ok_and(|it| inexact::time(timeline, it, time).1) =>
        {
            let (time, now) = (seconds(time), seconds(now()));
            (Moment::Latest, format!("{time} is in the future; it is {now} now"))
        }
        (_, Err(Refusal::Revision { wanted, before: Some(before), .. })) if target.or_earlier => {
            let why = format!("no backup or change log has revision {wanted}");
            (Moment::Revision(*before), missing_after(*before, &why))
        }
        (_, Err(Refusal::NoMark { wanted, last })) if target.or_earlier => {
            (Moment::Time(*last), inexact::uncovered(*wanted, *last))
        }
        _ => return Ok((choice?, moment, None)),
    };
    Ok((timeline.choose(instead)?, instead, Some(why)))
}

/// A later backup of the same revision shows that nothing has changed in between, but not if etcd was replaced then.
fn drop_false_witnesses(
    timeline: &mut Timeline,
    catalog: &Catalog,
    chosen: &Backup,
    revision: u64,
) {
    let has_begun_since =
        |it: &Lineage| !it.earlier.is_empty() && it.began.start() > chosen.id.start();
    let same =
        catalog.backups.iter().filter(|one| one.id > chosen.id && one.id.revision() == revision);
    for other in same.filter(|one| {
        one.archive == chosen.archive && one.lineage.as_ref().is_some_and(has_begun_since)
    }) {
        timeline.snapshots.retain(|one| (one.id, &*one.uid) != (other.id, other.archive.uid()));
    }
}

/// The log learns of passwords after the fact. It then orders a backup, which later plans prefer. A log that the
/// passwords have locked out gets no such backup, and its last pieces are the only record.
fn with_users(timeline: &Timeline, choice: &Choice<'_>, moment: Moment) -> Vec<Step> {
    let mut steps = timeline.since(choice.snapshot);
    if moment != Moment::Latest {
        let is_newest = timeline.snapshots.iter().all(|it| it.id <= choice.snapshot.id);
        let written = choice.pieces.last().filter(|_| is_newest).map(|step| step.piece.time);
        let is_soon =
            |time: Timestamp| written.is_some_and(|it| time.duration_since(it) <= NOTICED);
        steps.retain(|step| step.piece.last == choice.revision || is_soon(step.piece.time));
    }
    steps
}

/// A backup of a file is dated by the import or by the file's modification, and the data may be much older.
fn note_file(plan: &mut RestorePlan, source: &dyn ArchiveSource) {
    let Some(file) = plan.manifest.file() else { return };
    plan.time = None;
    for text in file.caveat().into_iter().chain(source.warnings()) {
        plan.warn(Code::SnapshotFile, text);
    }
    if let Some(Moment::Time(wanted)) = plan.target.moment {
        let wanted = seconds(wanted);
        plan.lacks_only_log = false;
        plan.inexact =
            Some(format!("a snapshot file records no times, so the state at {wanted} is unknown"));
    }
    let reasons = source.inexact().into_iter().chain(plan.inexact.take());
    plan.inexact = reasons.reduce(|all, next| format!("{all}; {next}"));
}

fn archives_of(rows: &[Row]) -> BTreeSet<ArchivePath> {
    rows.iter().map(|row| row.archive().clone()).collect()
}

/// Says what may have misled the choice for a revision or a time.
fn note_doubts(
    plan: &mut RestorePlan,
    catalog: &Catalog,
    timeline: &Timeline,
    chosen: &Arc<Backup>,
) {
    let newer = catalog.backups.iter().take_while(|one| !Arc::ptr_eq(one, chosen));
    let unread = newer.filter(|one| one.state() == State::Unread).last();
    plan.extend(unread.map(|one| Warning::new(Code::SkippedBackup, passed_over(one))));
    other_etcd::note_overlap(plan, timeline);
    match wrong_clock::contradiction(catalog, timeline, plan) {
        Some(why) if plan.inexact.is_some() => plan.warn(Code::WrongClock, why),
        Some(why) => plan.inexact = Some(why),
        None => {}
    }
}

/// A damaged backup that is newer than the chosen one makes the plan inexact, unless the change log has all of it.
fn note_skipped(plan: &mut RestorePlan, catalog: &Catalog, chosen: &Arc<Backup>) {
    for newer in catalog.backups.iter().take_while(|one| !Arc::ptr_eq(one, chosen)) {
        let is_covered = newer.archive == plan.archive && newer.id.revision() <= plan.revision;
        if is_covered || plan.inexact.is_some() {
            plan.warn(Code::SkippedBackup, passed_over(newer));
        } else {
            plan.inexact = Some(missing_after(plan.revision, &passed_over(newer)));
        }
    }
}
