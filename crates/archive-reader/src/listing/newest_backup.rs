//! Finds the newest backup, and what is later than it, without reading every manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::choosing::moment::Moment;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::listing::inventory::Listing;

use crate::base::cluster_name::has_same_name;
use crate::base::cluster_name::one_cluster;
use crate::base::error::{Error, Result};
use crate::inventory::backup::{Backup, State};
use crate::inventory::catalog::Catalog;
use crate::inventory::later_data::{Held, Later, LaterKind};
use crate::inventory::{Inventory, last_unsigned_piece};
use crate::listing::reader::Reader;
use crate::sources::Row;

/// The newest backup in a scope, and what surrounds it.
pub(crate) struct Newest {
    /// The newest undeclined one that is not known to be damaged; if all are damaged, the newest.
    pub backup: Arc<Backup>,
    /// That backup, and the damaged ones that are newer.
    pub catalog: Catalog,
    /// All backups in the scope.
    pub rows: Vec<Row>,
    /// Also has the archives of the name that the scope leaves out.
    pub overview: Inventory,
}

impl Reader {
    /// The backup with this ID. Without an ID, the newest one that is not known to be damaged; if all are damaged, the
    /// newest. Also returns a note about each newer backup, and about other later data.
    pub async fn backup(&self, id: Option<BackupId>) -> Result<(Arc<Backup>, Vec<String>)> {
        if let Some(id) = id {
            return Ok((self.by_id(self.rows().await?, id).await?, Vec::new()));
        }
        let Newest { backup, catalog, overview, .. } = self.newest().await?;
        let newer = catalog.backups.iter().take_while(|one| !Arc::ptr_eq(one, &backup));
        let mut notes: Vec<_> = newer.map(|one| passed_over(one)).collect();
        let found = self.unmentioned(&Held::of_backup(&backup), &overview, &catalog);
        let found = found.iter().filter(|one| !one.is_log_of(&backup.archive));
        notes.extend(found.map(Later::to_string));
        Ok((backup, notes))
    }

    /// Like [`Self::inventory`], but cheaper: it reads no `run.json`, and of most archives only the newest manifest. It
    /// covers all UIDs of the selected names, even if the scope has only one.
    pub async fn overview(&self) -> archive::Result<Inventory> {
        Ok(self.survey().await?.1)
    }

    /// The same, from a listing that the caller has made.
    pub async fn overview_of(&self, listing: Listing) -> archive::Result<Inventory> {
        let Listing { backups, archives, .. } = listing;
        let mut overview =
            Inventory { store: self.source.name(), archives, ..Inventory::default() };
        let rows = backups.into_iter().map(Row::Listed).collect();
        overview.catalog = self.newest_of_each(rows, &overview).await?;
        Ok(overview)
    }

    /// Like [`Self::inventory`], without reading the runs.
    pub async fn inventory_of_backups(&self) -> archive::Result<Inventory> {
        let (rows, mut archives) = match self.source.names().await? {
            Some(listing) => (self.selected(&listing), listing.archives),
            None => (self.source.list().await?, BTreeMap::new()),
        };
        archives.retain(|archive, _| self.source.selects(archive));
        let catalog = self.catalog_from(rows).await?;
        Ok(Inventory { store: self.source.name(), catalog, archives })
    }

    /// [`Inventory::unlisted`] as sentences, for commands that read all of an archive.
    pub async fn later_notes(&self) -> Vec<String> {
        let mut overview = match self.overview().await {
            Ok(overview) => overview,
            Err(error) => return vec![not_searched(&error)],
        };
        overview.catalog.backups.retain(|one| self.source.selects(&one.archive));
        overview.archives.retain(|archive, _| self.source.selects(archive));
        overview.unlisted().iter().map(Later::to_string).collect()
    }

    /// Fails if the scope has no backup, or clusters with different names.
    pub(crate) async fn newest(&self) -> Result<Newest> {
        let (rows, overview) = self.survey().await?;
        one_cluster(rows.iter().map(Row::archive))?;
        let mut selected = overview.catalog.clone();
        selected.backups.retain(|backup| self.source.selects(&backup.archive));
        let mut catalog = Catalog::default();
        for backup in &overview.undeclined(&selected, Moment::Latest).backups {
            catalog.backups.push(backup.clone());
            if !matches!(backup.state(), State::Damaged(_)) {
                break;
            }
        }
        let Some(backup) = catalog.latest().or(catalog.backups.first()).cloned() else {
            let mut why = vec![self.source.why_empty().await];
            why.extend(overview.unlisted().iter().map(Later::to_string));
            return Err(Error::NoBackup(why.join("; ")));
        };
        Ok(Newest { backup, catalog, rows, overview })
    }

    pub(crate) async fn by_id(&self, mut rows: Vec<Row>, id: BackupId) -> Result<Arc<Backup>> {
        rows.retain(|row| row.id() == id);
        Ok(self.describe_all(rows).await?.by_id(id)?.clone())
    }

    /// What is later than `held`, except the backups in `mentioned`.
    pub(crate) fn unmentioned(
        &self,
        held: &Held,
        overview: &Inventory,
        mentioned: &Catalog,
    ) -> Vec<Later> {
        let mut found = overview.later_undeclined(held, &overview.judge(&held.archive));
        found.retain(|one| match one.kind {
            LaterKind::Backup(id) | LaterKind::Unordered(id) => {
                !mentioned.backups.iter().any(|it| it.id == id && it.archive == one.archive)
            }
            // With a UID, the user has chosen between them.
            LaterKind::Concurrent(_) => self.source.selects(&one.archive),
            _ => true,
        });
        found
    }

