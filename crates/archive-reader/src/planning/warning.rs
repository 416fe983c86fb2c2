//! What users should know about the selected data, in a form that programs can act on.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::inventory::later_data::{Later, LaterKind};

/// The kind of a warning. `--json` shows these names, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Code {
    /// The data is not exactly that of the requested moment.
    Inexact,
    /// The store has data that is newer than the selected data.
    LaterData,
    /// The store has a part of later data, which cannot be restored.
    IncompleteData,
    /// The data is from an etcd that is not known to have the data of the earlier etcd of its name.
    UnrelatedEtcd,
    /// Several etcd clusters ran under the name at that time.
    SeveralHistories,
    /// A backup was passed over, because it is damaged or cannot be read.
    SkippedBackup,
    /// The times of the backups contradict their order.
    WrongClock,
    /// The store did not answer a check.
    Unchecked,
    /// A snapshot file may be wrong or incomplete, for example because it has no checksum.
    SnapshotFile,
    /// The store has refused a marker, so retention may delete the backup while it is read, or the next restore may use
    /// the same revisions.
    Unpinned,
    /// The written database file has an etcd alarm, so the restored etcd will refuse writes.
    Alarm,
    /// Restoring keys that have leases may give a lock or a leader key back to an earlier holder.
    LeasedKeys,
    /// The restored etcd has the cluster ID of an earlier one, but its Raft term starts again, which clients such as
    /// Patroni reject.
    SameClusterId,
    /// The API server probably cannot decrypt or convert an object that `put-back` writes.
    UnreadableObject,
    /// `put-back` may not undo the whole deletion.
    PartlyUndone,
}

/// One warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// Its kind.
    pub code: Code,
    /// The sentence.
    pub text: String,
    /// The stored data that is newer than the selected data, if the warning is about that.
    pub later: Option<Later>,
}

impl Warning {
    /// A warning that names no [`Later`] data.
    pub fn new(code: Code, text: String) -> Self {
        Self { code, text, later: None }
    }

    /// Whether the user may mean other data than was selected, so that commands refuse the plan. A backup without a
    /// manifest is no doubt, because every backup is one while it is written. `Inexact` has its own flag.
    pub fn is_doubt(&self) -> bool {
        use Code::{LaterData, SeveralHistories, Unchecked, UnrelatedEtcd};
        matches!(self.code, LaterData | UnrelatedEtcd | SeveralHistories | Unchecked)
            || self.later.as_ref().is_some_and(|later| later.kind == LaterKind::LogWithoutBackup)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<Later> for Warning {
    fn from(later: Later) -> Self {
        let code = match later.kind {
            LaterKind::Incomplete(_) | LaterKind::LogWithoutBackup => Code::IncompleteData,
            LaterKind::Concurrent(_) => Code::SeveralHistories,
            _ => Code::LaterData,
        };
        Self { code, text: later.to_string(), later: Some(later) }
    }
}
