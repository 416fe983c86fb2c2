//! The stored backups of the first cluster.

use std::time::Duration;

use anyhow::{Context, Result};

use super::demo_cluster::{CLUSTER, LIMIT};
use crate::cluster::Namespace;

/// Pause between two reads of the backups.
const PAUSE: Duration = Duration::from_millis(200);

/// A stored backup of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    /// The ID in the archive.
    pub(super) id: String,
    pub(super) revision: i64,
}

/// The cluster's backups, the newest first.
async fn stored(namespace: &Namespace) -> Result<Vec<Stored>> {
    let backups = namespace.stored(CLUSTER).await?;
    let read = |backup: &api::resources::Backup| {
        let status = backup.status.as_ref()?;
        Some(Stored { id: status.id.clone()?, revision: status.revision? })
    };
    let mut stored: Vec<Stored> = backups.iter().filter_map(read).collect();
    // An ID is the revision followed by the time.
    stored.sort_by(|one, other| other.id.cmp(&one.id));
    Ok(stored)
}

/// Waits for a backup that is newer than `than`, and returns the newest.
pub(super) async fn newer(namespace: &Namespace, than: Option<&Stored>) -> Result<Stored> {
    let newest = |all: Vec<Stored>| all.into_iter().next().filter(|one| Some(one) != than);
    wait_for(namespace, newest).await
}

async fn wait_for(
    namespace: &Namespace,
    choose: impl Fn(Vec<Stored>) -> Option<Stored>,
) -> Result<Stored> {
    let looking = async {
        loop {
            match choose(stored(namespace).await?) {
                Some(backup) => return Ok(backup),
                None => tokio::time::sleep(PAUSE).await,
            }
        }
    };
    let found = tokio::time::timeout(LIMIT, looking).await;
    found.with_context(|| {
        format!(
            "no new backup was stored within {LIMIT:?}; see the condition BackupHealthy in \
             kubectl -n {} describe clusters.etcd/{CLUSTER}",
            namespace.name()
        )
    })?
}
