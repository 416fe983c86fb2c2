//! What `etcd-restore-init drill` reports: one line of JSON, for the operator and for scripts.
//!
//! Fields are only added, never removed, because a pod may outlast the operator that has created it.

use serde::{Deserialize, Serialize};

use crate::sidecar_protocol::corruption::NamedMember;

/// The value of the sidecar's parameter `store` for the store that backups are written to.
pub const FIRST: &str = "first";
/// The same for the store that they are copied to.
pub const COPY: &str = "copy";

/// The result of a drill.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DrillReport {
    /// The result in one word.
    pub result: DrillResult,
    /// What the drill found.
    pub message: String,
    /// What is at fault, if the result is [`DrillResult::Disproven`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blame: Option<Blame>,
    /// The backup's ID, once it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The last restored revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The time from the start of the restore to etcd's first write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// The number of restored keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// How many of them were compared with the running etcd. Absent if there was none to compare with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compared: Option<u64>,
    /// Whether members of the running etcd differ from each other.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub members_differ: bool,
    /// The members that differ from a majority.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outvoted: Vec<NamedMember>,
}

/// The result of a drill in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DrillResult {
    /// The data was restored and is correct.
    Proven,
    /// The same, but the restore took longer than allowed.
    TooSlow,
    /// The data cannot be restored, or is wrong.
    Disproven,
    /// The drill failed for its own reasons, and says nothing about the backup.
    #[default]
    #[serde(other)]
    Undecided,
}

impl DrillResult {
    /// The word as the API writes it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Proven => "Proven",
            Self::TooSlow => "TooSlow",
            Self::Disproven => "Disproven",
            Self::Undecided => "Undecided",
        }
    }

    /// The exit code of the command.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Proven => 0,
            Self::Undecided => 1,
            Self::Disproven => 3,
            Self::TooSlow => 4,
        }
    }
}

/// What has made a drill fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Blame {
    /// The stored bytes of the backup are not those that were written.
    Bytes,
    /// The backup is intact, but etcd does not work with it, or its keys differ.
    Backup,
    /// The change log. The backup alone is not known to be bad.
    #[serde(other)]
    Log,
}

/// The body of `PUT /v1/backups/ID/drill`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "camelCase")]
pub enum Verdict {
    /// The backup has passed a drill from this store.
    Proven,
    /// A drill has read damaged bytes from this store. The sidecar marks the backup if it finds them, too.
    Damaged,
    /// The backup has failed a drill that a newer one has passed. It is marked in both stores.
    Disproven {
        /// What the drill found.
        problem: String,
    },
}
