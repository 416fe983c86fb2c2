//! Checks that a store has the objects that a recovery needs, with the right sizes.
//!
//! A recovery restores the newest backup that is not known to be damaged (`catalog.latest()`), and replays the change
//! log after it.

use std::collections::{BTreeMap, BTreeSet};

use archive::base::key::Key;
use archive::formats::layout::{ATTACHMENTS, ArchivePath, DATA, ENCRYPTED_DATA};
use archive::formats::log::{Step, read_piece};
use archive::listing::{catalogue::Listed, inventory::Usability};
use archive::stores::{Span, Store};
use archive::{Error, Result};
use archive_reader::{Backup, Held, Inventory, LaterKind, later};
use futures::future::join_all;

use super::{ClusterArchive, merged::is_whole};

/// How many pieces [`ClusterArchive::has_pieces`] checks. That covers much of an idle log, whose small pieces are
/// merged into a few.
const SAMPLE: usize = 32;

/// Pieces of the change log, with their stored sizes.
pub(crate) type Sizes = BTreeMap<Step, u64>;

/// Returns all pieces of an archive.
pub(crate) fn sizes(inventory: &Inventory, archive: &ArchivePath) -> Sizes {
    let runs = inventory.runs_of(archive).iter().map(|stored| &stored.run);
    runs.flat_map(|run| {
        run.pieces.iter().map(|piece| (Step { piece: piece.name, run: run.id }, piece.size))
    })
    .collect()
}

fn smaller_than_expected(
    inventory: &Inventory,
    archive: &ArchivePath,
    expected: &Sizes,
) -> Vec<Step> {
    let mut actual = sizes(inventory, archive);
    actual.retain(|step, size| expected.get(step).is_some_and(|expected| *size < *expected));
    actual.into_keys().collect()
}

/// Finds truncated pieces, and marks them as damaged in `inventory`, so that `latest` and `only_in` plan the recovery
/// without them. The store is not changed.
///
/// A piece that is smaller than expected is read, and counts as intact if it decodes to its end. For the first store,
/// `expected` has the sizes that this process remembers from its uploads and from earlier listings. For the copy, it
/// has those in the first store.
pub(crate) async fn note_truncated(
    store: &dyn Store,
    inventory: &mut Inventory,
    archive: &ArchivePath,
    expected: &Sizes,
) -> Result<()> {
    for step in smaller_than_expected(inventory, archive, expected) {
        let is_damaged = match read_piece(store, archive, &step).await {
            Ok(bytes) => !is_whole(step, bytes).await,
            Err(Error::Damaged { .. }) => true,
            // Only this object is gone or unreadable, which proves no damage: a merge may just have replaced it.
            Err(error) if Usability::of(&error).is_some() => false,
            Err(error) => return Err(error),
        };
        if let Some(contents) = inventory.archives.get_mut(archive).filter(|_| is_damaged) {
            contents.damaged_pieces.insert(step);
        }
    }
    Ok(())
}

/// Returns the revision that a recovery from this inventory reaches, and the pieces that it reads. `None` if there
/// is no backup to restore, or its manifest cannot be read.
pub(crate) fn latest(inventory: &Inventory) -> Option<(u64, Sizes)> {
    let backup = inventory.catalog.latest()?;
    let (revision, steps) = inventory.latest_from(backup)?;
    let mut all = sizes(inventory, &backup.archive);
    Some((revision, steps.iter().filter_map(|step| all.remove_entry(step)).collect()))
}

/// Returns the highest revision of the recovery data that the store `copy` has and the store `first` lacks. That data
/// is the copy's newest backup and the pieces after it. `None` if `first` lacks nothing.
///
/// Both inventories list only one archive, the same one. The stores may have merged their pieces differently, so only
/// the ends of the runs are compared.
pub(crate) fn only_in(copy: &Inventory, first: &Inventory) -> Option<u64> {
    let backup = copy.catalog.latest()?;
    let all_steps = || sizes(copy, &backup.archive).into_keys().collect();
    // If the backup's manifest cannot be read, any piece may follow the backup.
    let (revision, mut steps) =
        copy.latest_from(backup).unwrap_or_else(|| (backup.id.revision(), all_steps()));
    // `Held` describes the data that a recovery would have, and `later` finds stored data beyond it.
    let mut recovered = Held::of_backup(backup);
    recovered.revision = revision;
    let unreached = later(&recovered, std::slice::from_ref(copy));
    // `steps` omits the changes that the recovery does not reach, as after a gap. `first` may lack those too, so if
    // there are any, all pieces are compared.
    if unreached.iter().any(|data| data.kind == LaterKind::Log) {
        steps = all_steps();
    }
    let runs = first.runs_of(&backup.archive).iter().map(|stored| &stored.run);
    let ends_in_first: BTreeMap<_, _> = runs
        .filter_map(|run| Some((run.id, run.pieces.iter().map(|piece| piece.name.last).max()?)))
        .collect();
    let missing_pieces = steps
        .iter()
        .filter(|step| ends_in_first.get(&step.run).is_none_or(|end| step.piece.last > *end));
    let missing_backup = first.catalog.by_id(backup.id).is_err().then(|| backup.id.revision());
    missing_pieces.map(|step| step.piece.last).chain(missing_backup).max()
}

impl ClusterArchive {
    /// Whether the store returns the backup's manifest, data of the right size, and any attachments (small files, such
    /// as Secrets, that are stored beside the backup).
    pub(crate) async fn has_objects(&self, backup: &Backup) -> bool {
        let size = async {
            self.read_first_byte(&self.path.manifest(backup.id)?).await?;
            if backup.listed.as_ref().is_some_and(Listed::has_attachments) {
                self.read_first_byte(&self.path.object(backup.id, ATTACHMENTS)?).await?;
            }
            self.read_first_byte(&self.data_key(backup)?).await
        };
        // An error also gives `false`, because only a successful read proves that the backup can be restored.
        size.await.is_ok_and(|size| size == backup.stored.stored_size)
    }

    /// Returns the key of the backup's data or manifest if the store lists it but does not return it, as in S3 Glacier,
    /// with the store's error. Attachments are not checked.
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

    /// Proves that an object is readable, and returns its whole size. HEAD would also succeed in S3 Glacier, or with a
    /// disabled KMS key.
    async fn read_first_byte(&self, key: &Key) -> Result<u64> {
        let reading = self.store.get(key, Span::between(0, 1)).await?;
        let size = reading.size();
        reading.bytes(1).await.map(|_| size)
    }

    /// Whether a random sample of these pieces exists with the right sizes, and so does the description (`run.json`) of
    /// their runs. This uses HEAD, so unlike `has_objects` it does not prove that they can be read.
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
