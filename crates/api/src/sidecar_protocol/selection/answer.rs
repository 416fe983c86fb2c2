//! The data that was selected, or why there is none.

use serde::{Deserialize, Serialize};

use crate::sidecar_protocol::backups::StoredBackup;
use crate::sidecar_protocol::client_settings::ClientSettings;
use crate::sidecar_protocol::moments::RestorePoint;

/// The selected data, or why there is none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "camelCase")]
pub enum Selection {
    /// This data is meant.
    Found(Box<Selected>),
    /// There is no backup of that cluster, or none with that ID.
    #[default]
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
    /// How clients reached the data, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientSettings>,
    /// Set if this cluster was selected as the last of its name, but does not have all the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl Selected {
    /// A backup that is the only one of its name.
    pub fn new(backup: StoredBackup) -> Self {
        let highest_revision = backup.revision;
        Self {
            backup,
            point: None,
            previous: None,
            highest_revision,
            other_uids: Vec::new(),
            clients: None,
            warning: None,
        }
    }
}
