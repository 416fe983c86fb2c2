//! `run.json`: the cluster and writer of a run, and the place that the run continues from.

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use super::{chain::Position, constants::FORMAT, name::RunId};
use crate::{
    base::digest::Digest,
    error::{Error, Result},
    formats::{
        cluster::{Cluster, EtcdId},
        layout::ArchivePath,
    },
    stores::{Put, Span, Store},
};

/// A `run.json` normally has a few hundred bytes.
pub(crate) const MAX_INFO_SIZE: u64 = 1 << 20;

/// The name of [`RunInfo::is_other_history`] in JSON.
pub(crate) const OTHER_HISTORY: &str = "otherHistory";

/// A place in a change log. The chain covers all changes of the run up to the revision. A backup's manifest stores a
/// place in the field `log`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Place {
    /// The run.
    pub run: RunId,
    /// The revision.
    pub revision: u64,
    /// The chain after this revision.
    pub chain: Digest,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

impl Place {
    /// This position of a run.
    pub fn new(run: RunId, at: &Position) -> Self {
        Self { run, revision: at.revision, chain: at.chain, unknown: Map::new() }
    }

    /// The position without the run.
    pub fn position(&self) -> Position {
        Position { revision: self.revision, chain: self.chain }
    }
}

/// The facts that are known when a run starts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunInfo {
    /// [`FORMAT`].
    pub format: u64,
    /// The run.
    pub run: RunId,
    /// The cluster whose changes the run holds.
    pub cluster: Cluster,
    /// etcd's Raft index when the run started. The index only grows, unless etcd was restored.
    #[serde(default)]
    pub raft_index: u64,
    /// The writer's name, such as the name of a pod.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub writer: String,
    /// The revision before its first change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The end of the earlier run that this run continues without a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continues: Option<Place>,
    /// Whether the writer starts a new piece when its clock goes back, so that the names of the pieces show it.
    #[serde(rename = "clockChecked", default, deserialize_with = "is_true")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_clock_checked: bool,
    /// Whether etcd was restored before this run and kept its cluster ID, so that the revision numbers of earlier runs
    /// and backups may mean other changes.
    #[serde(rename = "otherHistory", default, deserialize_with = "is_true")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_other_history: bool,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// Any other value counts as false, so that it does not make the run unreadable.
fn is_true<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Ok(Value::deserialize(deserializer)? == true)
}

impl RunInfo {
    /// A run of this etcd cluster in this archive. All other fields are empty.
    pub fn new(run: RunId, archive: &ArchivePath, etcd_cluster_id: EtcdId) -> Self {
        let cluster = Cluster {
            namespace: archive.namespace().to_owned(),
            name: archive.cluster().to_owned(),
            uid: archive.uid().to_owned(),
            etcd_cluster_id,
            unknown: Map::new(),
        };
        let (writer, unknown) = (String::new(), Map::new());
        Self {
            format: FORMAT,
            run,
            cluster,
            raft_index: 0,
            writer,
            after: None,
            continues: None,
            is_clock_checked: false,
            is_other_history: false,
            unknown,
        }
    }

    /// Writes `run.json`, which the store refuses to delete before `lock_until`. Fails if another writer has created
    /// this run.
    pub async fn write(
        &self,
        store: &dyn Store,
        archive: &ArchivePath,
        lock_until: Option<Timestamp>,
    ) -> Result<()> {
        let key = self.run.info(archive)?;
        let mut bytes = serde_json::to_vec_pretty(self)
            .map_err(|error| Error::BadInput(format!("{key}: {error}")))?;
        bytes.push(b'\n');
        // The ID is random, so only this writer's own requests overlap.
        match store.put_idempotent(&key, Bytes::from(bytes), lock_until).await? {
            Put::Created => Ok(()),
            Put::AlreadyThere => Err(Error::AlreadyExists(key.to_string())),
        }
    }

    /// Reads the `run.json` of a run.
    pub async fn read(store: &dyn Store, archive: &ArchivePath, run: RunId) -> Result<Self> {
        let key = run.info(archive)?;
        let bytes = store.get(&key, Span::ALL).await?.bytes(MAX_INFO_SIZE).await?;
        let value: Value = serde_json::from_slice(&bytes)
            .map_err(|error| Error::damaged(&key, format!("it is not valid JSON: {error}")))?;
        match value.get("format").and_then(Value::as_u64) {
            Some(FORMAT) => {}
            Some(format) => return Err(Error::UnknownFormat { what: key.to_string(), format }),
            None => return Err(Error::damaged(&key, "it has no format field")),
        }
        let info: Self = serde_json::from_value(value)
            .map_err(|error| Error::damaged(&key, format!("it is incomplete: {error}")))?;
        if info.run == run {
            return Ok(info);
        }
        Err(Error::damaged(
            &key,
            format!("it belongs to the run {}; was it copied here by hand?", info.run),
        ))
    }
}
