//! The cluster that backups belong to.

use archive::layout::ArchivePath;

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
    /// Without a UID the namespace must be the one for clusters outside Kubernetes.
    pub fn new(namespace: &str, cluster: &str, uid: Option<&str>) -> Result<Self, Usage> {
        let outside = archive::layout::OUTSIDE_KUBERNETES;
        match uid {
            Some(uid) => ArchivePath::new(namespace, cluster, uid)
                .map(Self::Known)
                .map_err(|error| Usage(error.to_string())),
            None if namespace == outside => {
                ArchivePath::new(namespace, cluster, "etcd")
                    .map_err(|error| Usage(error.to_string()))?;
                Ok(Self::ByEtcd { cluster: cluster.to_owned() })
            }
            None => Err(Usage(format!(
                "--namespace {namespace} is one of Kubernetes; give the Cluster's --uid too, or leave \
                 the namespace out"
            ))),
        }
    }

    /// The path in the store. `id` is the ID that etcd has for the cluster.
    pub fn archive(&self, id: etcd::ClusterId) -> archive::Result<ArchivePath> {
        match self {
            Self::Known(path) => Ok(path.clone()),
            Self::ByEtcd { cluster } => ArchivePath::outside_kubernetes(cluster, id.0),
        }
    }
}
