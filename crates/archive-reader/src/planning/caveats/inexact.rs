//! Decides whether a choice is exactly what was asked for. Pure functions of the timeline.

use archive::{
    log::{self, PieceName, Run, Step},
    manifest::Follows,
    timeline::{Choice, Snapshot, Timeline},
};
use jiff::{SignedDuration, Timestamp};

use crate::base::revision_jump::has_jumped;
use crate::base::time::seconds;
use crate::planning::restore_plan::missing_after;

/// Marks are half a second apart. A mark that is older than this at the wanted time means that the log had a gap.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(2);
/// A running log stores its marks at least once a minute.
pub(crate) const LONGEST_PAUSE: SignedDuration = SignedDuration::from_mins(2);

/// When the latest choice was last seen to be etcd's state.
pub(crate) fn end_time(choice: &Choice<'_>, since_backup: &[Step]) -> Timestamp {
    let at_end = since_backup.iter().filter(|step| step.piece.last == choice.revision);
    at_end.map(|step| step.piece.time).fold(choice.snapshot.id.start(), Timestamp::max)
}

/// Why the latest choice, which is as of `time`, lacks changes that the archive knows about.
pub(crate) fn latest(
    timeline: &Timeline,
    choice: &Choice<'_>,
    time: Timestamp,
    follows: Option<&Follows>,
) -> Option<String> {
    let chosen = choice.snapshot;
    let hole = timeline.behind_hole(choice);
    let hole =
        hole.map(|last| format!("the change log has a gap there, and continues up to {last}"));
    let problem = hole.or_else(|| {
        let own: Vec<_> = timeline.runs(chosen).iter().map(|run| run.id).collect();
        let of_this_etcd = |run: &Run| {
            run.info.as_ref().map(|info| info.cluster.etcd_cluster_id) == chosen.etcd_cluster
        };
        let is_later = |run: &Run| {
            run.pieces.iter().any(|listed| !listed.name.is_empty() && listed.name.time > time)
        };
        timeline.logs.iter().find_map(|log| {
            let is_own = log.uid == chosen.uid;
            // What the backup's writer saw is earlier, whatever its time.
            let seen = follows.and_then(|it| it.seen(&log.uid)).unwrap_or_default();
            let is_unseen = |name: PieceName| {
                // In its own archive, another etcd may have continued with lower revisions.
                let is_new = is_own && !name.is_empty() && Some(name.into()) > seen.last;
                is_new || name.last > seen.revision
            };
            let mut unused = log.runs.iter().filter(|run| {
                let is_unused = if is_own { !own.contains(&run.id) } else { of_this_etcd(run) };
                is_unused && run.pieces.iter().any(|listed| is_unseen(listed.name))
            });
            let run = unused.find(|run| is_later(run))?.id;
            let uid = &log.uid;
            let remedy = if is_own { String::new() } else { format!("; select them with --uid {uid}") };
            Some(format!(
                "run {run} of the change log (UID {uid}) has later changes that do not continue this backup{remedy}"
            ))
        })
    })?;
    Some(missing_after(choice.revision, &problem))
}

/// Says so if the archive's last run is of another history than this backup. That history's backups do not count as
/// newer while their revisions are lower.
pub(crate) fn other_history(timeline: &Timeline, chosen: &Snapshot) -> Option<String> {
    let log = timeline.logs.iter().find(|log| log.uid == chosen.uid)?;
    let last = log.runs.iter().filter(|run| run.info.is_some()).map(|run| run.id).max()?;
    let is_later = chosen.run.map_or(last.start() >= chosen.id.start(), |own| last > own);
    let is_own = timeline.runs(chosen).iter().any(|run| run.id == last);
    (is_later && !is_own).then(|| {
        format!(
            "etcd was restored or replaced after this backup, when run {last} of the change log began; if `list` \
             shows a backup from after that, select it with --backup"
        )
    })
}

