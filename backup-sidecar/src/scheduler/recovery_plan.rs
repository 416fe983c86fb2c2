//! Finds out from the store what a recovery would restore now.
//!
//! The scheduler's listing has the backups. The change log is listed only if it has new changes, or if the store does not
//! confirm one of its pieces.

use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::attachments::SPEC;
use archive::base::key::Key;
use archive::formats::layout::{ATTACHMENTS, BackupId};
use archive::restoring::attachments::read_stored;
use archive::{Error, Result};
use archive_reader::{Backup, Inventory};
use tokio::time::timeout;

use super::export_check::ExportCheck;
use crate::change_log::State;
use crate::cluster_archive::{ClusterArchive, needed};

const TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Default)]
pub(super) struct RecoveryPlan {
    /// The newest backup that is not known to be damaged.
    pub(super) backup: Option<Arc<Backup>>,
    /// The revision that it reaches with the log. `None` if it cannot be read.
    pub(super) revision: Option<u64>,
    /// The last revision that the log's writer had stored before the store was read.
    pub(super) logged: Option<u64>,
    /// An object of the backup that is gone, damaged or in an archive tier.
    pub(super) missing: Option<Key>,
    pub(super) export: ExportCheck,
    /// The backup whose attachments were found intact, and their size.
    intact: Option<(BackupId, u64)>,
    pieces: needed::Sizes,
}

impl RecoveryPlan {
    /// `previous` is the last result, unless the newest of the `backups` has changed since.
    pub(super) async fn find(
        archive: &ClusterArchive,
        backups: Vec<Arc<Backup>>,
        log: Option<&State>,
        previous: Option<Self>,
    ) -> Result<Self> {
        let is_fresh = previous.as_ref().is_none_or(|plan| plan.missing.is_some());
        let intact = previous.as_ref().and_then(|plan| plan.intact);
        let export = previous.as_ref().map_or_default(|plan| plan.export.clone());
        let mut plan = match (log.filter(|_| !backups.is_empty()), previous) {
            (Some(log), Some(plan)) if plan.is_confirmed(archive, log).await => plan,
            (Some(log), _) => {
                let plan = Self::list(archive, log).await?;
                // A listing during a merge may have neither the merged piece nor its parts.
                if plan.has_whole_log() { plan } else { Self::list(archive, log).await? }
            }
            (None, _) => {
                let mut inventory = Inventory::default();
                inventory.catalog.backups = backups;
                Self::of(&inventory, None)
            }
        };
        (plan.intact, plan.export) = (intact, export);
        let checked = timeout(TIMEOUT, Box::pin(plan.check_objects(archive, is_fresh))).await;
        checked.unwrap_or_else(|_| Err(Error::Timeout("reading the newest backup".into())))?;
        if let Some(backup) = plan.backup.as_ref().filter(|backup| backup.is_good()) {
            let checking = Box::pin(plan.export.update(&**archive.store(), backup));
            let checked = timeout(TIMEOUT, checking).await;
            checked.unwrap_or_else(|_| Err(Error::Timeout("reading the saved spec".into())))?;
        }
        Ok(plan)
    }

    fn of(inventory: &Inventory, logged: Option<u64>) -> Self {
        let backup = inventory.catalog.latest().cloned();
        let (revision, pieces) = needed::latest(inventory).unzip();
        Self { backup, revision, logged, pieces: pieces.unwrap_or_default(), ..Self::default() }
    }

    async fn list(archive: &ClusterArchive, log: &State) -> Result<Self> {
        let logged = log.status().revision;
        let mut inventory = Box::pin(archive.inventory()).await?;
        // The restorable range in the status and the metrics must not wait for the log's maintenance.
        if inventory.reach(archive.path()).since != log.status().since {
            log.backup_stored();
        }
        needed::note_truncated(archive.keyed(), &mut inventory, archive.path(), &log.sizes())
            .await?;
        let plan = Self::of(&inventory, logged);
        for (step, size) in &plan.pieces {
            log.remember_size(*step, *size);
        }
        Ok(plan)
    }

    pub(super) fn uses_log(&self) -> bool {
        !self.pieces.is_empty()
    }

    fn has_whole_log(&self) -> bool {
        self.revision >= self.logged
    }

    async fn is_confirmed(&self, archive: &ClusterArchive, log: &State) -> bool {
        let is_current = self.revision >= log.status().revision;
        is_current && timeout(TIMEOUT, archive.has_pieces(&self.pieces)).await == Ok(true)
    }

    /// The manifest lacks the size of the attachments, so they are read once.
    async fn check_objects(&mut self, archive: &ClusterArchive, is_fresh: bool) -> Result<()> {
        self.missing = None;
        let Some(backup) = self.backup.clone().filter(|backup| backup.is_good()) else {
            return Ok(());
        };
        // Later, the check of presence reads these bytes.
        if is_fresh && let Some((key, error)) = archive.withheld(&backup).await? {
            tracing::warn!("{error}");
            self.missing = Some(key);
            return Ok(());
        }
        // A recovery does not need the spec.
        let attached = backup.attachments.as_ref().filter(|it| it.names().any(|name| name != SPEC));
        let Some(attached) = attached else { return Ok(()) };
        let (store, path) = (archive.store(), archive.path());
        let key = path.object(backup.id, ATTACHMENTS)?;
        let checking = async {
            let found = (backup.id, store.head(&key).await?.size);
            if self.intact != Some(found) {
                read_stored(&**store, path, backup.id, attached).await?;
            }
            Ok(found)
        };
        match checking.await {
            Ok(found) => self.intact = Some(found),
            Err(Error::NotFound(_) | Error::Damaged { .. }) => self.missing = Some(key),
            Err(error) if error.is_inaccessible() => self.missing = Some(key),
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
