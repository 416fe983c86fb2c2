//! Decides whether an operator looks after this etcd.

use archive::formats::layout::{ArchivePath, OUTSIDE_KUBERNETES};

use crate::members::cluster_info::ClusterInfoSource;

/// What an operator does for this process and its archive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operator {
    /// This process is a Cluster's sidecar. The operator then says which etcd and which archive are meant, and its
    /// restores change the cluster ID.
    pub(crate) runs_process: bool,
    /// The archive is in a Kubernetes namespace. Commands such as `once` can write there too.
    pub(crate) owns_archive: bool,
}

impl Operator {
    pub(crate) fn of(cluster_info: &ClusterInfoSource, archive: &ArchivePath) -> Self {
        Self {
            runs_process: !matches!(cluster_info, ClusterInfoSource::None),
            owns_archive: Self::owns(archive),
        }
    }

    /// For questions that are only about what is stored.
    pub(crate) fn owns(archive: &ArchivePath) -> bool {
        archive.namespace() != OUTSIDE_KUBERNETES
    }

    /// A managed etcd needs fewer checks, because the operator tracks its members and each new cluster ID, and reports
    /// the data of other UIDs.
    pub(crate) fn manages_etcd(self) -> bool {
        self.runs_process || self.owns_archive
    }
}
