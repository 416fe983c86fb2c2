//! Reads the change log of this cluster, or of an earlier one with the same name.

use std::collections::BTreeSet;

use archive::{
    Result,
    layout::BackupId,
    log::{self, PieceName, Run, RunId},
    store::{Reading, Span},
};
use archive_reader::Catalog;
use jiff::{SignedDuration, Timestamp};

use super::{ClusterArchive, LIST_TIMEOUT, with_timeout};
use crate::retention::bases;

impl ClusterArchive {
    pub(crate) async fn log(&self, uid: Option<&str>) -> Result<Vec<Run>> {
        let archive = self.archive_of(uid)?;
        with_timeout(LIST_TIMEOUT, "listing the change log", log::list(&*self.store, &archive))
            .await
    }

    pub(crate) async fn log_piece(
        &self,
        run: RunId,
        piece: &PieceName,
        uid: Option<&str>,
    ) -> Result<Reading> {
        self.store.get(&run.piece(&self.archive_of(uid)?, piece)?, Span::ALL).await
    }

    /// The backups that the log needs to keep its revisions restorable for the period `keep`.
    pub(super) async fn needed_by_log(
        &self,
        catalog: &Catalog,
        now: Timestamp,
        keep: SignedDuration,
    ) -> Result<BTreeSet<BackupId>> {
        let runs = log::list(&*self.store, &self.path).await?;
        let now = log::now(&*self.store, &self.path, now).await?;
        Ok(log::staying(&runs, &bases(catalog, now), now, keep))
    }
}
