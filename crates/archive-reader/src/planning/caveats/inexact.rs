//! Decides whether a choice is exactly what was asked for. Pure functions of the timeline.

use std::collections::BTreeSet;

use archive::choosing::timeline::{Choice, Snapshot, Timeline};
use archive::formats::log::{self, PieceName, Run, RunId, Step};
use archive::formats::manifest::Follows;
use archive::listing::inventory::Dated;
use jiff::{SignedDuration, Timestamp};

use crate::base::revision_jump::has_jumped;
use crate::base::time::seconds;
use crate::planning::restore_plan::missing_after;

/// Marks are half a second apart. A mark that is older than this at the wanted time means that the log had a gap.
const MAX_MARK_AGE: SignedDuration = SignedDuration::from_secs(2);
/// A log that has stored nothing for this long counts as stopped. A running one stores its marks at least once a
/// minute.
pub(crate) const LONGEST_PAUSE: SignedDuration = SignedDuration::from_mins(2);

/// Returns when the choice for `latest` was last seen to be etcd's state: the end of the last piece at its revision, or
/// the start of the backup if that is later.
/// `since_backup` has the pieces of the backup's history that were written since the backup began.
pub(crate) fn end_time(choice: &Choice<'_>, since_backup: &[Step]) -> Timestamp {
    let at_end = since_backup.iter().filter(|step| step.piece.last == choice.revision);
    at_end.map(|step| step.piece.time).fold(choice.snapshot.id.start(), Timestamp::max)
}

/// Returns why the choice for `latest` lacks changes that are stored, or `None` if it has them all. `time` is its
/// [`end_time`]. `follows` is from the backup's manifest, and says where each archive ended when the backup began.
/// The changes in the `declined` runs do not count.
pub(crate) fn latest(
    timeline: &Timeline,
    choice: &Choice<'_>,
    time: Timestamp,
    follows: Option<&Follows>,
    declined: &BTreeSet<RunId>,
) -> Option<String> {
    // `behind_hole` is the last revision in the log of the backup's history, if that is above the chosen one.
    let problem = match timeline.behind_hole(choice) {
        Some(last) => format!("the change log has a gap there, and continues up to {last}"),
        None => later_unusable_run(timeline, choice.snapshot, time, follows, declined)?,
    };
    Some(missing_after(choice.revision, &problem))
}

/// Describes a run that has changes after `time`, but cannot be applied to the backup `chosen`. That is a run of another
/// history in the same archive, or a run of the same etcd in another archive.
fn later_unusable_run(
    timeline: &Timeline,
    chosen: &Snapshot,
    time: Timestamp,
    follows: Option<&Follows>,
    declined: &BTreeSet<RunId>,
) -> Option<String> {
    let history_runs: Vec<_> = timeline.runs(chosen).iter().map(|run| run.id).collect();
    // Two unknown cluster IDs count as the same, which can only make the choice inexact.
    let is_same_etcd = |run: &Run| {
        run.info.as_ref().map(|info| info.cluster.etcd_cluster_id) == chosen.etcd_cluster
    };
    let has_later_changes = |run: &Run| {
        run.pieces.iter().any(|listed| !listed.name.is_empty() && listed.name.time > time)
    };
    timeline.logs.iter().find_map(|log| {
        let is_same_archive = log.uid == chosen.uid;
        // The highest `revision` and the `last` date in this archive when the backup began. Default: an empty archive.
        let end_at_backup = follows.and_then(|follows| follows.seen(&log.uid)).unwrap_or_default();
        // What was already stored then is earlier than the backup, even if a wrong clock has dated it later.
        let is_stored_since_backup = |name: PieceName| {
            // In the same archive, another etcd may have continued with lower revisions, so dates count too.
            let is_dated_later =
                !name.is_empty() && end_at_backup.last.is_none_or(|last| Dated::from(name) > last);
            (is_same_archive && is_dated_later) || name.last > end_at_backup.revision
        };
        let Run { id: run, info, .. } = log.runs.iter().find(|run| {
            let is_unusable =
                if is_same_archive { !history_runs.contains(&run.id) } else { is_same_etcd(run) };
            let has_grown = run.pieces.iter().any(|listed| is_stored_since_backup(listed.name));
            is_unusable && !declined.contains(&run.id) && has_grown && has_later_changes(run)
        })?;
        let uid = &log.uid;
        let detail = match (is_same_archive, info) {
            (true, Some(_)) => ", because they are from another etcd".to_owned(),
            // Without its `info`, nothing tells which etcd the run is from.
            (true, None) => String::new(),
            (false, _) => format!("; select them with --uid {uid}"),
        };
        let problem = "has later changes that do not continue this backup";
        Some(format!("run {run} of the change log (UID {uid}) {problem}{detail}"))
    })
}

