//! Reads a whole timeline from a store. `archive_reader::Reader` also does that for a sidecar or a file.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt;

use crate::{
    choosing::{
        moment::Moment,
        timeline::{Log, Snapshot, Timeline},
    },
    error::{Error, Result},
    formats::layout::ArchivePath,
    listing::{
        catalogue::{self, Committed, Listed},
        log::source::StoredLog,
    },
    stores::Store,
};

/// Reads the manifests, and each archive's runs and mark for the moment. Leaves out backups whose manifest is damaged
/// or missing. Fails if a manifest is from a later version.
pub async fn read(
    store: &Arc<dyn Store>,
    backups: Vec<Listed>,
    moment: Moment,
) -> Result<Timeline> {
    let mut snapshots = Vec::new();
    let archives: BTreeSet<_> = backups.iter().map(|listed| listed.archive.clone()).collect();
    let mut reading = std::pin::pin!(catalogue::read_all(store, backups));
    while let Some((listed, read)) = reading.next().await {
        match read {
            Ok(Committed { manifest, .. }) => {
                let is_sound = listed.flaw(Some(manifest.stored.size)).is_none();
                snapshots.push(Snapshot { is_sound, ..Snapshot::from(&manifest) });
            }
            Err(Error::Damaged { .. } | Error::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Timeline::with_logs(store, snapshots, archives, moment).await
}

impl Timeline {
    /// A timeline of these backups, with each archive's runs and mark for the moment.
    pub async fn with_logs(
        store: &Arc<dyn Store>,
        snapshots: Vec<Snapshot>,
        archives: BTreeSet<ArchivePath>,
        moment: Moment,
    ) -> Result<Self> {
        let mut logs = Vec::new();
        for archive in archives {
            let uid = archive.uid().to_owned();
            logs.push(Log::read(&StoredLog { store: store.clone(), archive }, uid, moment).await?);
        }
        Ok(Self { snapshots, logs })
    }
}
