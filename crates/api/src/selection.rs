//! Which stored data a restore means: the request and the answer of the sidecar's `GET /v1/selection/MOMENT`.

mod namesakes;
mod selector;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::sidecar::{RestorePoint, StoredBackup};

pub use selector::Selector;

/// What a restore asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wanted<'a> {
    /// The newest data.
    Latest,
    /// The backup with this ID.
    Backup(&'a str),
    /// A revision.
    Revision(i64),
    /// A time.
    Time(Timestamp),
}

/// What the data is selected for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// `spec.restore` of a Cluster, or the copy of a running etcd.
    NewCluster,
    /// An `EtcdRestore`.
    InPlace,
}

impl Purpose {
    /// The value of the query parameter `for`.
    pub fn name(self) -> &'static str {
        match self {
            Self::NewCluster => "new-cluster",
            Self::InPlace => "in-place",
        }
    }

    /// The one difference between the purposes. An `EtcdRestore` refuses an inexact moment when it checks the data.
    /// `spec.restore` accepts one, so its selection is more careful:
    ///
    /// - `latest` and an ID mean one backup of the list, and no older one takes its place if it is damaged.
    /// - Where no change log leads to a moment, it means the last backup that had finished by then.
    /// - A time between the backups of two clusters needs a UID.
    pub fn accepts_inexact(self) -> bool {
        self == Self::NewCluster
    }

    /// The reverse of [`Self::name`].
    pub fn named(name: &str) -> Option<Self> {
        [Self::NewCluster, Self::InPlace].into_iter().find(|purpose| purpose.name() == name)
    }
}

/// The selected data, or why there is none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "camelCase")]
#[non_exhaustive]
pub enum Selection {
    /// This data is meant.
    Found(Box<Selected>),
    /// There is no backup of that cluster, or none with that ID.
    Nothing,
    /// Several clusters had the name, and the user must choose one by its UID.
    Ambiguous {
        /// Names the clusters, and says why either may be meant.
        why: String,
    },
    /// All backups are later than the moment.
    TooEarly {
        /// The oldest one.
        oldest: Box<StoredBackup>,
    },
    /// The backup that is meant is damaged, or cannot be read now.
    Unusable {
        /// That backup.
        backup: Box<StoredBackup>,
        /// The ID of the last usable backup before it.
        previous: Option<String>,
    },
}

/// The data that a restore means.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Selected {
    /// The backup from which the restore begins.
    pub backup: StoredBackup,
    /// Where the restore ends. `None` if the backup was chosen from the list, without a look at the change log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<RestorePoint>,
    /// The ID of the last usable backup before it, if it was chosen from the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// The highest revision in any backup of any cluster of the name. Clients know only the name, so a restored cluster
    /// must continue above it.
    pub highest_revision: i64,
    /// The UIDs of the other clusters of the name that have backups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_uids: Vec<String>,
}

impl Selected {
    /// A backup that is the only one of its name.
    pub fn new(backup: StoredBackup) -> Self {
        let highest_revision = backup.revision;
        Self { backup, point: None, previous: None, highest_revision, other_uids: Vec::new() }
    }
}
