//! Chooses the backup from which a revision or a time is restored.

use std::sync::Arc;

use archive::catalogue::Committed;
use archive::inventory::Usability;
use archive::timeline::{Moment, Refusal, Timeline};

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
    pub committed: Committed,
}

impl Reader {
    /// The backup for a revision or a time. Fails with the error of a backup that cannot be read, if that is the one.
    pub(super) async fn starting_backup(
        &self,
        timeline: &Timeline,
        target: Target,
        moment: Moment,
        catalog: &Catalog,
    ) -> Result<StartingBackup> {
        let reached = reach(timeline, target, moment);
        let has_revision = matches!(
            reached,
            Ok(Reached { moment: Moment::Revision(_), fit: Fit::AsRequested, .. })
        );
        let choice = reached.map(|reached| reached.choice.snapshot);
        let is_chosen = |one: &Backup| {
            choice.as_ref().is_ok_and(|it| (it.id, &*it.uid) == (one.id, one.archive.uid()))
        };
        // Anybody can write an unsigned backup, so it must not block a revision that signed data has.
        let is_unread = |one: &Backup| {
            one.state() == State::Unread
                && !(has_revision && one.usability() == Usability::Unsigned)
        };
        let is_in_time = |one: &Backup| match moment {
            Moment::Revision(revision) => one.id.revision() <= revision,
            Moment::Time(time) => one.id.start() <= time,
            Moment::Latest => true,
        };
        let backups = || catalog.backups.iter();
        let found = backups().find(|one| is_chosen(one) || is_unread(one) && is_in_time(one));
        // A backup also has the revisions before its last one.
        match found.or_else(|| backups().rfind(|one| is_unread(one))) {
            Some(one) => {
                let committed = self.source.manifest(&one.archive, one.id).await?;
                Ok(StartingBackup { backup: one.clone(), committed })
            }
            None => Err(self.refused(&choice.err().unwrap_or(Refusal::Nothing))),
        }
    }
}