    /// The backups in the scope, and the overview, from one listing.
    async fn survey(&self) -> archive::Result<(Vec<Row>, Inventory)> {
        if let Some(listing) = self.source.names().await? {
            return Ok((self.selected(&listing), self.overview_of(listing).await?));
        }
        let rows = self.source.list().await?;
        let mut overview = Inventory { store: self.source.name(), ..Inventory::default() };
        overview.catalog = self.newest_of_each(rows.clone(), &overview).await?;
        Ok((rows, overview))
    }

    fn selected(&self, listing: &Listing) -> Vec<Row> {
        let selected = listing.backups.iter().filter(|one| self.source.selects(&one.archive));
        selected.cloned().map(Row::Listed).collect()
    }

    /// The newest backup of each archive. An archive has all its backups if the newest cannot be used, or if an unsigned
    /// log goes further, because an older backup then matters. Beside another archive of its name, it has all backups of
    /// its last revision: if a clock went back, any of them may be the last one taken. It then also has the lower ones
    /// that [`may_be_later`] selects.
    async fn newest_of_each(
        &self,
        mut rows: Vec<Row>,
        logs: &Inventory,
    ) -> archive::Result<Catalog> {
        let mut archives = BTreeSet::new();
        let first = rows.iter().filter(|row| archives.insert(row.archive().clone()));
        let first: Vec<_> = first.cloned().collect();
        let newest = self.describe_all(first).await?;
        let mut enough = BTreeMap::new();
        for one in &newest.backups {
            let unsigned = last_unsigned_piece(logs.runs_of(&one.archive));
            if one.is_good() && unsigned.is_none_or(|piece| piece.last <= one.id.revision()) {
                enough.insert(&one.archive, one.id);
            }
        }
        let shares_its_name = |archive: &ArchivePath| {
            archives.iter().any(|other| other != archive && has_same_name(other, archive))
        };
        let suspects = may_be_later(&rows, &newest, logs);
        rows.retain(|row| match enough.get(row.archive()) {
            Some(id) if id.revision() != row.id().revision() => {
                suspects.contains(&(row.archive().clone(), row.id()))
            }
            Some(id) => *id == row.id() || shares_its_name(row.archive()),
            None => true,
        });
        self.describe_all(rows).await
    }
}

/// The backups that may have been taken after the newest one of their name, although that is in another archive, and
/// their IDs do not show it. That happens if etcd was emptied and the clock went back. Only their manifests can tell.
///
/// These are all backups of an archive whose log has got a new run since the newest backup began. Of any other
/// archive, it is the backup that the store has received last. `newest` has one backup of each archive, newest first.
fn may_be_later(
    rows: &[Row],
    newest: &Catalog,
    logs: &Inventory,
) -> BTreeSet<(ArchivePath, BackupId)> {
    let mut by_archive: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in rows {
        if let Row::Listed(listed) = row {
            by_archive.entry(&listed.archive).or_default().push(listed);
        }
    }
    let mut suspects = BTreeSet::new();
    for (archive, mut backups) in by_archive {
        let newest_of_name = newest.backups.iter().find(|one| has_same_name(&one.archive, archive));
        let Some(latest) = newest_of_name.filter(|one| one.archive != *archive) else { continue };
        let seen = latest.follows.as_ref().and_then(|follows| follows.seen(archive.uid()));
        let last_run = logs.runs_of(archive).last().map(|stored| stored.run.id);
        // If the writer has not listed this log, every run would count, and each call would read all manifests.
        let has_unseen_run =
            seen.is_some_and(|seen| !seen.is_log_unknown && last_run > seen.log.map(|end| end.run));
        if !has_unseen_run {
            let received_last = backups.into_iter().max_by_key(|one| (one.committed, one.id));
            backups = Vec::from_iter(received_last);
        }
        suspects.extend(backups.iter().map(|one| (archive.clone(), one.id)));
    }
    suspects
}

impl Inventory {
    /// For each name, the data after its latest state that a list of backups and restorable ranges does not show.
    pub fn unlisted(&self) -> Vec<Later> {
        let mut names: Vec<_> = self.archives.keys().collect();
        names.dedup_by(|one, other| has_same_name(one, other));
        let mut all = Vec::new();
        for name in names {
            let judge = self.judge(name);
            let undeclined = judge.without_declined(&self.catalog, Moment::Latest);
            let backups = undeclined.backups.iter().filter(|it| has_same_name(&it.archive, name));
            let newest = backups.min_by_key(|it| matches!(it.state(), State::Damaged(_)));
            let held = newest.map_or_else(|| Held::nothing(name), |it| Held::of_backup(it));
            let found = self.later_undeclined(&held, &judge).into_iter();
            let is_shown = |one: &Later| {
                matches!(one.kind, LaterKind::Backup(_)) || one.is_log_of(&held.archive)
            };
            all.extend(found.filter(|one| !is_shown(one)));
        }
        all
    }
}

impl Later {
    pub(crate) fn is_log_of(&self, archive: &ArchivePath) -> bool {
        self.kind == LaterKind::Log && self.archive == *archive
    }
}

pub(crate) fn not_searched(error: &archive::Error) -> String {
    format!("cannot check whether the store has later data: {error}")
}

pub(crate) fn passed_over(backup: &Backup) -> String {
    let flaw = backup.stored.damaged.as_deref().unwrap_or_default();
    format!("the newer backup {} was skipped: {flaw}", backup.id)
}

#[cfg(test)]
mod tests;
