//! Calls to etcd that take minutes: compaction and defragmentation.
//!
//! A reconcile ends within seconds, so such a call runs in a task of its own, at most one for each
//! cluster. A restart of the operator loses the task, but etcd finishes the work. The size of a
//! member's database shows whether the member still needs it.

#[cfg(test)]
pub(crate) mod tests;
mod usage;

use std::collections::BTreeMap;

use etcd::MemberClient;
use futures::FutureExt;
use jiff::{SignedDuration, Timestamp};
use planner::{
    AlarmKind, AutoCompaction, Database, DatabaseState, FailedTask, MaintenanceTask, Members,
    RunningTask, Usage,
};
use tokio_util::task::AbortOnDropHandle;

/// The revision is noted this many times in the period of auto-compaction.
const NOTES: i32 = 20;
/// The pause between two measurements of a full database.
const PAUSE: SignedDuration = SignedDuration::from_secs(15);

type Call<T = ()> = AbortOnDropHandle<Result<T, etcd::Error>>;

#[derive(Default)]
pub struct MaintenanceTasks {
    running: Option<(RunningTask, Call)>,
    failure: Option<FailedTask>,
    compacted: Option<(i64, Timestamp)>,
    defragmented: BTreeMap<u32, Timestamp>,
    revisions: BTreeMap<Timestamp, i64>,
    usage: Option<Usage>,
    measuring: Option<Call<Usage>>,
    /// When the running measurement began, or else when the last one ended.
    measured: Timestamp,
}

impl MaintenanceTasks {
    /// Starts this call as the task. Later reconciles read its result.
    pub fn begin(
        &mut self,
        task: MaintenanceTask,
        now: Timestamp,
        call: impl Future<Output = Result<(), etcd::Error>> + Send + 'static,
    ) {
        let call = AbortOnDropHandle::new(tokio::spawn(call));
        self.running = Some((RunningTask { task, since: now }, call));
    }

    /// Returns these databases, with the tasks that run, have failed or have ended.
    pub fn add_to(
        &mut self,
        databases: DatabaseState,
        auto_compaction: AutoCompaction,
        now: Timestamp,
    ) -> DatabaseState {
        self.collect_result(now);
        let past = match auto_compaction {
            AutoCompaction::Periodic(period) => {
                self.revision_before(databases.revision, period, now)
            }
            AutoCompaction::Off | AutoCompaction::Revision(_) => None,
        };
        let with_time = |(number, database): (u32, Database)| {
            let defragmented = self.defragmented.get(&number).copied();
            (number, Database { defragmented, ..database })
        };
        DatabaseState {
            past,
            running: self.running.as_ref().map(|(task, _)| *task),
            failure: self.failure.clone(),
            compacted: self.compacted,
            databases: databases.databases.into_iter().map(with_time).collect(),
            ..databases
        }
    }

    /// Adds what a full database holds, and measures that again beside any task. Users may delete keys or compact.
    pub fn with_usage(
        &mut self,
        databases: DatabaseState,
        reader: Option<&MemberClient>,
        now: Timestamp,
    ) -> DatabaseState {
        let Some(reader) = reader else { return databases };
        if databases.alarms.iter().all(|alarm| alarm.kind != AlarmKind::NoSpace) {
            (self.usage, self.measuring) = (None, None);
            return databases;
        }
        if let Some(ended) = self.measuring.as_mut().and_then(FutureExt::now_or_never) {
            match ended {
                Ok(Ok(usage)) => {
                    // A compaction frees space that only a later defragmentation shows.
                    if self.usage.replace(usage).map_or(1, |last| last.oldest) != usage.oldest {
                        self.defragmented.retain(|_, at| *at > self.measured);
                    }
                }
                error => tracing::warn!(?error, "measuring a full database failed"),
            }
            (self.measuring, self.measured) = (None, now);
        }
        let state = DatabaseState { usage: self.usage, compacted: self.compacted, ..databases };
        if self.measuring.is_none() && now.duration_since(self.measured).abs() >= PAUSE {
            // Keys can only be deleted meanwhile, so an open question stays true and need not change.
            let current = self.usage.filter(|it| it.revision == state.revision);
            let known = state.spare_history().or(current);
            let task = tokio::spawn(usage::measure(reader.clone(), state.revision, known, now));
            (self.measuring, self.measured) = (Some(AbortOnDropHandle::new(task)), now);
        }
        state
    }

    fn collect_result(&mut self, now: Timestamp) {
        let Some((running, call)) = &mut self.running else { return };
        let Some(ended) = call.now_or_never() else { return };
        let task = running.task;
        let ended = ended.map_err(|error| error.to_string());
        let why = match ended.and_then(|outcome| match outcome {
            Err(etcd::Error::Compacted) => Ok(()),
            outcome => outcome.map_err(|error| error.to_string()),
        }) {
            Ok(()) => {
                tracing::info!(?task, since = %running.since, "etcd has finished a maintenance task");
                self.failure = None;
                None
            }
            Err(why) => Some(why),
        };
        self.running = None;
        match (why, task) {
            (Some(why), _) => self.fail(task, why, now),
            (None, MaintenanceTask::Compact { revision }) => self.compacted = Some((revision, now)),
            (None, MaintenanceTask::Defragment { number }) => {
                self.defragmented.insert(number, now);
            }
        }
    }

    fn fail(&mut self, task: MaintenanceTask, why: String, at: Timestamp) {
        tracing::warn!(?task, why, "a maintenance task failed");
        let before = self.failure.as_ref().map_or(0, |failure| failure.times);
        self.failure = Some(FailedTask { task, at, times: before.saturating_add(1), why });
    }

    /// The last revision that was noted this long ago, if there is one. Notes the current revision.
    fn revision_before(
        &mut self,
        revision: i64,
        period: SignedDuration,
        now: Timestamp,
    ) -> Option<i64> {
        // After a restore, revisions may start again from a lower one.
        self.revisions.retain(|_, noted| *noted <= revision);
        let last = self.revisions.keys().next_back();
        if last.is_none_or(|last| now.duration_since(*last) >= period / NOTES) && revision > 0 {
            self.revisions.insert(now, revision);
        }
        let then = now.checked_sub(period).ok()?;
        let (&at, &past) = self.revisions.range(..=then).next_back()?;
        self.revisions.retain(|noted, _| *noted >= at);
        Some(past)
    }
}

/// Returns this membership. A member that is being defragmented is not healthy in it, even if it
/// has just answered.
pub fn without_defragmented(members: Members, databases: &DatabaseState) -> Members {
    let health = |member: planner::Member| {
        let is_busy = member.number.is_some_and(|number| databases.is_defragmenting(number));
        planner::Member { healthy: member.healthy && !is_busy, ..member }
    };
    Members { members: members.members.into_iter().map(health).collect(), ..members }
}
