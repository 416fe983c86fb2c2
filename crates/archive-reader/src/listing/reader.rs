//! Lists backups and reads their manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Log, Snapshot, Timeline};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::{Run, Step};
use archive::listing::{catalogue::Committed, inventory::Usability};
use archive::stores::Store;
use futures::{StreamExt, TryStreamExt, stream};

use super::ancestors::Ancestors;
use crate::base::error::{Error, Result};
use crate::inventory::backup::Backup;
use crate::inventory::backup_order::newest_first;
use crate::inventory::catalog::Catalog;
use crate::sources::store::{Scope, StoreSource};
use crate::sources::{ArchiveSource, Row};

/// Manifests that are read concurrently.
const CONCURRENT_READS: usize = 32;

type Known = BTreeMap<(ArchivePath, BackupId), Arc<Backup>>;

/// Reads the archives of one source.
///
/// Manifests never change, so each is read once. The source is listed again for each question, because another process
/// or a person may have changed the archive.
#[derive(Clone, Debug)]
pub struct Reader {
    pub(crate) source: Arc<dyn ArchiveSource>,
    /// Where the data of backups is read.
    pub(crate) data: Arc<dyn ArchiveSource>,
    known: Arc<Mutex<Known>>,
    /// `None` if only the source is read.
    pub(crate) ancestors: Option<Arc<Ancestors>>,
}

impl Reader {
    /// Makes no call yet.
    pub fn new(source: impl ArchiveSource + 'static) -> Self {
        let source: Arc<dyn ArchiveSource> = Arc::new(source);
        Self { data: source.clone(), source, known: Arc::default(), ancestors: None }
    }

    /// A reader of one archive, for callers that show no URLs.
    pub fn of_archive(store: Arc<dyn Store>, archive: &ArchivePath) -> Self {
        let scope =
            Scope::new(Some(archive.namespace()), Some(archive.cluster()), Some(archive.uid()));
        Self::new(StoreSource::new(store, "", scope))
    }

    /// A reader of a part of this reader's archives. Both share the manifests that they have read.
    #[must_use]
    pub fn narrowed(&self, source: impl ArchiveSource + 'static) -> Self {
        Self { known: self.known.clone(), ..Self::new(source) }
    }

    /// This reader, except that the data of backups comes from the source of `other`.
    #[must_use]
    pub fn with_data_of(&self, other: &Self) -> Self {
        Self { data: other.data.clone(), ..self.clone() }
    }

    /// The source of the bytes.
    pub fn source(&self) -> &dyn ArchiveSource {
        &*self.source
    }

    /// All backups, including those that are damaged or cannot be read. Leaves out those that are deleted meanwhile.
    /// Fails only if the whole source fails.
    pub async fn catalog(&self) -> archive::Result<Catalog> {
        self.catalog_from(self.source.list().await?).await
    }

    /// Describes the whole list of the source, and forgets the manifests of backups that are gone.
    pub(crate) async fn catalog_from(&self, rows: Vec<Row>) -> archive::Result<Catalog> {
        let there: BTreeSet<_> = rows.iter().map(|row| (row.archive(), row.id())).collect();
        let only = self.source.only_archive();
        self.known().retain(|(archive, id), _| {
            there.contains(&(archive, *id)) || only.as_ref().is_some_and(|only| only != archive)
        });
        self.describe_all(rows).await
    }

    /// Adds a backup that this process has just stored.
    pub fn remember(&self, archive: &ArchivePath, committed: &Committed) -> Arc<Backup> {
        self.insert(Backup::new(self.source.url(), archive, committed))
    }

    /// Fails if there are none.
    pub(crate) async fn rows(&self) -> Result<Vec<Row>> {
        let rows = self.source.list().await?;
        if rows.is_empty() {
            return Err(Error::NoBackup(self.source.why_empty().await));
        }
        Ok(rows)
    }

    pub(crate) async fn describe_all(&self, rows: Vec<Row>) -> archive::Result<Catalog> {
        let reads = stream::iter(rows).map(|row| self.describe(row)).buffered(CONCURRENT_READS);
        let backups: Vec<_> = reads.boxed().try_collect().await?;
        Ok(Catalog { backups: newest_first(backups.into_iter().flatten().collect(), |one| one) })
    }

    /// `None` if the backup was deleted since it was listed.
    async fn describe(&self, row: Row) -> archive::Result<Option<Arc<Backup>>> {
        let listed = match row {
            Row::Listed(listed) => listed,
            Row::Described(backup) => return Ok(Some(backup)),
        };
        let known = self.known().get(&(listed.archive.clone(), listed.id)).cloned();
        // A manifest that was overwritten is read again. So is one without data, which retention may be deleting.
        let known = known.filter(|it| {
            let is_same = it.listed.as_ref().is_none_or(|it| it.committed == listed.committed);
            is_same && listed.stored_size.is_some()
        });
        let backup = match known {
            Some(known) if known.listed.as_ref() == Some(&listed) => return Ok(Some(known)),
            Some(known) => Backup::clone(&known),
            None => match self.source.manifest(&listed.archive, listed.id).await {
                Ok(committed) => Backup::new(self.source.url(), &listed.archive, &committed),
                Err(archive::Error::NotFound(_)) => return Ok(None),
                Err(error) if Usability::of(&error).is_some() => {
                    return Ok(Some(Backup::unreadable(self.source.url(), listed, &error).into()));
                }
                Err(error) => return Err(error),
            },
        };
        Ok(Some(self.insert(backup.with_listing(listed))))
    }

    /// The backups with the change logs of `archives`, and each log's mark if the moment is a time.
    pub(crate) async fn timeline(
        &self,
        catalog: &Catalog,
        archives: &BTreeSet<ArchivePath>,
        moment: Moment,
    ) -> archive::Result<Timeline> {
        let mut logs = Vec::new();
        for archive in archives {
            let (log, uid) = (self.source.log(archive), archive.uid().to_owned());
            logs.push(Log::read(&*log, uid, moment).await?);
        }
        let snapshots = catalog.backups.iter().filter_map(|backup| backup.snapshot()).collect();
        let timeline = Timeline { snapshots, logs };
        let Moment::Revision(revision) = moment else { return Ok(timeline) };
        Ok(self.around_damage(&timeline, archives, revision).await.unwrap_or(timeline))
    }

    /// The timeline without the pieces that are marked as damaged, if a later backup has the revision too. Otherwise
    /// they stay, so that the error names the damage.
    async fn around_damage(
        &self,
        timeline: &Timeline,
        archives: &BTreeSet<ArchivePath>,
        revision: u64,
    ) -> Option<Timeline> {
        let moment = Moment::Revision(revision);
        let has_it = |one: &Snapshot| (one.compact_revision..one.id.revision()).contains(&revision);
        if timeline.choose(moment).ok()?.pieces.is_empty() || !timeline.snapshots.iter().any(has_it)
        {
            return None;
        }
        let listing = self.source.names().await.ok()??;
        let mut sound = timeline.clone();
        for (archive, log) in archives.iter().zip(&mut sound.logs) {
            let Some(contents) = listing.archives.get(archive) else { continue };
            for Run { id, pieces, .. } in &mut log.runs {
                pieces.retain(|it| {
                    !contents.damaged_pieces.contains(&Step { piece: it.name, run: *id })
                });
            }
        }
        sound.choose(moment).is_ok().then_some(sound)
    }

    fn insert(&self, backup: Backup) -> Arc<Backup> {
        let backup = Arc::new(backup);
        self.known().insert((backup.archive.clone(), backup.id), backup.clone());
        backup
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
