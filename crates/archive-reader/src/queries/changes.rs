//! The changes in the change log, with their times and without values.

use std::collections::BTreeMap;
use std::path::Path;

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Log, Snapshot, Timeline};
use archive::formats::log;
use jiff::Timestamp;
use serde::Serialize;
use snapshot::Record;

use super::scan::Wanted;
use crate::base::error::{Error, Result, blocking};
use crate::base::key::KeyName;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;

/// The most keys that [`Around`] shows. One revision can delete a million keys.
const SHOWN_KEYS: usize = 10;

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// It did not exist before.
    Created,
    /// It was written again.
    Changed,
    /// It was deleted.
    Deleted,
    /// It was deleted and created again. Only in a comparison of two moments.
    Replaced,
}

impl Kind {
    /// What a stored change did.
    pub fn of(record: &Record) -> Self {
        match record.version {
            _ if record.is_deletion => Self::Deleted,
            1 => Self::Created,
            _ => Self::Changed,
        }
    }

    /// As in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
            Self::Replaced => "replaced",
        }
    }
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// What happened.
    pub change: Kind,
    /// The key.
    #[serde(flatten)]
    pub key: KeyName,
    /// Its revision.
    pub revision: u64,
    /// When the log's writer first saw etcd at this revision or later. `None` for a change that only a backup has.
    pub time: Option<Timestamp>,
}

impl Change {
    /// Describes a stored change.
    pub fn of(record: &Record, time: Option<Timestamp>) -> Self {
        let change = Kind::of(record);
        Self { change, key: record.key.as_slice().into(), revision: record.mod_revision, time }
    }
}

/// A revision near a moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Around {
    /// Its first changes.
    pub changes: Vec<Change>,
    /// The number of changes that are left out.
    pub more: u64,
    /// The revision.
    pub revision: u64,
    /// See [`Change::time`].
    pub time: Option<Timestamp>,
}

impl Reader {
    /// Up to `count` revisions that end with the plan's, and as many after it, as far as the log has them without a
    /// gap. No backup is downloaded. `folder` is an empty folder for the pieces.
    pub async fn around(
        &self,
        plan: &RestorePlan,
        count: u64,
        folder: &Path,
    ) -> Result<Vec<Around>> {
        let (snapshot, revision) = (Snapshot::from(&plan.manifest), plan.revision);
        let source = self.source.log(&plan.archive);
        let logs = vec![Log::read(&*source, snapshot.uid.clone(), Moment::Latest).await?];
        let mut runs = Timeline { snapshots: Vec::new(), logs }.runs(&snapshot);
        if let Some(known) = plan.pieces.last().map(|step| step.run).or(snapshot.run) {
            let origin = log::origins(&runs);
            runs.retain(|run| origin(run.id) == origin(known));
        }
        let has = |after, until| log::path(&runs, after, until).is_ok();
        let after = (revision.saturating_sub(count)..revision).find(|it| has(*it, revision));
        let after = after.unwrap_or(revision);
        let until = (revision..=revision.saturating_add(count)).rfind(|it| has(after, *it));
        let wanted = after.saturating_add(1)..=until.unwrap_or(revision);
        let etcd = plan.manifest.cluster.etcd_cluster_id;
        let scan = self.scan(&plan.archive, etcd, &runs, wanted, folder).await?;
        blocking(move || {
            let mut all = BTreeMap::new();
            let add = |record: Record, time| {
                let change = Change::of(&record, Some(time));
                let Change { revision, time, .. } = change;
                let new = || Around { changes: Vec::new(), more: 0, revision, time };
                let one = all.entry(revision).or_insert_with(new);
                if one.changes.len() < SHOWN_KEYS {
                    one.changes.push(change);
                } else {
                    one.more += 1;
                }
                Ok(())
            };
            let damaged = scan.run(&Wanted::below(Vec::new()), add)?;
            match damaged.into_iter().next() {
                Some(damage) => Err(Error::Stopped(damage.problem)),
                None => Ok(all.into_values().collect()),
            }
        })
        .await?
    }
}
