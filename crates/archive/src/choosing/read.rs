//! Builds the input of a timeline from change logs and manifests.

use super::{
    marks::{self, Found},
    moment::Moment,
    timeline::{Log, Snapshot},
};
use crate::{
    base::retry::retry,
    error::{Error, Result},
    formats::{
        log::{Place, Run, UsersChanged},
        manifest::Manifest,
    },
    listing::log::{infer, source::Source},
};

/// The most attempts to find a mark. The search starts over if the writer has merged pieces meanwhile.
const MAX_SEARCHES: usize = 5;

impl Log {
    /// Reads the runs of the archive with this UID. If the moment is a time, also reads the mark for that time.
    /// A run's `info`, such as its etcd cluster ID, comes from its `run.json`, or from its first piece if that file
    /// cannot be read.
    pub async fn read(source: &dyn Source, uid: String, moment: Moment) -> Result<Self> {
        let mut runs = list_runs(source, &uid).await?;
        let Moment::Time(time) = moment else { return Ok(Self::new(uid, runs)) };
        for _ in 0..MAX_SEARCHES {
            let not_found = match marks::at_time(source, &runs, time).await {
                Err(error @ Error::NotFound(_)) => error,
                Err(error) => return Err(error),
                Ok(None) => return Ok(Self::new(uid, runs)),
                Ok(Some(Found { cluster, mark, clock_jump })) => {
                    return Ok(Self { uid, runs, mark: Some((cluster, mark)), clock_jump });
                }
            };
            // The missing piece may be part of a merged one by now, so search again if the listing has changed.
            // Returning `NotFound` would tell callers that the log lacks the time, so they would restore older data.
            let listed_again = list_runs(source, &uid).await?;
            if listed_again == runs {
                return Err(not_found);
            }
            runs = listed_again;
        }
        Err(Error::Unavailable("the change log kept changing while it was read; try again".into()))
    }
}

async fn list_runs(source: &dyn Source, uid: &str) -> Result<Vec<Run>> {
    let mut runs = retry(|| source.runs()).await?;
    infer::missing_infos(source, uid, &mut runs).await?;
    Ok(runs)
}

impl From<&Manifest> for Snapshot {
    /// Takes the facts that choosing needs from a manifest. A manifest does not show damage, so a caller that knows of
    /// any must clear `is_sound`.
    fn from(manifest: &Manifest) -> Self {
        Self {
            id: manifest.id,
            uid: manifest.cluster.uid.clone(),
            etcd_cluster: Some(manifest.cluster.etcd_cluster_id),
            compact_revision: manifest.compact_revision,
            // `log` ties the backup to the run that was being written, by a revision and the log's running hash there.
            run: manifest.log.as_ref().map(|place| place.run),
            position: manifest.log.as_ref().map(Place::position),
            // `of_order` parses the ID of the backup request, which says whether a change of etcd's users triggered it.
            users_changed: manifest.request.as_deref().and_then(UsersChanged::of_order),
            auth_enabled: manifest.auth_enabled,
            is_sound: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use async_trait::async_trait;
    use bytes::Bytes;
    use futures::{StreamExt, stream, stream::BoxStream};

    use super::*;
    use crate::fixture::{archive, at};
    use crate::formats::cluster::EtcdId;
    use crate::formats::log::{
        Entry, Listed, Mark, PieceName, Position, RunId, RunInfo, Step, Writer, compress,
    };

    /// A log whose first listings each show another piece, which is gone when it is read.
    struct Merging {
        outdated_listings: usize,
        listings: AtomicUsize,
        run: RunId,
        merged: PieceName,
        bytes: Bytes,
    }

    #[async_trait]
    impl Source for Merging {
        async fn runs(&self) -> Result<Vec<Run>> {
            let count = self.listings.fetch_add(1, Ordering::Relaxed);
            let part = PieceName { time: at(&format!("10:00:0{count}")), ..self.merged };
            let name = if count < self.outdated_listings { part } else { self.merged };
            let pieces = vec![Listed { name, size: 1, modified: name.time }];
            let info = Some(RunInfo::new(self.run, &archive(), EtcdId(9)));
            Ok(vec![Run { id: self.run, info, pieces }])
        }

        async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
            if step.piece != self.merged {
                return Err(Error::NotFound("the piece".into()));
            }
            Ok(stream::iter([Ok(self.bytes.clone())]).boxed())
        }
    }

    #[tokio::test]
    async fn a_merge_during_the_search_does_not_hide_the_mark() {
        let (run, time) = (RunId::new(at("10:00:00"), 1), at("10:00:30"));
        let mark = Mark { asked: time, answered: time, revision: 7 };
        let mut writer = Writer::new(run, 9, Position::begin(run, 7), run.start());
        writer.add(&Entry::Mark(mark)).unwrap();
        let piece = writer.finish().unwrap();
        let (merged, bytes) = (piece.name, compress(piece.raw).await.unwrap());
        let read = async |outdated_listings| {
            let (listings, bytes) = (0.into(), bytes.clone());
            let log = Merging { outdated_listings, listings, run, merged, bytes };
            Log::read(&log, "u-1".into(), Moment::Time(time)).await
        };
        assert_eq!(read(2).await.unwrap().mark, Some((EtcdId(9), mark)));
        assert!(matches!(read(usize::MAX).await, Err(Error::Unavailable(_))));
    }
}
