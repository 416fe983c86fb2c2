//! Builds the input of a timeline from change logs and manifests.

use super::{
    marks,
    moment::Moment,
    timeline::{Log, Snapshot},
};
use crate::{
    base::retry::retry,
    error::Result,
    formats::{
        log::{Place, UsersChanged},
        manifest::Manifest,
    },
    listing::log::{infer, source::Source},
};

impl Log {
    /// Reads the runs of the archive with this UID. If the moment is a time, also reads the mark for that time.
    /// A run without a readable `run.json` gets its facts from its first piece.
    pub async fn read(source: &dyn Source, uid: String, moment: Moment) -> Result<Self> {
        let mut runs = retry(|| source.runs()).await?;
        infer::missing_infos(source, &uid, &mut runs).await?;
        let mark = match moment {
            Moment::Time(time) => marks::last(source, &runs, time).await?,
            Moment::Revision(_) | Moment::Latest => None,
        };
        Ok(Self { uid, runs, mark })
    }
}

impl From<&Manifest> for Snapshot {
    /// Assumes that the backup is sound.
    fn from(manifest: &Manifest) -> Self {
        Self {
            id: manifest.id,
            uid: manifest.cluster.uid.clone(),
            etcd_cluster: Some(manifest.cluster.etcd_cluster_id),
            compact_revision: manifest.compact_revision,
            run: manifest.log.as_ref().map(|place| place.run),
            position: manifest.log.as_ref().map(Place::position),
            users_changed: manifest.request.as_deref().and_then(UsersChanged::of_order),
            auth_enabled: manifest.auth_enabled,
            is_sound: true,
        }
    }
}
