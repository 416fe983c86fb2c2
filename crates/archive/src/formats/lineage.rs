//! Which etcd a backup is from, and which ones were backed up under the same name before it.
//!
//! The first backup of a [history](crate#terms) lists the earlier ones in its manifest. Whether it has their data is
//! decided afterwards, so that no backup waits for that. Each [`Verdict`] is stored as a [`Marker`], and later
//! manifests repeat it.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::layout::{ArchivePath, BackupId};
use crate::{
    base::{digest::Digest, key::Key},
    error::Result,
    stores::Store,
};

/// A manifest lists this many unsettled histories. An etcd that keeps losing its disk adds one each time.
const MAX_UNSETTLED: usize = 16;
/// The same for settled ones, from which a later restore may start.
const MAX_SETTLED: usize = 4;

/// The history of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The history's first backup with this record.
    pub began: BackupId,
    /// The histories before it, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Earlier>,
    /// Stands for the backup's first keys, by which the next backup recognizes this etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sample: Option<Digest>,
    /// A store has not answered, so `earlier` may be incomplete. Each later backup tries again.
    #[serde(default, rename = "provisional", skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
}

/// An earlier history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earlier {
    /// The UID of its archive.
    pub uid: String,
    /// Its last backup when the next history began.
    pub backup: BackupId,
    /// `None` until the two were compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// Whether it may be left behind without a warning.
    #[serde(default, rename = "settled")]
    pub is_settled: bool,
    /// Whether only the copy had it, so that its absence from the first store does not mean that it was deleted.
    #[serde(default, rename = "inCopy", skip_serializing_if = "std::ops::Not::not")]
    pub is_in_copy: bool,
}

/// How a history relates to an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// It was restored from the earlier one, or reverted to a state of it.
    Restored,
    /// The earlier one had no keys.
    Empty,
    /// It does not have the earlier one's data.
    Unrelated,
    /// The earlier one was still running.
    Concurrent,
    /// The user has accepted it in place of the earlier one.
    Accepted,
}

impl Verdict {
    const ALL: [Self; 5] =
        [Self::Restored, Self::Empty, Self::Unrelated, Self::Concurrent, Self::Accepted];

    fn name(self) -> &'static str {
        match self {
            Self::Restored => "restored",
            Self::Empty => "empty",
            Self::Unrelated => "unrelated",
            Self::Concurrent => "concurrent",
            Self::Accepted => "accepted",
        }
    }
}

/// A stored verdict. Its name says everything, so a listing is enough to read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Marker {
    /// [`Lineage::began`].
    pub began: BackupId,
    /// The place of the earlier history in [`Lineage::earlier`].
    pub index: usize,
    /// The verdict.
    pub verdict: Verdict,
}

impl Marker {
    /// Stores it in the archive of the later history.
    pub async fn write(&self, store: &dyn Store, archive: &ArchivePath) -> Result<()> {
        store.put_if_absent(&self.key(archive)?, Bytes::from_static(b"{}\n"), None).await.map(drop)
    }

    fn key(&self, archive: &ArchivePath) -> Result<Key> {
        let Self { began, index, verdict } = self;
        archive.folder()?.join(&format!("succession-{began}-{index}-{}.json", verdict.name()))
    }

    pub(crate) fn parse(archive: &ArchivePath, key: &Key) -> Option<Self> {
        let name = key.as_str().rsplit_once("/succession-")?.1.strip_suffix(".json")?;
        let (place, verdict) = name.rsplit_once('-')?;
        let (began, index) = place.rsplit_once('-')?;
        let verdict = Verdict::ALL.into_iter().find(|it| it.name() == verdict)?;
        let marker = Self { began: began.parse().ok()?, index: index.parse().ok()?, verdict };
        (marker.key(archive).ok()? == *key).then_some(marker)
    }
}

impl Lineage {
    /// A history that follows no other.
    pub fn first(began: BackupId) -> Self {
        Self { began, earlier: Vec::new(), sample: None, is_provisional: false }
    }

    /// The history that begins after this one, which ends with the backup `last` under `uid`.
    #[must_use]
    pub fn next(self, uid: &str, last: BackupId, began: BackupId) -> Self {
        let previous = Earlier {
            uid: uid.to_owned(),
            backup: last,
            verdict: None,
            is_settled: false,
            is_in_copy: false,
        };
        // The oldest unsettled ones stay, because the real data came before the mishaps.
        let surplus = (self.unsettled().count() + 1).saturating_sub(MAX_UNSETTLED);
        let (mut settled, mut unsettled) = (0, 0);
        let mut earlier = vec![previous];
        for one in self.earlier {
            let stays = if one.is_settled {
                settled += 1;
                settled <= MAX_SETTLED
            } else {
                unsettled += 1;
                unsettled > surplus
            };
            earlier.extend(stays.then_some(Earlier { verdict: None, ..one }));
        }
        Self { began, earlier, sample: None, is_provisional: self.is_provisional }
    }

    /// Completes a provisional record. `found` is what the backups before the provisional ones show.
    #[must_use]
    pub fn completed_by(mut self, found: Self) -> Self {
        if self.earlier.is_empty() {
            return found;
        }
        // Markers refer to places in the list, so it only grows at its end.
        self.earlier.extend(found.earlier);
        Self { is_provisional: false, ..self }
    }

    /// Whether no earlier history can have been left behind.
    pub fn is_settled(&self) -> bool {
        !self.is_provisional && self.unsettled().next().is_none()
    }

    /// This record with the verdicts in its archive's markers.
    #[must_use]
    pub fn with_markers(mut self, markers: &BTreeSet<Marker>) -> Self {
        let began = self.began;
        for marker in markers.iter().filter(|marker| marker.began == began) {
            self.add(marker.index, marker.verdict);
        }
        self
    }

    /// Records a verdict, and returns the marker that stores it.
    pub fn add(&mut self, index: usize, verdict: Verdict) -> Marker {
        if let Some(earlier) = self.earlier.get_mut(index) {
            earlier.verdict = earlier.verdict.max(Some(verdict));
            earlier.is_settled |= !matches!(verdict, Verdict::Unrelated | Verdict::Concurrent);
        }
        if verdict == Verdict::Restored {
            // A restore of an older history undoes those in between, unless they still run.
            for undone in self.earlier.iter_mut().take(index) {
                undone.is_settled |= undone.verdict != Some(Verdict::Concurrent);
            }
        }
        Marker { began: self.began, index, verdict }
    }

    /// The earlier histories whose data this one is not known to have, newest first.
    pub fn unsettled(&self) -> impl Iterator<Item = &Earlier> {
        self.earlier.iter().filter(|earlier| !earlier.is_settled)
    }
}
