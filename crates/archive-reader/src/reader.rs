//! Lists backups and reads their manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use archive::{
    catalogue::Committed,
    layout::{ArchivePath, BackupId},
    store::Store,
    timeline::{Log, Moment, Timeline},
};
use futures::{StreamExt, TryStreamExt, stream};

use crate::backup::{Backup, State};
use crate::catalog::{Catalog, one_cluster};
use crate::error::{Error, Result};
use crate::source::store::{Scope, StoreSource};
use crate::source::{ArchiveSource, Row};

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
}

impl Reader {
    /// Makes no call yet.
    pub fn new(source: impl ArchiveSource + 'static) -> Self {
        let source: Arc<dyn ArchiveSource> = Arc::new(source);
        Self { data: source.clone(), source, known: Arc::default() }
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

    /// All backups, damaged ones included. Leaves out those that are deleted meanwhile. Any other error fails the whole
    /// list.
    pub async fn catalog(&self) -> archive::Result<Catalog> {
        let rows = self.source.list().await?;
        let there: BTreeSet<_> = rows.iter().map(|row| (row.archive(), row.id())).collect();
        let only = self.source.only_archive();
        self.known().retain(|(archive, id), _| {
            there.contains(&(archive, *id)) || only.as_ref().is_some_and(|only| only != archive)
        });
        self.describe_all(rows).await
    }

    /// The backup with this ID. Without an ID, the newest one that is not known to be damaged; if all are damaged, the
    /// newest. Also returns a note about each newer backup.
    pub async fn backup(&self, id: Option<BackupId>) -> Result<(Arc<Backup>, Vec<String>)> {
        let rows = self.rows().await?;
        let (catalog, backup) = self.find(rows, id).await?;
        let newer = catalog.backups.iter().take_while(|one| !Arc::ptr_eq(one, &backup));
        let notes = newer.map(|one| passed_over(one)).collect();
        Ok((backup, notes))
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

    /// Like [`Self::backup`]. Reads no more manifests than it must, and returns those backups, too.
    pub(crate) async fn find(
        &self,
        mut rows: Vec<Row>,
        id: Option<BackupId>,
    ) -> Result<(Catalog, Arc<Backup>)> {
        if let Some(id) = id {
            rows.retain(|row| row.id() == id);
            let catalog = self.describe_all(rows).await?;
            let backup = catalog.by_id(id)?.clone();
            return Ok((catalog, backup));
        }
        one_cluster(rows.iter().map(Row::archive))?;
        let mut catalog = Catalog::default();
        for row in rows {
            let Some(backup) = self.describe(row).await? else { continue };
            catalog.backups.push(backup.clone());
            if !matches!(backup.state(), State::Damaged(_)) {
                break;
            }
        }
        match catalog.latest().or(catalog.backups.first()).cloned() {
            Some(backup) => Ok((catalog, backup)),
            None => Err(Error::NoBackup(self.source.why_empty().await)),
        }
    }

    pub(crate) async fn describe_all(&self, rows: Vec<Row>) -> archive::Result<Catalog> {
        let reads = stream::iter(rows).map(|row| self.describe(row)).buffered(CONCURRENT_READS);
        let backups: Vec<_> = reads.boxed().try_collect().await?;
        Ok(Catalog { backups: backups.into_iter().flatten().collect() })
    }

    /// `None` if the backup was deleted since it was listed.
    async fn describe(&self, row: Row) -> archive::Result<Option<Arc<Backup>>> {
        let listed = match row {
            Row::Listed(listed) => listed,
            Row::Described(backup) => return Ok(Some(backup)),
        };
        let known = self.known().get(&(listed.archive.clone(), listed.id)).cloned();
        // A manifest that was overwritten is read again.
        let known =
            known.filter(|it| it.listed.as_ref().is_none_or(|it| it.committed == listed.committed));
        let backup = match known {
            Some(known) if known.listed.as_ref() == Some(&listed) => return Ok(Some(known)),
            Some(known) => Backup::clone(&known),
            None => match self.source.manifest(&listed.archive, listed.id).await {
                Ok(committed) => Backup::new(self.source.url(), &listed.archive, &committed),
                Err(archive::Error::NotFound(_)) => return Ok(None),
                Err(error)
                    if error.is_unread() || matches!(error, archive::Error::Damaged { .. }) =>
                {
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
        Ok(Timeline { snapshots, logs })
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

pub(crate) fn passed_over(backup: &Backup) -> String {
    let flaw = backup.stored.damaged.as_deref().unwrap_or_default();
    format!("the newer backup {} was skipped: {flaw}", backup.id)
}
