//! Follows a cluster's data back through the clusters that it was restored or rebuilt from.
//!
//! An ancestor may have gone on running, so it counts only up to the revision that was restored, and only for moments
//! that the cluster's own archive lacks.

use std::sync::Arc;

use archive::base::key::Key;
use archive::choosing::{moment::Moment, timeline::Timeline};
use archive::formats::layout::{ArchivePath, VERSION};
use archive::listing::catalogue;
use archive::stores::Store;
use tokio::sync::OnceCell;

use crate::base::error::{Error, Result};
use crate::inventory::catalog::Catalog;
use crate::listing::ancestors::{Ancestor, Ancestors};
use crate::listing::reader::Reader;
use crate::planning::restore_plan::{RestorePlan, Target};
use crate::planning::warning::Code;
use crate::sources::store::{Scope, StoreSource};

/// A history, and the last of its revisions that is read.
pub(crate) struct Bounded {
    pub archive: ArchivePath,
    pub timeline: Timeline,
    pub last: u64,
}

impl Bounded {
    /// All of a history whose backups are in `catalog`.
    pub fn whole(timeline: Timeline, catalog: &Catalog) -> Option<Self> {
        let uid = &timeline.snapshots.first()?.uid;
        let own = catalog.backups.iter().find(|backup| backup.archive.uid() == uid)?;
        Some(Self { archive: own.archive.clone(), timeline, last: u64::MAX })
    }
}

impl Reader {
    /// Finds the backup and the log pieces for a target. Reads no data of a backup. See [`RestorePlan::inexact`].
    pub async fn plan(&self, target: Target) -> Result<RestorePlan> {
        self.plan_in(None, target).await
    }

    /// Like [`Self::plan`], for a caller that knows the archive of the target's backup. Two archives may have
    /// a backup of the same ID.
    pub async fn plan_in(
        &self,
        archive: Option<&ArchivePath>,
        target: Target,
    ) -> Result<RestorePlan> {
        match self.own_plan(archive, target).await {
            Err(error @ (Error::NoBackup(_) | Error::Store(archive::Error::NotFound(_)))) => {
                Box::pin(self.inherited_plan(target)).await.ok_or(error)
            }
            planned => planned,
        }
    }

    /// Makes plans, histories and outlines include the ancestors that `store` has in the same namespace.
    #[must_use]
    pub fn with_ancestors(mut self, store: Arc<dyn Store>) -> Self {
        self.ancestors = Some(Arc::new(Ancestors { store, found: OnceCell::new() }));
        self
    }

    /// The plan of the ancestor that has the target.
    async fn inherited_plan(&self, target: Target) -> Option<RestorePlan> {
        let ancestors = self.ancestors().await.ok().filter(|it| !it.is_empty())?;
        let own = self.source.list().await.ok()?;
        let is_earlier = match target.moment {
            Some(Moment::Time(time)) => own.iter().all(|row| time < row.id().start()),
            Some(Moment::Revision(revision)) => {
                own.iter().all(|row| revision < row.id().revision())
            }
            _ => false,
        };
        if !is_earlier && target.backup.is_none() {
            return None;
        }
        let mut plans = Vec::new();
        for ancestor in ancestors.iter().rev() {
            plans.extend(Box::pin(ancestor.plan(target)).await);
        }
        plans.sort_by_key(|plan| plan.inexact.is_some());
        let mut plans = plans.into_iter();
        let mut plan = plans.next()?;
        if let Some(other) = plans.next().filter(|other| other.inexact.is_none()) {
            let text = format!(
                "this cluster has had the data of both {} and {}, which each have that moment; for the second, pass \
                 --backup {}",
                plan.archive, other.archive, other.manifest.id
            );
            plan.warn(Code::SeveralHistories, text);
        }
        Some(plan)
    }

