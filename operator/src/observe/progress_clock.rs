//! Since when a cluster has made no progress toward its spec.
//!
//! Only what can happen a limited number of times counts as progress, so no loop keeps the clock from running out: a
//! measure reaches a new maximum, a cause ends for the first time, or one of a few attempts is still moving.
//!
//! The clock starts again when the spec changes, or if the operator restarts before it has run out. It does not run
//! while the cluster is paused. Unless something else is missing, it does not run either while the cluster is
//! hibernated, waits for `adopt.removeOldMembers`, or waits until a member's `replaceAfter` is over.

use std::collections::{BTreeSet, HashMap};
use std::mem::{replace, take};

use api::names::reason::Reason;
use jiff::{SignedDuration, Timestamp};
use planner::Mode;

/// Default of `progressDeadlineSeconds` of a Deployment.
const PROGRESS_DEADLINE: SignedDuration = SignedDuration::from_mins(10);
/// An attempt counts only after this time, so that quick failures neither hold the clock nor use up [`MOST_ATTEMPTS`].
const SHORTEST_ATTEMPT: SignedDuration = SignedDuration::from_mins(1);
/// After this many attempts have ended without other progress, further ones do not hold the clock. That is enough for
/// an unhealthy member and for all successors that the planner tries.
pub const MOST_ATTEMPTS: usize = 4;

/// Something that rises as the cluster approaches its spec. None names a member, because new members can follow one
/// another without end.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Measure {
    /// The pods that have a node.
    Scheduled,
    /// The pods whose guard or etcd runs.
    Started,
    Voters,
    /// The healthy voters whose pod has these settings, and needs no other change.
    Updated {
        image: String,
        /// The hash of the pod template.
        template: Option<String>,
        /// The storage and the use of TLS.
        mode: Option<Mode>,
    },
    /// Rises as members are removed.
    FewerMembers,
    /// Rises as pods are deleted.
    FewerPods,
    /// The stage of the restore, plus the backups that it has ruled out.
    Restore,
    Hibernation,
    Rollout,
}

/// Something that may rightly take longer than ten minutes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Attempt {
    /// The wait until an unhealthy member is replaced.
    Deadline,
    /// A run of the container that restores a backup or copies a running etcd.
    Container {
        pod: String,
        /// How often it has run before.
        restarts: i32,
    },
    /// A run of the backup that the plan waits for.
    Backup {
        /// The ID under which it was ordered.
        order: String,
        /// How often the sidecar has failed in a row. It retries under the same ID.
        failures: u32,
    },
    /// The compaction or defragmentation that began at this time.
    Maintenance(Timestamp),
    /// The leader sends its data to this member.
    Receiving(u32),
    /// This member applies the leader's log.
    Applying(u32),
}

/// The reason of a cause, and whether it needs the user.
pub type CauseKey = (Reason, bool);

/// How far a cluster is in one reconcile. The default stops the clock.
#[derive(Debug, Default)]
pub struct Progress {
    /// What keeps the cluster from reaching its spec.
    pub causes: BTreeSet<CauseKey>,
    /// The present values. One that is absent counts as zero.
    pub measures: HashMap<Measure, usize>,
    /// Each has a value that rises while it moves, or `None` if it ends by itself once it has stopped moving.
    pub attempts: HashMap<Attempt, Option<u64>>,
}

#[derive(Default)]
pub struct ProgressClock {
    has_resumed: bool,
    episode: Option<Episode>,
}

/// The time during which a cluster does not match one generation of its spec.
struct Episode {
    generation: Option<i64>,
    last_progress: Timestamp,
    causes: BTreeSet<CauseKey>,
    ended_causes: BTreeSet<CauseKey>,
    /// `None` until the cluster has been read.
    highest: Option<HashMap<Measure, usize>>,
    attempts: HashMap<Attempt, AttemptRecord>,
    ended_attempts: usize,
}

struct AttemptRecord {
    since: Timestamp,
    highest: u64,
    counts: bool,
}

