//! Finds the backup and the change log that restore a moment, in this cluster or an earlier one with the same name.

use api::sidecar::RestorePoint;
use archive::{
    Error, Result,
    timeline::{Moment, Refusal, Snapshot, Timeline},
};

use super::{ClusterArchive, KnownBackup, LIST_TIMEOUT, with_timeout};

impl ClusterArchive {
    /// Falls back to the last restorable moment before `moment`. Fails if there is none, or no change log covers that
    /// time.
    pub(crate) async fn restore_point(
        &self,
        moment: Moment,
        uid: Option<&str>,
    ) -> Result<RestorePoint> {
        let listing = self.list().await?;
        let meant =
            listing.all.iter().filter(|it| uid.is_none_or(|uid| it.backup.cluster_uid == uid));
        let snapshots: Vec<_> = meant.filter_map(|known| snapshot(known)).collect();
        let archives =
            snapshots.iter().map(|it| self.archive_of(Some(&it.uid))).collect::<Result<_>>()?;
        let reading = Timeline::with_logs(&self.store, snapshots, archives, moment);
        let timeline = with_timeout(LIST_TIMEOUT, "reading the change log", reading).await?;
        let choice = match timeline.choose(moment) {
            Err(Refusal::Revision { before: Some(before), .. }) => {
                timeline.choose(Moment::Revision(before))
            }
            Err(Refusal::NoMark { last, .. }) => timeline.choose(Moment::Time(last)),
            choice => choice,
        };
        let choice = choice.map_err(|why| Error::NotFound(why.to_string()))?;
        let log = timeline.logs.iter().find(|log| log.uid == choice.snapshot.uid);
        let mark = log.and_then(|log| log.mark);
        if matches!(moment, Moment::Time(_)) && mark.is_none() {
            return Err(Error::NotFound("a change log of that time".into()));
        }
        Ok(RestorePoint {
            backup: choice.snapshot.id.to_string(),
            cluster_uid: choice.snapshot.uid.clone(),
            revision: i64::try_from(choice.revision).unwrap_or(i64::MAX),
            time: mark.map(|(_, mark)| mark.answered),
        })
    }
}

/// `None` if the manifest cannot be read.
fn snapshot(known: &KnownBackup) -> Option<Snapshot> {
    Some(Snapshot { is_sound: known.backup.damaged.is_none(), ..known.snapshot.clone()? })
}
