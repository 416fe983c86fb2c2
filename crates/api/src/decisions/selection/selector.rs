//! Selects the data for the operator's restores: first one of the clusters that had the name, then a backup of it.
//!
//! The sidecar calls this. If the sidecar is from a release without that route, the operator calls it with the
//! sidecar's list.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::same_name::SameNameClusters;
use crate::sidecar_protocol::backups::StoredBackup;
use crate::sidecar_protocol::moments::RestorePoint;
use crate::sidecar_protocol::selection::answer::{Selected, Selection};
use crate::sidecar_protocol::selection::request::{Purpose, Wanted};

/// How far the last time in a change log may be before a time at which its cluster existed.
const LOG_GAP: SignedDuration = SignedDuration::from_mins(2);

/// The backups of all clusters of one name.
#[derive(Clone, Debug)]
pub struct Selector<'a> {
    /// The name, for messages.
    pub cluster: &'a str,
    /// Newest first.
    pub backups: Vec<&'a StoredBackup>,
    /// Those that are unencrypted although a key is in use, so that anybody could have written them.
    pub unsigned: Vec<&'a StoredBackup>,
}

impl Selector<'_> {
    /// `resolve` finds the wanted moment in the archive with a UID, or nothing if only the list can answer. The result
    /// is `None` if that moment's backup is newer than the list.
    pub async fn select<E, F: Future<Output = Result<Option<RestorePoint>, E>>>(
        &self,
        wanted: Wanted<'_>,
        uid: Option<&str>,
        purpose: Purpose,
        resolve: impl FnOnce(String) -> F,
    ) -> Result<Option<Selection>, E> {
        let clusters = SameNameClusters::new(self.cluster, &self.backups, &self.unsigned);
        let meant = match uid.map_or_else(|| clusters.meant(wanted), |uid| Ok(Some(uid))) {
            Ok(Some(meant)) => meant,
            Ok(None) => return Ok(Some(Selection::Nothing)),
            Err(why) => return Ok(Some(Selection::Ambiguous { why })),
        };
        let is_one_backup = matches!(wanted, Wanted::Latest | Wanted::Backup(_));
        let point = if purpose.accepts_inexact() && is_one_backup {
            None
        } else {
            resolve(meant.to_owned()).await?
        };
        if let Wanted::Time(time) = wanted
            && purpose.accepts_inexact()
            && uid.is_none()
            && !has_existed(point.as_ref(), time)
            && let Some(why) = clusters.unknown_at(meant, time)
        {
            return Ok(Some(Selection::Ambiguous { why }));
        }
        Ok(match point {
            Some(point) => self.by_point(meant, point),
            None => Some(self.by_list(meant, wanted)),
        })
    }

    fn by_point(&self, uid: &str, point: RestorePoint) -> Option<Selection> {
        let mut backups = self.backups.iter();
        let backup =
            backups.find(|backup| backup.id == point.backup && backup.cluster_uid == uid)?;
        let mut selected = self.selected(backup);
        selected.point = Some(point);
        Some(Selection::Found(Box::new(selected)))
    }

    /// Only the backups of one cluster count: revisions of different clusters cannot be compared.
    fn by_list(&self, uid: &str, wanted: Wanted<'_>) -> Selection {
        let is_meant = |backup: &&StoredBackup| {
            backup.cluster_uid == uid && !matches!(wanted, Wanted::Backup(id) if id != backup.id)
        };
        let meant = || self.backups.iter().copied().filter(is_meant);
        let Some(oldest) = meant().next_back() else { return Selection::Nothing };
        let mut in_time = meant().filter(|backup| has_finished_by(backup, wanted));
        let Some(backup) = in_time.next() else {
            return Selection::TooEarly { oldest: Box::new(oldest.clone()) };
        };
        let previous =
            in_time.find(|backup| backup.damaged.is_none()).map(|backup| backup.id.clone());
        if backup.damaged.is_some() {
            return Selection::Unusable { backup: Box::new(backup.clone()), previous };
        }
        let mut selected = self.selected(backup);
        selected.previous = previous;
        Selection::Found(Box::new(selected))
    }

    fn selected(&self, backup: &StoredBackup) -> Selected {
        let mut selected = Selected::new(backup.clone());
        let revisions = self.backups.iter().map(|backup| backup.revision);
        selected.highest_revision = revisions.max().unwrap_or_default();
        let uids: BTreeSet<_> = self.backups.iter().map(|backup| &backup.cluster_uid).collect();
        let others = uids.into_iter().filter(|uid| **uid != backup.cluster_uid);
        selected.other_uids = others.cloned().collect();
        selected
    }
}

/// Whether the change log shows that its cluster existed at this time.
fn has_existed(point: Option<&RestorePoint>, time: Timestamp) -> bool {
    let logged = point.and_then(|point| point.time);
    logged.is_some_and(|logged| time.duration_since(logged) <= LOG_GAP)
}

fn has_finished_by(backup: &StoredBackup, wanted: Wanted<'_>) -> bool {
    match wanted {
        Wanted::Latest | Wanted::Backup(_) => true,
        Wanted::Revision(revision) => backup.revision <= revision,
        Wanted::Time(time) => backup.finish_time <= time,
    }
}
