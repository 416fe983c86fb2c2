//! Selects the data for a restore that the operator performs.
//!
//! Several clusters, each with its own UID, may have stored backups under one name. The [`Judge`] rules out those that
//! it can, and [`Selector`] takes the last of the rest, or the one that had a revision or a time. `export` selects in
//! the same way, because the operator restores what `export` chooses. Other commands call [`crate::Reader::plan`], which
//! asks the same judge but only warns, because a person reads their output.

#[cfg(test)]
mod tests;

use api::decisions::selection::Selector;
use api::sidecar_protocol::{Purpose, RestorePoint, Selection, Wanted};
use archive::choosing::moment::Moment;
use archive::listing::inventory::{Obstacle, Usability};
use archive::{Error, Result};

use crate::inventory::ancestry::branch::Branch;
use crate::inventory::ancestry::judge::{BranchChoice, Judge};
use crate::inventory::catalog::Catalog;
use crate::planning::restore_plan::{RestorePlan, Target};

/// Keeps a message short if a name had many clusters.
const MAX_CLUSTERS_IN_MESSAGE: usize = 5;

/// Which cluster's latest data is restored if the user has chosen none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Winner {
    /// The one that has all the data, as with `ifNoBackup`. If there is none, the user must choose.
    Complete,
    /// The last undeclined one, with a warning unless it has all the data.
    Last,
}

impl Judge {
    /// Like [`Catalog::select`], but without a UID or a backup ID it first rules out clusters by their ancestry.
    pub async fn select<F: Future<Output = Result<RestorePlan>>>(
        &self,
        catalog: &Catalog,
        winner: Winner,
        target: Target,
        uid: Option<&str>,
        purpose: Purpose,
        plan: impl FnOnce(String) -> F,
    ) -> Result<Selection> {
        if uid.is_some() || target.backup.is_some() {
            return catalog.select(target, uid, purpose, plan).await;
        }
        let mut candidates =
            self.without_declined(catalog, target.moment.unwrap_or(Moment::Latest));
        // Only `latest` promises all data.
        let doubt = target.is_latest().then(|| self.narrow(&mut candidates, winner)).flatten();
        if let Some(why) = doubt.clone().filter(|_| winner == Winner::Complete) {
            return Ok(Selection::Ambiguous { why });
        }
        let mut selection = candidates.select(target, None, purpose, plan).await?;
        if let Selection::Found(selected) = &mut selection {
            // The restored revision must exceed all that clients have seen, so the clusters that were ruled out count.
            let revisions = catalog.backups.iter().map(|backup| backup.stored.revision);
            selected.highest_revision = revisions.max().unwrap_or_default();
            let uids = catalog.archives().into_iter().map(|archive| archive.uid().to_owned());
            selected.other_uids = uids.filter(|uid| *uid != selected.backup.cluster_uid).collect();
            selected.warning = doubt;
        }
        Ok(selection)
    }

    /// Removes the clusters that the winner supersedes. If it does not have all the data, returns the reason instead.
    fn narrow(&self, candidates: &mut Catalog, winner: Winner) -> Option<String> {
        let (problem, named) = match self.choice() {
            BranchChoice::Unrecorded => return None,
            BranchChoice::Complete(chosen)
                if winner == Winner::Complete || self.undeclined.first() == Some(chosen) =>
            {
                // A branch may supersede itself.
                let others = self.undeclined.iter().filter(|other| other.uid != chosen.uid);
                for other in others.filter(|other| chosen.supersedes(other)) {
                    candidates.backups.retain(|backup| backup.archive.uid() != other.uid);
                }
                return None;
            }
            BranchChoice::Complete(chosen) => ("the last one lacks data of", vec![chosen]),
            BranchChoice::Conflict(all) => ("none has all of the data:", all),
        };
        let named = named.iter().take(MAX_CLUSTERS_IN_MESSAGE);
        let named: Vec<_> = named.map(|branch| describe(branch, candidates)).collect();
        Some(format!(
            "several clusters have written backups under this name, and {problem} {}",
            named.join(" and ")
        ))
    }
}

/// Describes a branch for the user who must choose.
fn describe(branch: &Branch, catalog: &Catalog) -> String {
    let mut facts = vec![format!("revision {}", branch.revision)];
    let newest = catalog.backups.iter().find(|backup| backup.archive.uid() == branch.uid);
    facts.extend(newest.map(|backup| format!("last backup at {}", backup.id.start())));
    // Each restore raises the revision, so the direct parent is the ancestor with the highest one.
    let ancestors = branch.ancestry.iter().flat_map(|ancestry| ancestry.ancestors.entries());
    let parent = ancestors.max_by_key(|(_, revision)| *revision);
    facts.extend(parent.map(|(uid, revision)| format!("began from revision {revision} of {uid}")));
    format!("UID {} ({})", branch.uid, facts.join(", "))
}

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

    /// Builds a selector for these backups, and tells it which are unsigned. The selector does not let such a backup
    /// block a restore. Those in a copied folder are treated alike, because they hold no data of this name.
    fn selector(&self) -> Selector<'_> {
        // All these backups have the same cluster name.
        let cluster = self.backups.first().map_or("", |backup| backup.archive.cluster());
        let ignored = [Usability::Unsigned, Usability::Unreadable(Obstacle::OtherName)];
        let unsigned = self.backups.iter().filter(|backup| ignored.contains(&backup.usability()));

        Selector {
            cluster,
            backups: self.backups.iter().map(|backup| &backup.stored).collect(),
            unsigned: unsigned.map(|backup| &backup.stored).collect(),
        }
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
            inexact: self.inexact.clone(),
        }
    }
}

/// Turns the result of planning into the selector's answer. Returns `None` if no change log leads to the moment and
/// `purpose` accepts an inexact result, which only a new cluster does. The selector then takes the last backup before
/// the moment. For a restore in place, an inexact point is passed on: the operator later has the sidecar check it,
/// which refuses it unless the `EtcdRestore` sets `allowInexact`.
fn resolved_point(planned: Result<RestorePlan>, purpose: Purpose) -> Result<Option<RestorePoint>> {
    let is_not_in_log = match &planned {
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