/// Returns a warning if etcd was restored or replaced after the backup `chosen`: the archive's last run is later, and
/// of another history. Backups sort by revision, so `latest` may pass over that history's backups while their revisions
/// are lower.
pub(crate) fn later_history_warning(timeline: &Timeline, chosen: &Snapshot) -> Option<String> {
    let log = timeline.logs.iter().find(|log| log.uid == chosen.uid)?;
    // A run without `info` (its `run.json`) names no etcd, so its history is unknown.
    let last = log.runs.iter().filter(|run| run.info.is_some()).map(|run| run.id).max()?;
    // Run IDs sort in the order in which the runs began. `chosen.run` is the run that was being written during the
    // backup. Only a backup that names no run is compared by time. A tie may count as later, because a run of the
    // backup's own history causes no warning anyway.
    let is_later =
        chosen.run.map_or(last.start() >= chosen.id.start(), |backup_run| last > backup_run);
    let is_same_history = timeline.runs(chosen).iter().any(|run| run.id == last);
    (is_later && !is_same_history).then(|| {
        format!(
            "etcd was restored or replaced after this backup, when run {last} of the change log began; if `list` \
             shows a backup from after that, select it with --backup"
        )
    })
}

/// The runs in the archive of `chosen` that are known to be of other histories. Empty unless [`later_history_warning`]
/// has a warning, so that their changes are never passed over in silence.
pub(crate) fn runs_of_other_etcds(timeline: &Timeline, chosen: &Snapshot) -> BTreeSet<RunId> {
    if later_history_warning(timeline, chosen).is_none() {
        return BTreeSet::new();
    }
    let history_runs: BTreeSet<_> = timeline.runs(chosen).iter().map(|run| run.id).collect();
    let runs = timeline.logs.iter().filter(|log| log.uid == chosen.uid).flat_map(|log| &log.runs);
    // A run without `info` may be of any etcd, including this one.
    let described = runs.filter(|run| run.info.is_some()).map(|run| run.id);
    described.filter(|run| !history_runs.contains(run)).collect()
}

/// How close to a requested time the chosen data is known to have been etcd's state.
pub(crate) struct LastSeen {
    /// When a mark or a backup last showed the chosen revision.
    pub time: Timestamp,
    /// Whether the data counts as the state at the requested time.
    pub is_exact: bool,
}

/// Finds out when the choice for `wanted` was last seen to be etcd's state. It is exact if it was seen at `wanted`, or
/// if a mark is just before `wanted` and nothing suggests a change since that mark.
pub(crate) fn last_seen(timeline: &Timeline, choice: &Choice<'_>, wanted: Timestamp) -> LastSeen {
    let chosen = choice.snapshot;
    let log = timeline.logs.iter().find(|log| log.uid == chosen.uid);
    let marked = log.and_then(|log| log.mark).filter(|(cluster, mark)| {
        Some(*cluster) == chosen.etcd_cluster && mark.revision == choice.revision
    });
    let marked = marked.map(|(_, mark)| mark.answered);
    let has_chosen_revision = |backup: &&Snapshot| {
        (&backup.uid, backup.etcd_cluster, backup.id.revision())
            == (&chosen.uid, chosen.etcd_cluster, choice.revision)
    };
    let starts =
        timeline.snapshots.iter().filter(has_chosen_revision).map(|backup| backup.id.start());
    // A later backup with the same revision shows that nothing changed until then.
    let seen = starts.map(|start| start.min(wanted)).chain(marked).max();
    let seen = seen.unwrap_or(chosen.id.start());
    let is_fresh = marked.is_some_and(|answered| wanted.duration_since(answered) <= MAX_MARK_AGE);
    // The mark is outdated if the log had stopped, and a backup between the mark and `wanted` has a higher revision.
    // `has_unlogged_changes` compares the backup with the mark.
    let is_outdated = timeline.snapshots.iter().any(|backup| {
        backup.uid == chosen.uid
            && backup.id.revision() > choice.revision
            && backup.id.start() <= wanted
            && timeline.has_unlogged_changes(backup, wanted)
    });
    let is_shown_by_mark = is_fresh && !is_outdated && !is_in_gap(timeline, choice, wanted);
    LastSeen { time: seen, is_exact: seen == wanted || is_shown_by_mark }
}

