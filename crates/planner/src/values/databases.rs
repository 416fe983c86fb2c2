//! The members' databases: their sizes, etcd's alarms and the running maintenance task.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

/// Which old revisions etcd's auto-compaction keeps. The operator compacts further only with an approval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AutoCompaction {
    /// All of them.
    #[default]
    Off,
    /// The revisions that are at most this old.
    Periodic(SignedDuration),
    /// This many of the latest revisions.
    Revision(i64),
}

/// The state of the members' databases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DatabaseState {
    /// The databases of the members that answer, by member number.
    pub databases: BTreeMap<u32, Database>,
    /// The active alarms. A CORRUPT alarm names the member whose data differs from the majority's.
    pub alarms: BTreeSet<Alarm>,
    /// The members that have applied a freeze. They hold every write made before it.
    pub frozen: BTreeSet<u32>,
    /// The members' data differs and no majority holds the same, so it is unknown which member is corrupt.
    pub is_disputed: bool,
    /// The highest revision that a member reports. 0 if none answers.
    pub revision: i64,
    /// etcd's counter of changes to users and roles, which do not raise `revision`. The operator reads it only when all
    /// members are about to stop, to tell whether their last backup has every such change.
    pub auth_revision: Option<u64>,
    /// The newest revision that is older than the period of [`AutoCompaction::Periodic`]. `None` if the operator has
    /// not watched the cluster for that long.
    pub past: Option<i64>,
    /// The revision of the operator's last compaction, and its time.
    pub compacted: Option<(i64, Timestamp)>,
    /// What a full database holds, once that is measured.
    pub usage: Option<Usage>,
    /// The revision that the backups and the change log reach. 0 if there are none, or if it is unknown.
    pub stored: i64,
    /// Whether the sidecar writes a change log, and reports no problem with it.
    pub is_logging: bool,
    /// The value of the annotation that approves a compaction.
    pub approved: Option<String>,
    /// The running task.
    pub running: Option<RunningTask>,
    /// The last failure, until a task succeeds.
    pub failure: Option<FailedTask>,
}

impl DatabaseState {
    /// Whether this member is being defragmented, so that it does not answer.
    pub fn is_defragmenting(&self, number: u32) -> bool {
        self.running
            .as_ref()
            .is_some_and(|running| running.task == MaintenanceTask::Defragment { number })
    }
}

/// A member's database, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Database {
    /// Size of the file. Only a defragmentation makes it smaller.
    pub size: u64,
    /// Size of the data in the file.
    pub in_use: u64,
    /// The size at which etcd refuses writes.
    pub quota: u64,
    /// When the operator last defragmented it.
    pub defragmented: Option<Timestamp>,
}

/// What a compaction would discard, and what it would leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The oldest revision that can still be read.
    pub oldest: i64,
    /// The revision at which the keys were measured.
    pub revision: i64,
    /// The estimated size in bytes of a database with only those keys.
    pub live: u64,
    /// When they were measured.
    pub at: Timestamp,
}

/// An alarm of etcd. It stays active until it is cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Alarm {
    /// The etcd member ID; 0 if etcd does not know the member.
    pub member: u64,
    /// The kind.
    pub kind: AlarmKind,
}

/// The kind of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AlarmKind {
    /// A database has reached its quota: keys can be deleted, and nothing can be written.
    NoSpace,
    /// The member's data differs from the others'.
    Corrupt,
}

impl AlarmKind {
    /// The name that etcd gives it, with an article.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NoSpace => "a NOSPACE alarm",
            Self::Corrupt => "a CORRUPT alarm",
        }
    }
}

/// A call to etcd that may take minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MaintenanceTask {
    /// Deletes all revisions before this one.
    Compact {
        /// The oldest revision that can still be read.
        revision: i64,
    },
    /// Writes a new database file without free pages.
    Defragment {
        /// The member's number.
        number: u32,
    },
}

/// A running task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunningTask {
    /// The task.
    pub task: MaintenanceTask,
    /// When it began.
    pub since: Timestamp,
}

/// A failed task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTask {
    /// The task.
    pub task: MaintenanceTask,
    /// When it failed.
    pub at: Timestamp,
    /// How many tasks failed in a row.
    pub times: u32,
    /// The error.
    pub why: String,
}
