//! Collects the runs of a change log from a listing, and finds out whether a restore can use each.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use encryption::{KeyId, Keys};
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};

use super::usability::{Obstacle, Usability};
use crate::{
    error::{Error, Result},
    formats::{
        keyed::RunObject,
        layout::ArchivePath,
        log::{self, Listed, Run, RunId, RunInfo, Step},
    },
    listing::log::{infer::missing_infos, source::Source},
    stores::{Entry, Store},
};

/// Runs whose `run.json` is read concurrently.
const CONCURRENT_READS: usize = 16;

/// A run of a change log, and its state.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredRun {
    /// The run. If its `run.json` cannot be read, its `info` is inferred from its first piece. An unsigned run has no
    /// `info`, and the `info` of a run whose key is missing is not authenticated.
    pub run: Run,
    /// Whether a restore can use it, apart from damage to single pieces.
    pub usability: Usability,
    /// Whether its objects are encrypted.
    pub is_encrypted: bool,
    /// The ID of its encryption key, which is part of the name of a signed `run.json`.
    pub key: Option<KeyId>,
    /// The state of its `run.json` alone. Unlike `usability`, it does not become `Usable` when `info` is inferred.
    /// It stays `Incomplete` for an unsigned run, whose `run.json` is not read.
    pub info_state: Usability,
}

impl StoredRun {
    /// Wraps a run whose objects were not examined, such as one that a sidecar lists. It counts as usable if it has an
    /// `info`, and otherwise as `Incomplete`, which means that its `run.json` is missing.
    pub fn new(run: Run) -> Self {
        let usability = if run.info.is_some() { Usability::Usable } else { Usability::Incomplete };
        Self { run, usability, is_encrypted: false, key: None, info_state: usability }
    }

    /// Whether the run has this revision or the next one, so that it may continue a backup of this revision.
    pub fn touches(&self, revision: u64) -> bool {
        let mut names = self.run.pieces.iter().map(|piece| piece.name);
        names.any(|name| (name.first.saturating_sub(1)..=name.last).contains(&revision))
    }

    /// The run as [`crate::listing::log::list`] returns it: without an inferred `info`.
    pub fn as_listed(&self) -> Run {
        let mut run = self.run.clone();
        if self.info_state != Usability::Usable {
            run.info = None;
        }
        run
    }
}

/// The runs in a listing, by ID and by whether they are unsigned. Unsigned objects in the folder of an encrypted run
/// count as a run of their own.
#[derive(Debug, Default)]
pub(super) struct RunCollector(BTreeMap<(RunId, bool), StoredRun>);

impl RunCollector {
    /// Adds a listed object to its run, and ignores objects that belong to no run. `keys` are the store's encryption
    /// keys.
    pub(super) fn add(&mut self, entry: &Entry, keys: &Keys) {
        let Some((folder, object)) = RunObject::parse(&entry.key) else { return };
        let name = folder.as_str().rsplit('/').next().unwrap_or_default();
        let Ok(id) = name.parse() else { return };
        // An encrypted run has encrypted pieces, but its `run.json` is only signed.
        let is_encrypted =
            matches!(object, RunObject::SignedInfo(_) | RunObject::EncryptedPiece(_));
        let is_unsigned = !is_encrypted && !keys.is_empty();
        let new = || StoredRun::new(Run { id, info: None, pieces: Vec::new() });
        let stored = self.0.entry((id, is_unsigned)).or_insert_with(new);
        stored.is_encrypted |= is_encrypted;
        if is_unsigned {
            stored.usability = Usability::Unsigned;
        }
        match object {
            RunObject::Piece(name) | RunObject::EncryptedPiece(name) => {
                stored.run.pieces.push(Listed { name, size: entry.size, modified: entry.modified });
            }
            // If a run has several signed `run.json`, prefer a key that we have, so that a forged file with an unknown
            // key cannot make the run unreadable.
            RunObject::SignedInfo(key) if stored.key.is_none() || keys.contains(key) => {
                stored.key = Some(key);
            }
            RunObject::SignedInfo(_) | RunObject::Info => {}
        }
    }

