//! Gives the operator's [`Selector`] the backups of a store, and resolves moments for it.
//!
//! The commands call [`crate::Reader::plan`] alone, and print a note about other clusters, because a person reads their
//! output.

#[cfg(test)]
mod tests;

use api::selection::{Purpose, Selection, Selector, Wanted};
use api::sidecar::RestorePoint;
use archive::{Error, Result, inventory::Usability, timeline::Moment};

use crate::inventory::catalog::Catalog;
use crate::planning::restore_plan::{RestorePlan, Target};

impl Catalog {
    /// Selects from the backups of all clusters of one name. `plan` resolves the target in the archive with a UID.
    pub async fn select<F: Future<Output = Result<RestorePlan>>>(
        &self,
        target: Target,
        uid: Option<&str>,
        purpose: Purpose,
        plan: impl FnOnce(String) -> F,
    ) -> Result<Selection> {
        let id = target.backup.map(|id| id.to_string());
        let wanted = match (&id, target.moment) {
            (Some(id), _) => Wanted::Backup(id),
            (None, None | Some(Moment::Latest)) => Wanted::Latest,
            (None, Some(Moment::Revision(revision))) => {
                Wanted::Revision(i64::try_from(revision).unwrap_or(i64::MAX))
            }
            (None, Some(Moment::Time(time))) => Wanted::Time(time),
        };
        let resolve = |uid| async move { point(plan(uid).await, purpose) };
        let selection = self.selector().select(wanted, uid, purpose, resolve).await?;
        selection.ok_or_else(|| Error::Unavailable("the selected backup is not listed yet".into()))
    }

    fn selector(&self) -> Selector<'_> {
        let cluster = self.backups.first().map_or("", |one| one.archive.cluster());
        let mut selector = Selector::new(cluster, self.backups.iter().map(|one| &one.stored));
        let unsigned = self.backups.iter().filter(|one| one.usability() == Usability::Unsigned);
        selector.unsigned = unsigned.map(|one| &one.stored).collect();
        selector
    }
}

impl RestorePlan {
    /// The plan as the sidecar's API shows it.
    pub fn point(&self) -> RestorePoint {
        RestorePoint {
            backup: self.manifest.id.to_string(),
            cluster_uid: self.archive.uid().to_owned(),
            revision: i64::try_from(self.revision).unwrap_or(i64::MAX),
            time: self.time,
        }
    }
}

/// `None` if a backup is chosen from the list instead.
fn point(planned: Result<RestorePlan>, purpose: Purpose) -> Result<Option<RestorePoint>> {
    let is_unlogged = match &planned {
        Ok(plan) => matches!(plan.target.moment, Some(Moment::Time(_))) && !plan.is_marked,
        Err(error) => matches!(error, Error::NotFound(_)),
    };
    if is_unlogged && purpose.accepts_inexact() {
        return Ok(None);
    }
    Ok(Some(planned?.point()))
}
