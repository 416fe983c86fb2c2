//! Upgrades of etcd and of the operator.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::names::{annotations, labels};
use api::resources::status::Phase;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::cluster::{ReadyCluster, TestCluster};
use super::pod::uids;
use super::sandbox::Sandbox;

impl Sandbox {
    /// As [`Sandbox::cluster`], but adds no `enabled: false`, which the previous release would not understand. Without
    /// `TLS` in the spec, the clients are plain.
    pub async fn cluster_as_written(&self, name: &str, spec: Value) -> Result<TestCluster> {
        let cluster = self.cluster_with_defaults(name, spec.clone()).await?;
        Ok(if spec.get("TLS").is_some() { cluster } else { cluster.without_tls(None) })
    }
}

impl TestCluster {
    /// Changes the version in the spec, and waits until all members run it.
    pub async fn upgrade(&self, version: &str, limit: Duration) -> Result<()> {
        self.change(json!({"version": version})).await?;
        self.wait_for_version(version, limit).await
    }

    /// Waits until all members run this version and no upgrade is in progress.
    pub async fn wait_for_version(&self, version: &str, limit: Duration) -> Result<()> {
        let what = format!("all members run {version}");
        let status = self
            .until(&what, limit, |status| {
                let rows = &status.member_statuses;
                status.current_version.as_deref() == Some(version)
                    && status.upgrade.is_none()
                    && rows.iter().all(|row| row.version.as_deref() == Some(version))
            })
            .await?;
        ensure!(status.target_version.is_none(), "{:?}", status.target_version);
        ensure!(status.phase != Some(Phase::Failed), "{:?}", status.message);
        for pod in self.pods().await? {
            let component = pod.labels().get(labels::COMPONENT).map(String::as_str);
            if component == Some(labels::COMPONENT_MEMBER) {
                // Tools for the 2017 operator read the version from this annotation.
                let noted = pod.annotations().get(annotations::ETCD_VERSION);
                let is_noted = noted.is_some_and(|noted| noted == version);
                ensure!(is_noted, "{}: {noted:?}", pod.name_any());
            }
        }
        Ok(())
    }
}

impl ReadyCluster {
    /// Checks that the members still have the same pods.
    pub fn ensure_same_pods(&self, after: &Self) -> Result<()> {
        ensure!(uids(&self.pods) == uids(&after.pods), "pods were recreated: {:?}", after.names());
        Ok(())
    }
}