impl ProgressClock {
    /// After a restart of the operator, keeps the clock run out if the status is stalled with this reason and
    /// generation. Only the first call has an effect.
    pub fn resume(&mut self, stalled: Option<(Reason, Option<i64>)>) {
        if !replace(&mut self.has_resumed, true) {
            self.episode = stalled.map(|(reason, generation)| Episode {
                causes: [(reason, false)].into(),
                ..Episode::new(generation, Timestamp::UNIX_EPOCH)
            });
        }
    }

    /// Notes how far the cluster is, and returns whether the time is up.
    pub fn note(&mut self, progress: Progress, generation: Option<i64>, now: Timestamp) -> bool {
        let Progress { causes, measures, attempts } = progress;
        if causes.is_empty() {
            self.episode = None;
            return false;
        }
        let episode = self.episode(generation, now);
        let has_ended = episode.note_causes(causes);
        if has_ended {
            // The next piece of work may start from lower values, as after a restore.
            episode.highest = None;
        }
        let has_advanced = episode.note_measures(measures) || has_ended;
        if has_advanced {
            episode.ended_attempts = 0;
        }
        if episode.note_attempts(attempts, now) || has_advanced {
            episode.last_progress = now;
        }
        episode.is_overdue(now)
    }

    /// The same if this cause keeps the operator from reading the cluster. The other causes are assumed to go on.
    pub fn note_unread(
        &mut self,
        cause: CauseKey,
        generation: Option<i64>,
        now: Timestamp,
    ) -> bool {
        let episode = self.episode(generation, now);
        if episode.causes.is_empty() {
            episode.causes.insert(cause);
        }
        episode.is_overdue(now)
    }

    /// A new spec restarts the clock, because it may be the remedy.
    fn episode(&mut self, generation: Option<i64>, now: Timestamp) -> &mut Episode {
        self.episode.take_if(|episode| episode.generation != generation);
        self.episode.get_or_insert_with(|| Episode::new(generation, now))
    }
}

impl Episode {
    fn new(generation: Option<i64>, now: Timestamp) -> Self {
        Self {
            generation,
            last_progress: now,
            causes: BTreeSet::new(),
            ended_causes: BTreeSet::new(),
            highest: None,
            attempts: HashMap::new(),
            ended_attempts: 0,
        }
    }

    fn is_overdue(&self, now: Timestamp) -> bool {
        now.duration_since(self.last_progress) >= PROGRESS_DEADLINE
    }

    /// Returns whether a cause has ended for the first time.
    fn note_causes(&mut self, causes: BTreeSet<CauseKey>) -> bool {
        let known = self.ended_causes.len();
        self.ended_causes.extend(self.causes.difference(&causes).copied());
        self.causes = causes;
        self.ended_causes.len() > known
    }

    /// Returns whether a measure has reached a new maximum.
    fn note_measures(&mut self, measures: HashMap<Measure, usize>) -> bool {
        let Some(all) = &mut self.highest else {
            self.highest = Some(measures);
            return false;
        };
        let mut has_risen = false;
        for (measure, value) in measures {
            let highest = all.entry(measure).or_default();
            has_risen |= value > *highest;
            *highest = value.max(*highest);
        }
        has_risen
    }

    /// Returns whether an attempt that counts is moving.
    fn note_attempts(&mut self, attempts: HashMap<Attempt, Option<u64>>, now: Timestamp) -> bool {
        let mut before = take(&mut self.attempts);
        let mut is_moving = false;
        for (attempt, value) in attempts {
            let new = AttemptRecord { since: now, highest: 0, counts: false };
            let mut record = before.remove(&attempt).unwrap_or(new);
            let moves = now.duration_since(record.since) >= SHORTEST_ATTEMPT
                && value.is_none_or(|value| value > record.highest);
            record.highest = record.highest.max(value.unwrap_or_default());
            record.counts |= moves && self.ended_attempts < MOST_ATTEMPTS;
            is_moving |= moves && record.counts;
            self.attempts.insert(attempt, record);
        }
        self.ended_attempts += before.values().filter(|record| record.counts).count();
        is_moving
    }
}
