//! The spec and the etcd cluster ID for the manifest of a backup, read from the configuration file for each backup.
//!
//! The kubelet updates the file when its `ConfigMap` changes. A change of the other settings restarts the sidecar.
//! These two change more often, for instance when the cluster is resized, and must not restart it.
//! After a restore the operator announces the new ID, because the kubelet takes up to a minute.

use std::path::{Path, PathBuf};

use api::sidecar_protocol::{SidecarConfig, provenance::Provenance};
use credentials::TextFile;
use etcd::ClusterId;
use serde_json::Value;

use super::announced::Announced;
use super::connection::EtcdConnection;

#[derive(Clone, Debug)]
pub(crate) enum ClusterInfoSource {
    /// There is no Cluster object.
    None,
    ConfigFile {
        path: PathBuf,
        /// The content when the process started.
        initial: ClusterInfo,
        announced: Announced,
    },
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterInfo {
    /// The spec of the Cluster object.
    pub spec: Option<Value>,
    /// The ID that etcd has for the cluster.
    pub etcd_cluster_id: Option<ClusterId>,
    /// Where the cluster's data came from.
    pub provenance: Option<Box<Provenance>>,
}

impl ClusterInfoSource {
    /// Reads the file. If that fails, gives the content that it had when the process started.
    pub async fn read(&self) -> ClusterInfo {
        let Self::ConfigFile { path, initial, announced } = self else {
            return ClusterInfo::default();
        };
        let mut info = match read(path).await {
            Ok(config) => ClusterInfo::from(&config),
            Err(error) => {
                let file = path.display();
                tracing::warn!(
                    "cannot read {file}; using the content that it had at startup: {error}"
                );
                initial.clone()
            }
        };
        if let Some(cluster) = announced.current() {
            info.etcd_cluster_id = Some(cluster.id);
        }
        info
    }

    /// Without an operator nothing is ever announced.
    pub fn announced(&self) -> Announced {
        match self {
            Self::None => Announced::default(),
            Self::ConfigFile { announced, .. } => announced.clone(),
        }
    }

    /// Adds the announced endpoints: after a restore, DNS answers for 30 seconds with the addresses of the old members.
    pub fn with_announced_endpoints(&self, members: &EtcdConnection) -> EtcdConnection {
        let mut members = members.clone();
        let announced = self.announced().current();
        members.endpoints.extend(announced.into_iter().flat_map(|cluster| cluster.endpoints));
        members
    }
}

impl From<&SidecarConfig> for ClusterInfo {
    fn from(config: &SidecarConfig) -> Self {
        let id = config.etcd_cluster_id.as_deref();
        Self {
            spec: Some(config.spec.clone()).filter(|spec| !spec.is_null()),
            etcd_cluster_id: id.and_then(|id| parse_cluster_id(id).ok()),
            provenance: config.provenance.clone(),
        }
    }
}

/// Parses the ID that etcd has for a cluster.
pub(crate) fn parse_cluster_id(text: &str) -> Result<ClusterId, String> {
    let id = u64::from_str_radix(text, 16).map(ClusterId);
    id.map_err(|_| format!("invalid etcd ID {text:?}; expected up to 16 hexadecimal digits"))
}

async fn read(path: &Path) -> anyhow::Result<SidecarConfig> {
    let path = path.to_owned();
    let file = tokio::task::spawn_blocking(move || TextFile::read(path)).await??;
    Ok(serde_json::from_str(&file.into_text()?)?)
}
