//! Decides which archive gets a cluster's backups.
//!
//! Within an archive the highest revision is the newest backup. So an etcd that was restored to an earlier revision and
//! has kept its cluster ID needs another archive. A UID that is derived from the cluster ID then gets a *generation*:
//! `etcd-ID`, `etcd-ID-2`, and so on. Only the change log and `serve --standalone` start a generation, and all later
//! backups go into the latest one.

use archive::formats::layout::ArchivePath;
use archive::listing::catalogue;
use archive::stores::Store;

use crate::error::Usage;

/// The cluster that owns the backups, as far as it is known before etcd has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// With a UID.
    Known(ArchivePath),
    /// Without a UID: it is made from the ID that etcd has for the cluster.
    ByEtcd {
        /// The name under which the backups are kept.
        cluster: String,
    },
}

impl Owner {
    /// Checks the flags that name a cluster. Without a UID, the namespace must be the one for clusters outside
    /// Kubernetes.
    pub fn new(namespace: &str, cluster: &str, uid: Option<&str>) -> Result<Self, Usage> {
        let outside = archive::formats::layout::OUTSIDE_KUBERNETES;
        match uid {
            Some(uid) => ArchivePath::new(namespace, cluster, uid)
                .map(Self::Known)
                .map_err(|error| Usage(error.to_string())),
            None if namespace == outside => {
                // This only validates the name, so any UID will do.
                ArchivePath::new(namespace, cluster, "etcd")
                    .map_err(|error| Usage(error.to_string()))?;
                Ok(Self::ByEtcd { cluster: cluster.to_owned() })
            }
            None => Err(Usage(format!(
                "--namespace {namespace} refers to a Kubernetes namespace; also pass the Cluster's --uid, or omit the \
                 namespace"
            ))),
        }
    }

    /// The archive for new backups. `id` is the ID that etcd has for the cluster. `begun` is an archive that is in use,
    /// but may have no backup yet.
    pub async fn current_archive(
        &self,
        store: &dyn Store,
        id: etcd::ClusterId,
        begun: Option<&ArchivePath>,
    ) -> archive::Result<ArchivePath> {
        let first = self.archive(id)?;
        if matches!(self, Self::Known(_)) {
            return Ok(first);
        }
        let backups = catalogue::list_of_name(store, first.namespace(), first.cluster()).await?;
        let archives = backups.iter().map(|backup| &backup.archive).chain(begun);
        let latest =
            archives.filter_map(|archive| Some((generation(&first, archive)?, archive))).max();
        Ok(latest.map_or_else(|| first.clone(), |(_, archive)| archive.clone()))
    }

    /// The generation after `current`. `None` if the user has chosen the UID.
    pub fn next_archive(
        &self,
        id: etcd::ClusterId,
        current: &ArchivePath,
    ) -> archive::Result<Option<ArchivePath>> {
        if matches!(self, Self::Known(_)) {
            return Ok(None);
        }
        let first = self.archive(id)?;
        // An archive with an unrelated UID counts as the first generation.
        let next = generation(&first, current).unwrap_or(1).saturating_add(1);
        let uid = format!("{}-{next}", first.uid());
        ArchivePath::new(first.namespace(), first.cluster(), &uid).map(Some)
    }

    /// The path of the first generation.
    pub fn archive(&self, id: etcd::ClusterId) -> archive::Result<ArchivePath> {
        match self {
            Self::Known(path) => Ok(path.clone()),
            Self::ByEtcd { cluster } => ArchivePath::outside_kubernetes(cluster, id.0),
        }
    }
}

/// Returns the generation number of `archive`, where `first` has 1. `None` if it is not a generation of `first`.
fn generation(first: &ArchivePath, archive: &ArchivePath) -> Option<u32> {
    match archive.uid().strip_prefix(first.uid())? {
        "" => Some(1),
        suffix => suffix.strip_prefix('-')?.parse().ok(),
    }
}