    /// The histories of the ancestors, oldest first.
    pub(crate) async fn inherited_histories(&self) -> Result<Vec<Bounded>> {
        let mut all = Vec::new();
        for Ancestor { source, archive, last, .. } in self.ancestors().await? {
            let reader = self.narrowed(source.clone());
            let mut histories = reader.histories(&reader.catalog().await?).await?.by_history();
            histories.retain(|it| it.snapshots.iter().any(|one| one.compact_revision <= *last));
            histories.sort_by_key(|it| it.snapshots.iter().map(|one| one.id.start()).min());
            let bounded = |timeline| Bounded { archive: archive.clone(), timeline, last: *last };
            all.extend(histories.into_iter().map(bounded));
        }
        Ok(all)
    }

    async fn ancestors(&self) -> Result<&[Ancestor]> {
        let Some(Ancestors { store, found }) = self.ancestors.as_deref() else { return Ok(&[]) };
        Ok(found.get_or_try_init(|| Box::pin(self.find_ancestors(store))).await?)
    }

    async fn find_ancestors(&self, store: &Arc<dyn Store>) -> Result<Vec<Ancestor>> {
        let catalog = self.catalog().await?;
        let mut backups = catalog.backups.iter();
        let Some((own, ancestry)) =
            backups.find_map(|it| Some((&it.archive, it.ancestry.as_ref()?)))
        else {
            return Ok(Vec::new());
        };
        let selected = catalog.archives();
        let mut wanted: Vec<_> = ancestry.ancestors.entries().collect();
        wanted.retain(|(uid, _)| selected.iter().all(|archive| archive.uid() != *uid));
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        // Each restore raises the revision.
        wanted.sort_by_key(|(_, last)| *last);
        let name = ArchivePath::folder_of_name(own.namespace(), own.cluster())?;
        let mut archives = catalogue::archives(&**store, Some(&name)).await?;
        if !wanted.iter().all(|(uid, _)| archives.iter().any(|archive| archive.uid() == *uid)) {
            let namespace = VERSION.parse::<Key>()?.join(own.namespace())?;
            // The credentials may be limited to the cluster's name.
            archives = catalogue::archives(&**store, Some(&namespace)).await.unwrap_or(archives);
        }
        // The lineage outlives the first backup, but after a restore in place it is that of a later history.
        let lineage = catalog.backups.iter().rev().find_map(|backup| backup.lineage.as_ref());
        let first = lineage.filter(|it| it.earlier.iter().all(|earlier| earlier.uid != own.uid()));
        let parent = wanted.last().map(|(uid, _)| *uid);
        let stored = |(uid, last): (&str, u64)| {
            let archive = archives.iter().find(|archive| archive.uid() == uid)?.clone();
            let scope = Scope::new(Some(own.namespace()), Some(archive.cluster()), Some(uid));
            let source = StoreSource::new(store.clone(), self.source.url(), scope);
            let restored_after = first.filter(|_| parent == Some(uid)).map(|it| it.began.start());
            Some(Ancestor { source, archive, last, restored_after })
        };
        Ok(wanted.into_iter().filter_map(stored).collect())
    }
}

impl Ancestor {
    /// It is inexact unless the descendant's data was this cluster's at that moment.
    async fn plan(&self, target: Target) -> Option<RestorePlan> {
        let Self { source, archive, last, restored_after } = self;
        let reader = Reader::new(source.clone());
        let mut plan = reader.own_plan(None, target).await.ok()?;
        let is_too_late = match target.moment {
            Some(Moment::Time(time)) if plan.revision == *last => {
                restored_after.is_none_or(|it| it <= time)
            }
            _ => plan.revision > *last,
        };
        if is_too_late {
            plan = reader
                .own_plan(None, Target::new(None, Some(Moment::Revision(*last))))
                .await
                .ok()?;
            plan.inexact = Some(format!(
                "this cluster was restored from revision {last} of {archive}, and that moment may be later; to read \
                 that cluster alone, pass --cluster {} --uid {}",
                archive.cluster(),
                archive.uid()
            ));
        }
        Some(plan)
    }
}
