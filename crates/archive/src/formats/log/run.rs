//! `run.json`: the cluster and writer of a run, and the place that the run continues from.

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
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
const MAX_SIZE: u64 = 1 << 20;

/// The field of a run that starts another history. It lives in [`RunInfo::unknown`], so that the struct keeps its fields.
pub(crate) const OTHER_HISTORY: &str = "otherHistory";
/// The field of a run whose writer records the jumps of its clock.
const CLOCK_CHECKED: &str = "clockChecked";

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
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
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
            unknown,
        }
    }

    /// Records that etcd was restored before this run and kept its cluster ID, so that the revision numbers of earlier
    /// runs and backups may mean other changes.
    pub fn set_other_history(&mut self) {
        self.unknown.insert(OTHER_HISTORY.to_owned(), Value::Bool(true));
    }

    /// See [`Self::set_other_history`].
    pub fn is_other_history(&self) -> bool {
        self.unknown.get(OTHER_HISTORY) == Some(&Value::Bool(true))
    }

    /// Records that the writer starts a new piece when its clock goes back, so that the names of the pieces show it.
    pub fn set_clock_checked(&mut self) {
        self.unknown.insert(CLOCK_CHECKED.to_owned(), Value::Bool(true));
    }

    /// See [`Self::set_clock_checked`].
    pub fn is_clock_checked(&self) -> bool {
        self.unknown.get(CLOCK_CHECKED) == Some(&Value::Bool(true))
    }

    /// Writes `run.json`. Fails if another writer has created this run.
    pub async fn write(&self, store: &dyn Store, archive: &ArchivePath) -> Result<()> {
        self.write_locked(store, archive, None).await
    }

    /// Like [`Self::write`]. The store refuses to delete the object before `lock_until`.
    pub async fn write_locked(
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
        let bytes = store.get(&key, Span::ALL).await?.bytes(MAX_SIZE).await?;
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
