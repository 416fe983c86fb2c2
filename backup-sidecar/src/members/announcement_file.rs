//! Passes the operator's announcement on to the commands that run in the sidecar's pod, such as `put-back`.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use api::sidecar_protocol::Announcement;
use etcd::ClusterId;

use super::announced_cluster::{AnnouncedCluster, VALID_FOR};

/// The operator reports that a restore has ended, and announces the new cluster in its next reconcile.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The file with the last announcement. It needs no fsync, because it is valid for only a few minutes.
#[derive(Clone, Debug)]
pub(crate) struct AnnouncementFile(PathBuf);

impl AnnouncementFile {
    pub fn of_pod() -> Self {
        Self(std::env::temp_dir().join("etcd-announcement.json"))
    }

    pub(super) fn write(&self, cluster: &AnnouncedCluster) -> anyhow::Result<()> {
        let announcement = Announcement {
            etcd_cluster_id: cluster.id.to_string(),
            endpoints: cluster.endpoints.clone(),
        };
        let mut file = tempfile::NamedTempFile::new_in(self.0.parent().unwrap_or(&self.0))?;
        file.write_all(&serde_json::to_vec(&announcement)?)?;
        file.persist(&self.0)?;
        Ok(())
    }

    /// `None` without an announcement, or once it has expired.
    pub(super) fn read(&self) -> Option<AnnouncedCluster> {
        let written = std::fs::metadata(&self.0).ok()?.modified().ok()?;
        if written.elapsed().is_ok_and(|age| age >= VALID_FOR) {
            return None;
        }
        let text = std::fs::read(&self.0).ok()?;
        let announcement: Announcement = serde_json::from_slice(&text).ok()?;
        let id = u64::from_str_radix(&announcement.etcd_cluster_id, 16).ok()?;
        Some(AnnouncedCluster { id: ClusterId(id), endpoints: announcement.endpoints })
    }

    /// Waits briefly for the announcement of another cluster than `known`.
    pub(super) async fn next(&self, known: Option<ClusterId>) -> Option<AnnouncedCluster> {
        let polling = async {
            loop {
                match self.read().filter(|cluster| Some(cluster.id) != known) {
                    Some(cluster) => return cluster,
                    None => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        };
        tokio::time::timeout(ANNOUNCED_WITHIN, polling).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use etcd::Window;
    use testbed::{cluster::Cluster, programs::Version};

    use super::*;
    use crate::members::EtcdConnection;
    use crate::members::announced::Announced;

    async fn start() -> (Cluster, AnnouncedCluster) {
        let cluster = Box::pin(Cluster::start(Version::V3_6, 1)).await;
        let id = cluster.client(0).await.status().await.unwrap().cluster_id;
        let endpoints = vec![cluster.members[0].place.client_url.clone()];
        (cluster, AnnouncedCluster { id, endpoints })
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_command_finds_the_announced_cluster_whatever_is_at_the_old_address() {
        let ((stranger, at_old_address), (_running, restored)) = (start().await, start().await);
        let folder = tempfile::tempdir().unwrap();
        let file = AnnouncementFile(folder.path().join("announcement"));
        let sidecar = Announced::shared_through(file.clone());
        let command = EtcdConnection {
            endpoints: at_old_address.endpoints,
            tls: None,
            user: None,
            user_folder: None,
            server_name: None,
            known: None,
            announcement: Some(file.clone()),
        };
        let found = async || command.find(None, Window::Small).await.unwrap()[0].status.cluster_id;

        sidecar.set(restored.clone());
        assert_eq!(found().await, restored.id);

        let written = std::fs::File::open(&file.0).unwrap();
        written.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(found().await, at_old_address.id, "the announcement has expired");

        drop(stranger);
        let late = async {
            tokio::time::sleep(ANNOUNCED_WITHIN / 10).await;
            sidecar.set(restored.clone());
        };
        assert_eq!(tokio::join!(found(), late).0, restored.id);
    }
}