/// Returns why the state at `wanted` is uncertain, if the chosen revision is that of the log's mark, and the writer's
/// clock went back around that mark. `Log::clock_jump` says by how much.
pub(crate) fn clock_went_back(
    timeline: &Timeline,
    choice: &Choice<'_>,
    wanted: Timestamp,
) -> Option<String> {
    let log = timeline.logs.iter().find(|log| log.uid == choice.snapshot.uid)?;
    log.mark.filter(|(_, mark)| mark.revision == choice.revision)?;
    Some(format!(
        "the clock of the change log went back by about {} s, so the state at {} is uncertain; find the revision with \
         `history`",
        log.clock_jump?.as_secs(),
        seconds(wanted)
    ))
}

/// Whether `wanted` may be in a gap of the log: the revision after the choice is missing, higher ones exist, and no
/// piece shows that etcd was still at the chosen revision at `wanted`.
fn is_in_gap(timeline: &Timeline, choice: &Choice<'_>, wanted: Timestamp) -> bool {
    let runs = timeline.runs(choice.snapshot);
    let last = choice.revision;
    let names = || runs.iter().flat_map(|run| &run.pieces).map(|listed| listed.name);
    log::path(&runs, last, last.saturating_add(1)).is_err()
        && names().any(|name| name.last > last)
        && !names().any(|name| name.last == last && name.time >= wanted)
}

/// Whether the log ends before `wanted`, but so recently that it may still be running.
pub(crate) fn is_pending(
    timeline: &Timeline,
    choice: &Choice<'_>,
    wanted: Timestamp,
    now: Timestamp,
) -> bool {
    let runs = timeline.runs(choice.snapshot);
    let end = runs.iter().flat_map(|run| &run.pieces).map(|listed| listed.name.time).max();
    end.is_some_and(|end| end <= wanted && now.duration_since(end) < LONGEST_PAUSE)
}

/// The sentence for a time that [is pending](is_pending).
pub(crate) fn pending_message(wanted: Timestamp, seen: Timestamp) -> String {
    let (wanted, seen) = (seconds(wanted), seconds(seen));
    format!(
        "no change log covers {wanted} yet; the last known state is from {seen}, and an idle log is stored once a \
         minute; try again in a minute"
    )
}

/// The sentence for a time that no mark covers.
pub(crate) fn uncovered_message(wanted: Timestamp, seen: Timestamp) -> String {
    let (wanted, seen) = (seconds(wanted), seconds(seen));
    format!(
        "no change log covers {wanted}; the last known state before it is from {seen}, and changes in between are \
         missing"
    )
}

/// Returns why the chosen revision is ambiguous, if etcd was later restored, kept its cluster ID, and reached that
/// number again. If both histories can restore the revision, `Timeline::choose` refuses it, unless the user names a
/// backup.
pub(crate) fn reused_revision(timeline: &Timeline, choice: &Choice<'_>) -> Option<String> {
    let chosen = choice.snapshot;
    let wanted = choice.revision;
    let runs = timeline.logs.iter().filter(|log| log.uid == chosen.uid).flat_map(|log| &log.runs);
    let later = runs.filter(|run| {
        chosen.run.map_or(run.id.start() > chosen.id.start(), |backup_run| run.id > backup_run)
    });
    // The first run after a restore that kept the cluster ID has `is_other_history`.
    let mut since_restore = later
        .filter_map(|run| Some((run, run.info.as_ref()?)))
        .filter(|(_, info)| Some(info.cluster.etcd_cluster_id) == chosen.etcd_cluster)
        .skip_while(|(_, info)| !info.is_other_history)
        .peekable();
    let (first_run, _) = since_restore.peek()?;
    let restored = first_run.id.start();
    let has_passed = since_restore.any(|(run, info)| {
        // `info.after` is etcd's revision before the run's first change. A restore may bump the revision far ahead, and
        // the numbers in between are then never used. `has_jumped` takes a distance of more than half the default bump
        // as proof of that.
        let has_skipped_it = info.after.is_some_and(|after| has_jumped(wanted, after));
        let has_logged_it = run.pieces.iter().any(|listed| listed.name.last >= wanted);
        !has_skipped_it && (info.after.is_some_and(|after| after >= wanted) || has_logged_it)
    });
    has_passed.then(|| {
        format!(
            "revision {wanted} may have been written twice: etcd was restored before {restored}, and only the earlier \
             history is stored; name its backup with --backup {}",
            chosen.id
        )
    })
}