    /// Returns the runs, each with its pieces sorted. The oldest comes first, because run IDs sort by start time.
    pub(super) fn sorted(self) -> Vec<StoredRun> {
        let mut all: Vec<_> = self.0.into_values().collect();
        for stored in &mut all {
            stored.run.pieces.sort_unstable();
        }
        all
    }
}

/// Sets the `info` and the usability of each listed run.
pub(super) async fn read_all(
    store: &dyn Store,
    archive: &ArchivePath,
    listed: Vec<StoredRun>,
) -> Result<Vec<StoredRun>> {
    let reads: Vec<_> = listed.into_iter().map(|stored| read(store, archive, stored)).collect();
    let mut all: Vec<_> = stream::iter(reads).buffered(CONCURRENT_READS).try_collect().await?;
    infer_missing_infos(store, archive, &mut all).await?;
    Ok(all)
}

/// Reads the run's `run.json`, and sets its usability from the result. Fails only if the store as a whole fails.
async fn read(
    store: &dyn Store,
    archive: &ArchivePath,
    mut stored: StoredRun,
) -> Result<StoredRun> {
    if stored.usability == Usability::Unsigned {
        return Ok(stored);
    }
    match RunInfo::read(store, archive, stored.run.id).await {
        Ok(info) => {
            stored.run.info = Some(info);
            stored.info_state = Usability::Usable;
        }
        // `Usability::of` is `None` if the error concerns the whole store, such as a timeout.
        Err(error) => stored.info_state = Usability::of(&error).ok_or(error)?,
    }
    stored.usability = stored.info_state;
    // `run.json` is readable without the run's key, but the pieces are not. A reader without any keys only lists,
    // prunes or copies, so the run stays usable for it.
    let keys = store.keys();
    if !keys.is_empty() && stored.key.is_some_and(|key| !keys.contains(key)) {
        stored.usability = Usability::Unreadable(Obstacle::KeyMissing);
    }
    Ok(stored)
}

/// Infers each missing `info` from the run's first piece. A restore does the same, so the run is usable if that
/// succeeds.
async fn infer_missing_infos(
    store: &dyn Store,
    archive: &ArchivePath,
    all: &mut [StoredRun],
) -> Result<()> {
    let trusted: Vec<_> =
        all.iter_mut().filter(|stored| stored.usability != Usability::Unsigned).collect();
    if trusted.iter().all(|stored| stored.run.info.is_some()) {
        return Ok(());
    }
    let mut runs: Vec<_> = trusted.iter().map(|stored| stored.run.clone()).collect();
    let source = KnownRuns { store, archive, runs: runs.clone() };
    // Fills in the `info` of those `runs` for which it can be inferred.
    missing_infos(&source, archive.uid(), &mut runs).await?;
    for stored in trusted.into_iter().filter(|stored| stored.run.info.is_none()) {
        let inferred = runs.iter().find(|run| run.id == stored.run.id);
        stored.run.info = inferred.and_then(|run| run.info.clone());
        if stored.run.info.is_some() {
            stored.usability = Usability::Usable;
        }
    }
    Ok(())
}

/// A change log that was already listed. A piece that cannot be read counts as missing, unless the whole store fails.
struct KnownRuns<'a> {
    store: &'a dyn Store,
    archive: &'a ArchivePath,
    runs: Vec<Run>,
}

#[async_trait]
impl Source for KnownRuns<'_> {
    async fn runs(&self) -> Result<Vec<Run>> {
        Ok(self.runs.clone())
    }

    async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
        match log::read_piece(self.store, self.archive, step).await {
            Ok(bytes) => Ok(stream::iter([Ok(bytes)]).boxed()),
            Err(error) if Usability::of(&error).is_some() => {
                Err(Error::NotFound(step.piece.to_string()))
            }
            Err(error) => Err(error),
        }
    }
}