/// When the choice for `wanted` was last seen to be etcd's state, and whether that makes it the state at `wanted`.
pub(crate) fn time(
    timeline: &Timeline,
    choice: &Choice<'_>,
    wanted: Timestamp,
) -> (Timestamp, bool) {
    let chosen = choice.snapshot;
    let log = timeline.logs.iter().find(|log| log.uid == chosen.uid);
    let marked = log.and_then(|log| log.mark).filter(|(cluster, mark)| {
        Some(*cluster) == chosen.etcd_cluster && mark.revision == choice.revision
    });
    let marked = marked.map(|(_, mark)| mark.answered);
    let is_same = |one: &&Snapshot| {
        (&one.uid, one.etcd_cluster, one.id.revision())
            == (&chosen.uid, chosen.etcd_cluster, choice.revision)
    };
    let starts = timeline.snapshots.iter().filter(is_same).map(|one| one.id.start());
    // A later backup with the same revision shows that nothing changed until then.
    let seen = starts.map(|start| start.min(wanted)).chain(marked).max();
    let seen = seen.unwrap_or(chosen.id.start());
    let is_fresh = marked.is_some_and(|it| wanted.duration_since(it) <= TOLERANCE);
    let is_outdated = timeline.snapshots.iter().any(|one| {
        one.uid == chosen.uid
            && one.id.revision() > choice.revision
            && one.id.start() <= wanted
            && timeline.has_unlogged_changes(one, wanted)
    });
    (seen, seen == wanted || is_fresh && !is_outdated && !is_in_hole(timeline, choice, wanted))
}

/// Why the mark for `wanted` may have a wrong time.
pub(crate) fn clock(timeline: &Timeline, choice: &Choice<'_>, wanted: Timestamp) -> Option<String> {
    let log = timeline.logs.iter().find(|log| log.uid == choice.snapshot.uid)?;
    log.mark.filter(|(_, mark)| mark.revision == choice.revision)?;
    Some(format!(
        "the clock of the change log went back by about {} s, so the state at {} is uncertain; find the revision with \
         `history`",
        log.clock_error()?.as_secs(),
        seconds(wanted)
    ))
}

/// Whether the log lacks the next revision, which may have been written before `wanted`.
fn is_in_hole(timeline: &Timeline, choice: &Choice<'_>, wanted: Timestamp) -> bool {
    let (runs, last) = (timeline.runs(choice.snapshot), choice.revision);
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
pub(crate) fn pending(wanted: Timestamp, seen: Timestamp) -> String {
    let (wanted, seen) = (seconds(wanted), seconds(seen));
    format!(
        "no change log covers {wanted} yet; the last known state is from {seen}. The log may not have reached that \
         time, because it is stored only once a minute while etcd is idle; try again in a minute"
    )
}

/// The sentence for a time that no mark covers.
pub(crate) fn uncovered(wanted: Timestamp, seen: Timestamp) -> String {
    let (wanted, seen) = (seconds(wanted), seconds(seen));
    format!(
        "no change log covers {wanted}; the last known state before it is from {seen}, and changes in between are \
         missing"
    )
}

/// Why the revision may mean other changes today: etcd was restored, kept its cluster ID, and passed this number again.
pub(crate) fn revision(timeline: &Timeline, choice: &Choice<'_>) -> Option<String> {
    let (chosen, wanted) = (choice.snapshot, choice.revision);
    let runs = timeline.logs.iter().filter(|log| log.uid == chosen.uid).flat_map(|log| &log.runs);
    let later = runs
        .filter(|run| chosen.run.map_or(run.id.start() > chosen.id.start(), |own| run.id > own));
    let mut later = later
        .filter_map(|run| Some((run, run.info.as_ref()?)))
        .filter(|(_, info)| Some(info.cluster.etcd_cluster_id) == chosen.etcd_cluster)
        .skip_while(|(_, info)| !info.is_other_history())
        .peekable();
    let restored = later.peek()?.0.id.start();
    let has_passed = later.any(|(run, info)| {
        let has_skipped_it = info.after.is_some_and(|after| has_jumped(wanted, after));
        let has_logged_it = run.pieces.iter().any(|listed| listed.name.last >= wanted);
        !has_skipped_it && (info.after >= Some(wanted) || has_logged_it)
    });
    has_passed.then(|| {
        format!(
            "revision {wanted} may have been written twice: etcd was restored before {restored}, and only the earlier \
             history is stored; name its backup with --backup {}",
            chosen.id
        )
    })
}
