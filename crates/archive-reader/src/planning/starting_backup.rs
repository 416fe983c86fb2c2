//! Chooses the backup from which a revision or a time is restored.
//!
//! The [`Timeline`] chooses among the readable backups. The [`Catalog`] lists all backups, including those that may be
//! intact but cannot be read now ([`State::Unread`]), for example without their key. An older backup must not silently
//! take the place of such a backup.

use std::sync::Arc;

use archive::choosing::{moment::Moment, refusal::Refusal, timeline::Timeline};
use archive::listing::{catalogue::Committed, inventory::Usability};

use crate::base::error::Result;
use crate::inventory::backup::{Backup, State};
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::reachable_moment::{Fit, Reached, reach};
use crate::planning::restore_plan::Target;

/// The backup that a plan starts from, and its manifest.
#[derive(Clone)]
pub(super) struct StartingBackup {
    pub backup: Arc<Backup>,
    /// The manifest and its digest.
    pub committed: Committed,
}

impl Reader {
    /// Returns the backup that the timeline chooses for `moment`, and reads its manifest.
    ///
    /// If a newer backup up to that moment is unreadable, it is selected instead, so that reading it fails with the
    /// error that tells the user what is wrong.
    pub(super) async fn starting_backup(
        &self,
        timeline: &Timeline,
        target: Target,
        moment: Moment,
        catalog: &Catalog,
    ) -> Result<StartingBackup> {
        let reached = reach(timeline, target, moment);
        let has_requested_revision = matches!(
            reached,
            Ok(Reached { moment: Moment::Revision(_), fit: Fit::AsRequested, .. })
        );
        let choice = reached.map(|reached| reached.choice.snapshot);
        let is_chosen = |backup: &Backup| {
            choice.as_ref().is_ok_and(|snapshot| {
                (snapshot.id, &*snapshot.uid) == (backup.id, backup.archive.uid())
            })
        };
        // An unsigned backup is not encrypted although keys are in use. Anybody can write one, so it must not block a
        // revision that signed data has. For a time or a fallback it still counts, because it may be closer to the
        // requested moment than the signed data.
        let is_unreadable = |backup: &Backup| {
            backup.state() == State::Unread
                && !(has_requested_revision && backup.usability() == Usability::Unsigned)
        };
        // The timeline searches every cluster UID of the catalog, so the backups of all UIDs count here too.
        let is_at_or_before_moment = |backup: &Backup| match moment {
            Moment::Revision(revision) => backup.id.revision() <= revision,
            Moment::Time(time) => backup.id.start() <= time,
            Moment::Latest => true,
        };
        // The catalog is newest first. Within one cluster UID that means by revision, and then by start time.
        let backups = || catalog.backups.iter();
        let best = backups().find(|backup| {
            is_chosen(backup) || (is_unreadable(backup) && is_at_or_before_moment(backup))
        });
        // As a last resort take the oldest unreadable backup. It is after the moment, but a backup also holds earlier
        // revisions.
        let Some(backup) = best.or_else(|| backups().rfind(|backup| is_unreadable(backup))) else {
            let refusal = choice.err().unwrap_or(Refusal::Nothing);
            return Err(Box::pin(self.refusal_error(&refusal, timeline, catalog)).await);
        };
        let committed = self.source.manifest(&backup.archive, backup.id).await?;
        Ok(StartingBackup { backup: backup.clone(), committed })
    }
}
