//! Checks that the store has the objects that a recovery needs, with their sizes.

use std::collections::{BTreeMap, BTreeSet};

use archive::catalogue::Listed;
use archive::layout::{ATTACHMENTS, ArchivePath, DATA, ENCRYPTED_DATA};
use archive::{
    Error, Result,
    inventory::Usability,
    key::Key,
    log::{Step, read_piece},
    store::{Span, Store},
};
use archive_reader::{Backup, Held, Inventory, LaterKind, later};
use futures::future::join_all;

use super::{ClusterArchive, merged::is_whole};

/// How many pieces one check asks for. An idle log has few, once they are merged.
const SAMPLE: usize = 32;

/// Pieces of the change log, with their stored sizes.
pub(crate) type Sizes = BTreeMap<Step, u64>;

pub(crate) fn sizes(inventory: &Inventory, archive: &ArchivePath) -> Sizes {
    let runs = inventory.runs_of(archive).iter().map(|stored| &stored.run);
    runs.flat_map(|run| run.pieces.iter().map(|it| (Step { piece: it.name, run: run.id }, it.size)))
        .collect()
}

fn smaller(inventory: &Inventory, archive: &ArchivePath, expected: &Sizes) -> Vec<Step> {
    let mut found = sizes(inventory, archive);
    found.retain(|step, size| expected.get(step).is_some_and(|expected| *size < *expected));
    found.into_keys().collect()
}

/// Treats the pieces that are smaller than expected as damaged, unless they can be read to their end. Writes nothing.
pub(crate) async fn note_truncated(
    store: &dyn Store,
    inventory: &mut Inventory,
    archive: &ArchivePath,
    expected: &Sizes,
) -> Result<()> {
    for step in smaller(inventory, archive, expected) {
        let is_damaged = match read_piece(store, archive, &step).await {
            Ok(bytes) => !is_whole(step, bytes).await,
            Err(Error::Damaged { .. }) => true,
            // A merge has just replaced it, or its size is all that can be known.
            Err(error) if Usability::of(&error).is_some() => false,
            Err(error) => return Err(error),
        };
        if let Some(contents) = inventory.archives.get_mut(archive).filter(|_| is_damaged) {
            contents.damaged_pieces.insert(step);
        }
    }
    Ok(())
}

/// The revision that a recovery from this archive reaches, and the pieces that it reads.
pub(crate) fn latest(inventory: &Inventory) -> Option<(u64, Sizes)> {
    let backup = inventory.catalog.latest()?;
    let (revision, steps) = inventory.latest_from(backup)?;
    let mut all = sizes(inventory, &backup.archive);
    Some((revision, steps.iter().filter_map(|step| all.remove_entry(step)).collect()))
}

/// The last revision that a recovery from `copy` would read, or miss, in an object that `first` lacks. The stores may have
/// merged their pieces differently, so only the ends of the runs are compared.
pub(crate) fn only_in(copy: &Inventory, first: &Inventory) -> Option<u64> {
    let backup = copy.catalog.latest()?;
    // If its manifest cannot be read, any piece may follow it.
    let all_steps = || sizes(copy, &backup.archive).into_keys().collect();
    let (revision, mut steps) =
        copy.latest_from(backup).unwrap_or_else(|| (backup.id.revision(), all_steps()));
    let mut held = Held::of_backup(backup);
    held.revision = revision;
    if later(&held, std::slice::from_ref(copy)).iter().any(|it| it.kind == LaterKind::Log) {
        steps = all_steps();
    }
    let runs = first.runs_of(&backup.archive).iter().map(|stored| &stored.run);
    let ends: BTreeMap<_, _> = runs
        .filter_map(|run| Some((run.id, run.pieces.iter().map(|it| it.name.last).max()?)))
        .collect();
    let beyond = steps.iter().filter(|step| Some(&step.piece.last) > ends.get(&step.run));
    let of_backup = first.catalog.by_id(backup.id).is_err().then(|| backup.id.revision());
    beyond.map(|step| step.piece.last).chain(of_backup).max()
}

impl ClusterArchive {
    /// Whether the store confirms the backup's manifest and attachments, and returns data of the right size.
    pub(crate) async fn has_objects(&self, backup: &Backup) -> bool {
        let size = async {
            self.read_first_byte(&self.path.manifest(backup.id)?).await?;
            if backup.listed.as_ref().is_some_and(Listed::has_attachments) {
                self.read_first_byte(&self.path.object(backup.id, ATTACHMENTS)?).await?;
            }
            self.read_first_byte(&self.data_key(backup)?).await
        };
        size.await.is_ok_and(|size| size == backup.stored.stored_size)
    }

    /// An object of the backup that the store lists but does not return, and why.
    pub(crate) async fn withheld(&self, backup: &Backup) -> Result<Option<(Key, Error)>> {
        for key in [self.data_key(backup)?, self.path.manifest(backup.id)?] {
            match self.read_first_byte(&key).await {
                Err(error) if error.is_inaccessible() => return Ok(Some((key, error))),
                read => read?,
            };
        }
        Ok(None)
    }

    fn data_key(&self, backup: &Backup) -> Result<Key> {
        self.path.object(backup.id, if backup.encryption.is_some() { ENCRYPTED_DATA } else { DATA })
    }

    /// Returns the object's size. HEAD would also succeed in an archive tier, or with a disabled KMS key.
    async fn read_first_byte(&self, key: &Key) -> Result<u64> {
        let reading = self.store.get(key, Span::between(0, 1)).await?;
        let size = reading.size();
        reading.bytes(1).await.map(|_| size)
    }

    /// Whether the store confirms a sample of these pieces, and the `run.json` of each.
    pub(crate) async fn has_pieces(&self, pieces: &Sizes) -> bool {
        let (mut runs, mut heads) = (BTreeSet::new(), Vec::new());
        for (step, size) in fastrand::choose_multiple(pieces, SAMPLE) {
            let is_new_run = runs.insert(step.run);
            heads.push(async move {
                if is_new_run {
                    self.store.head(&step.run.info(&self.path)?).await?;
                }
                let entry = self.store.head(&step.run.piece(&self.path, &step.piece)?).await?;
                Ok::<_, Error>(entry.size == *size)
            });
        }
        join_all(heads).await.iter().all(|answer| matches!(answer, Ok(true)))
    }
}
