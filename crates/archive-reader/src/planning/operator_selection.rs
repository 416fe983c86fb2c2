//! Selects the data for a restore that the operator performs.
//!
//! Several clusters, each with its own UID, may have stored backups under one name. [`Selector`] decides which of them
//! is meant. This file gives it the backups, and resolves a revision or a time for it. `export` selects in the same
//! way, because the operator restores what `export` chooses. Other commands call [`crate::Reader::plan`] and print a
//! note about other clusters, because a person reads their output.

#[cfg(test)]
mod tests;

use api::selection::{Purpose, Selection, Selector, Wanted};
use api::sidecar::RestorePoint;
use archive::{Error, Result, inventory::Usability, timeline::Moment};

use crate::inventory::catalog::Catalog;
use crate::planning::restore_plan::{RestorePlan, Target};

impl Catalog {
    /// Selects the data for `target` from the backups of all clusters of one name, or only of the cluster `uid`.
    /// `purpose` says whether the restore creates a cluster or is in place. `plan` is called with a UID, and must plan
    /// the target within that cluster's data.
    pub async fn select<F: Future<Output = Result<RestorePlan>>>(
        &self,
        target: Target,
        uid: Option<&str>,
        purpose: Purpose,
        plan: impl FnOnce(String) -> F,
    ) -> Result<Selection> {
        let id = target.backup.map(|id| id.to_string());
        let wanted = match (&id, target.moment) {
            // Only the named backup may be used, so the moment plays no part in finding the cluster. For a new cluster,
            // the selector takes that backup without calling `resolve`.
            (Some(id), _) => Wanted::Backup(id),
            (None, None | Some(Moment::Latest)) => Wanted::Latest,
            (None, Some(Moment::Revision(revision))) => {
                Wanted::Revision(i64::try_from(revision).unwrap_or(i64::MAX))
            }
            (None, Some(Moment::Time(time))) => Wanted::Time(time),
        };
        let resolve = |uid| async move { resolved_point(plan(uid).await, purpose) };
        let selection = self.selector().select(wanted, uid, purpose, resolve).await?;
        // `None` means that the planned backup is not in this catalog: `plan` reads the store again, and may choose a
        // newer one.
        selection.ok_or_else(|| Error::Unavailable("the selected backup is not listed yet".into()))
    }

    /// Builds a selector for these backups, and tells it which are *unsigned*: not encrypted although keys are in use,
    /// so that anybody could have written them. The selector does not let such a backup block a restore.
    fn selector(&self) -> Selector<'_> {
        // All these backups have the same cluster name.
        let cluster = self.backups.first().map_or("", |backup| backup.archive.cluster());
        let mut selector = Selector::new(cluster, self.backups.iter().map(|backup| &backup.stored));
        let unsigned =
            self.backups.iter().filter(|backup| backup.usability() == Usability::Unsigned);
        selector.unsigned = unsigned.map(|backup| &backup.stored).collect();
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

/// Turns the result of planning into the selector's answer. Returns `None` if no change log leads to the moment and
/// `purpose` accepts an inexact result, which only a new cluster does. The selector then takes the last backup before
/// the moment. For a restore in place, an inexact point is passed on: the operator later has the sidecar check it,
/// which refuses it unless the `EtcdRestore` sets `allowInexact`.
fn resolved_point(planned: Result<RestorePlan>, purpose: Purpose) -> Result<Option<RestorePoint>> {
    let is_not_in_log = match &planned {
        // `is_marked` is false if the log has recorded no revision up to that time.
        Ok(plan) => matches!(plan.target.moment, Some(Moment::Time(_))) && !plan.is_marked,
        // `Reader::plan` reports a moment that cannot be restored as `NoBackup`. The callers of `select` convert that
        // to `NotFound` in the `plan` that they pass.
        Err(error) => matches!(error, Error::NotFound(_)),
    };
    if is_not_in_log && purpose.accepts_inexact() {
        return Ok(None);
    }
    Ok(Some(planned?.point()))
}
