//! Reads the change log of this cluster, or of an earlier one with the same name.

use std::collections::BTreeSet;

use archive::{
    Result,
    catalogue::Listed,
    layout::BackupId,
    log::{self, Base, PieceName, Run, RunId},
    store::{Reading, Span},
};
use jiff::{SignedDuration, Timestamp};

use super::{ClusterArchive, LIST_TIMEOUT, with_timeout};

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
        listed: &[Listed],
        now: Timestamp,
        keep: SignedDuration,
    ) -> Result<BTreeSet<BackupId>> {
        let runs = log::list(&*self.store, &self.path).await?;
        let now = log::now(&*self.store, &self.path, now).await?;
        Ok(log::staying(&runs, &self.bases(listed, now), now, keep))
    }

    /// Deletes a change log that was removed from the policy, a day after its last write, if a backup has its last
    /// revision.
    pub(super) async fn delete_discontinued_log(
        &self,
        listed: &[Listed],
        now: Timestamp,
    ) -> Result<()> {
        let runs = log::list(&*self.store, &self.path).await?;
        if runs.is_empty() {
            return Ok(());
        }
        let now = log::now(&*self.store, &self.path, now).await?;
        log::discontinued(&runs, &self.bases(listed, now), now)
            .delete(&*self.store, &self.path)
            .await
    }

    fn bases(&self, listed: &[Listed], now: Timestamp) -> Vec<Base> {
        let base = |one: &Listed| Base {
            revision: one.id.revision(),
            compacted: one.id.revision(),
            start: one.id.start(),
            committed: one.committed,
            is_sound: !self.candidate(one).is_damaged,
            auth_enabled: self.known_of(one).is_some_and(|known| known.backup.auth_enabled),
            users_changed: self
                .known_of(one)
                .and_then(|known| log::UsersChanged::of_order(known.backup.request.as_deref()?)),
            is_read: one.is_read(now),
        };
        listed.iter().map(base).collect()
    }
}
