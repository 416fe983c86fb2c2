//! Selects the data for the operator's restores: first one of the clusters that had the name, then a backup of it.
//!
//! The commands call [`crate::Reader::plan`] alone, and print a note about other clusters, because a person reads their
//! output. [`Options`] has all that differs between `spec.restore` and an `EtcdRestore`.

mod namesakes;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use api::selection::{Purpose, Selected, Selection};
use api::sidecar::RestorePoint;
use archive::{Error, Result, timeline::Moment};
use jiff::SignedDuration;

use crate::backup::Backup;
use crate::catalog::Catalog;
use crate::plan::{RestorePlan, Target};

/// How far the last time in a change log may be before a time at which its cluster existed.
const LOG_GAP: SignedDuration = SignedDuration::from_mins(2);

#[derive(Clone, Copy)]
struct Options {
    /// `latest` and an ID mean one backup of the list, and no older one takes its place if it is damaged.
    stops_at_damage: bool,
    /// Where no change log leads to a moment, it means the last backup that had finished by then.
    falls_back_to_finished: bool,
    /// A time between the backups of two clusters needs a UID.
    asks_between_clusters: bool,
}

impl Options {
    /// An `EtcdRestore` needs none of them, because its check refuses an inexact moment. `spec.restore` accepts one.
    fn of(purpose: Purpose) -> Self {
        let accepts_inexact = purpose == Purpose::NewCluster;
        Self {
            stops_at_damage: accepts_inexact,
            falls_back_to_finished: accepts_inexact,
            asks_between_clusters: accepts_inexact,
        }
    }
}

impl Catalog {
    /// Selects from the backups of all clusters of one name. `plan` resolves the target in the archive with a UID.
    pub async fn select<F: Future<Output = Result<RestorePlan>>>(
        &self,
        target: Target,
        uid: Option<&str>,
        purpose: Purpose,
        plan: impl FnOnce(String) -> F,
    ) -> Result<Selection> {
        let options = Options::of(purpose);
        let meant = match uid.map_or_else(|| namesakes::meant(self, target), |uid| Ok(Some(uid))) {
            Ok(Some(meant)) => meant,
            Ok(None) => return Ok(Selection::Nothing),
            Err(why) => return Ok(Selection::Ambiguous { why }),
        };
        let is_moment = matches!(target.moment, Some(Moment::Revision(_) | Moment::Time(_)));
        let planned = if options.stops_at_damage && !is_moment {
            None
        } else {
            accepted(plan(meant.to_owned()).await, options)?
        };
        if let Some(Moment::Time(time)) = target.moment
            && options.asks_between_clusters
            && uid.is_none()
        {
            let logged = planned.as_ref().and_then(|plan| plan.time);
            let has_existed = logged.is_some_and(|logged| time.duration_since(logged) <= LOG_GAP);
            if !has_existed && let Some(why) = namesakes::unknown_at(self, meant, time) {
                return Ok(Selection::Ambiguous { why });
            }
        }
        match planned {
            Some(plan) => self.by_plan(&plan),
            None => Ok(self.by_list(meant, target)),
        }
    }

    fn by_plan(&self, plan: &RestorePlan) -> Result<Selection> {
        let id = plan.manifest.id;
        let mut backups = self.backups.iter();
        let backup = backups.find(|one| one.id == id && one.archive == plan.archive);
        let backup =
            backup.ok_or_else(|| Error::Unavailable(format!("backup {id} is not listed yet")))?;
        let mut selected = self.selected(backup);
        selected.point = Some(plan.point());
        Ok(Selection::Found(Box::new(selected)))
    }

    /// Only the backups of one cluster count: revisions of different clusters cannot be compared.
    fn by_list(&self, uid: &str, target: Target) -> Selection {
        let is_meant =
            |one: &&Backup| one.archive.uid() == uid && target.backup.is_none_or(|id| one.id == id);
        let meant = || self.backups.iter().map(|one| &**one).filter(is_meant);
        let Some(oldest) = meant().next_back() else { return Selection::Nothing };
        let mut in_time = meant().filter(|one| has_finished_by(one, target.moment));
        let Some(backup) = in_time.next() else {
            return Selection::TooEarly { oldest: Box::new(oldest.stored.clone()) };
        };
        let previous = in_time.find(|one| one.is_good()).map(|one| one.stored.id.clone());
        if !backup.is_good() {
            return Selection::Unusable { backup: Box::new(backup.stored.clone()), previous };
        }
        let mut selected = self.selected(backup);
        selected.previous = previous;
        Selection::Found(Box::new(selected))
    }

    fn selected(&self, backup: &Backup) -> Selected {
        let mut selected = Selected::new(backup.stored.clone());
        let revisions = self.backups.iter().map(|one| one.stored.revision);
        selected.highest_revision = revisions.max().unwrap_or_default();
        let others = self.backups.iter().filter(|one| one.archive != backup.archive);
        let uids: BTreeSet<_> = others.map(|one| one.archive.uid()).collect();
        selected.other_uids = uids.into_iter().map(str::to_owned).collect();
        selected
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
fn accepted(planned: Result<RestorePlan>, options: Options) -> Result<Option<RestorePlan>> {
    if !options.falls_back_to_finished {
        return planned.map(Some);
    }
    match planned {
        Ok(plan) if matches!(plan.target.moment, Some(Moment::Time(_))) && !plan.is_marked => {
            Ok(None)
        }
        Err(Error::NotFound(_)) => Ok(None),
        planned => planned.map(Some),
    }
}

fn has_finished_by(backup: &Backup, moment: Option<Moment>) -> bool {
    match moment {
        None | Some(Moment::Latest) => true,
        Some(Moment::Revision(revision)) => backup.id.revision() <= revision,
        Some(Moment::Time(time)) => backup.stored.finish_time <= time,
    }
}
