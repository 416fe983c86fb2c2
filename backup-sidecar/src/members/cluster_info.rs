//! The spec and the etcd cluster ID for the manifest of a backup, read from the configuration file for each backup.
//!
//! The kubelet updates the file when its `ConfigMap` changes. A change of the other settings restarts the sidecar.
//! These two change more often, for instance when the cluster is resized, and must not restart it.

use std::path::{Path, PathBuf};

use api::sidecar::SidecarConfig;
use etcd::ClusterId;
use serde_json::Value;

#[derive(Clone, Debug)]
pub(crate) enum ClusterInfoSource {
    /// There is no Cluster object.
    None,
    ConfigFile {
        path: PathBuf,
        /// The content when the process started.
        initial: ClusterInfo,
    },
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterInfo {
    /// The spec of the Cluster object.
    pub spec: Option<Value>,
    /// The ID that etcd has for the cluster.
    pub etcd_cluster_id: Option<ClusterId>,
}

impl ClusterInfoSource {
    /// Reads the file. If that fails, gives the content that it had when the process started.
    pub async fn read(&self) -> ClusterInfo {
        let Self::ConfigFile { path, initial } = self else { return ClusterInfo::default() };
        match read(path).await {
            Ok(config) => ClusterInfo::from(&config),
            Err(error) => {
                let file = path.display();
                tracing::warn!(
                    "cannot read {file}; using the content that it had at startup: {error}"
                );
                initial.clone()
            }
        }
    }
}

impl From<&SidecarConfig> for ClusterInfo {
    fn from(config: &SidecarConfig) -> Self {
        let id = config.etcd_cluster_id.as_deref();
        Self {
            spec: Some(config.spec.clone()).filter(|spec| !spec.is_null()),
            etcd_cluster_id: id.and_then(|id| parse_cluster_id(id).ok()),
        }
    }
}

/// Parses the ID that etcd has for a cluster.
pub(crate) fn parse_cluster_id(text: &str) -> Result<ClusterId, String> {
    let id = u64::from_str_radix(text, 16).map(ClusterId);
    id.map_err(|_| format!("invalid etcd ID {text:?}; expected up to 16 hexadecimal digits"))
}

async fn read(path: &Path) -> anyhow::Result<SidecarConfig> {
    Ok(serde_json::from_slice(&tokio::fs::read(path).await?)?)
}
