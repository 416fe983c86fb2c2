//! The Cluster objects of the fleet.

use std::ops::Range;
use std::time::{Duration, Instant};

use ::tests::scenario::request;
use anyhow::{Result, ensure};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use super::operator::{Operator, sum};
use super::options::Options;

/// So many are created at a time.
const AT_ONCE: u16 = 100;
const POLL: Duration = Duration::from_secs(1);
/// For the next cluster to become healthy.
const LIMIT: Duration = Duration::from_mins(4);

pub(super) struct Fleet<'a> {
    pub(super) client: Client,
    pub(super) options: &'a Options,
}

pub(super) fn name(number: u16) -> String {
    format!("kv{number:05}")
}

impl Fleet<'_> {
    pub(super) fn namespace(&self, number: u16) -> String {
        if self.options.one_namespace { "fleet".to_owned() } else { format!("tenant-{number:05}") }
    }

    /// Creates these clusters beside `before` others, and waits until all are healthy.
    pub(super) async fn create(
        &self,
        numbers: Range<u16>,
        before: u16,
        operator: &mut Operator,
    ) -> Result<()> {
        let mut backup = json!({"pv": {"volumeSizeInMB": 1024}, "backupIntervalInSecond": 86400});
        if let Some(backup) = backup.as_object_mut().filter(|_| self.options.change_log) {
            backup.extend(["changeLog", "drill"].map(|key| (key.to_owned(), json!({}))));
        }
        let storage = json!({"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": "8Gi"}}}}});
        let spec = json!({"size": 3, "TLS": {"auto": {}}, "storage": storage, "backup": backup});
        let spec = ::tests::opt_out::where_omitted(&spec);
        let (namespaces, params) =
            (Api::<Namespace>::all(self.client.clone()), PatchParams::apply("bench"));
        for (number, count) in numbers.clone().zip(1_u16..) {
            let (within, name) = (self.namespace(number), name(number));
            let namespace =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": within}});
            request(namespaces.patch(&within, &params, &Patch::Apply(namespace))).await?;
            let cluster = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                "metadata": {"name": name}, "spec": spec});
            let clusters = Api::<Cluster>::namespaced(self.client.clone(), &within);
            request(clusters.patch(&name, &params, &Patch::Apply(cluster))).await?;
            if count.is_multiple_of(AT_ONCE) {
                healthy(operator, before + count - AT_ONCE / 2).await?;
            }
        }
        healthy(operator, before + (numbers.end - numbers.start)).await
    }

    /// No garbage collector runs, so this deletes the clusters' objects, too.
    pub(super) async fn delete(
        &self,
        numbers: Range<u16>,
        server: &::tests::api_server::ApiServer,
    ) -> Result<()> {
        let (now, params) = (DeleteParams::default(), PatchParams::default());
        for number in numbers.clone() {
            let clusters = Api::<Cluster>::namespaced(self.client.clone(), &self.namespace(number));
            request(clusters.delete(&name(number), &now)).await?;
            // The simulated sidecar takes no final backup.
            let release = Patch::Merge(json!({"metadata": {"finalizers": null}}));
            drop(request(clusters.patch(&name(number), &params, &release)).await);
        }
        let selector = format!(
            "{} in ({})",
            api::names::labels::CLUSTER,
            numbers.map(name).collect::<Vec<_>>().join(",")
        );
        for kind in
            ["pods", "pvc", "deploy", "svc", "cm", "secrets", "pdb", "endpointslices", "etcdbackup"]
        {
            server
                .kubectl(
                    &["delete", kind, "--all-namespaces", "--wait=false", "--selector", &selector],
                    "",
                )
                .await?;
        }
        Ok(())
    }
}

/// Waits until so many clusters are ready and have healthy backups.
pub(super) async fn healthy(operator: &mut Operator, clusters: u16) -> Result<()> {
    let (mut most, mut since) = (0.0, Instant::now());
    loop {
        let metrics = operator.metrics().await?;
        let count =
            |condition: &str| sum(&metrics, "cluster_condition", &[condition, r#"status="True""#]);
        let (ready, backed_up) = (count(r#""Ready""#), count(r#""BackupHealthy""#));
        if ready.min(backed_up) >= f64::from(clusters) {
            return Ok(());
        }
        if ready + backed_up > most {
            (most, since) = (ready + backed_up, Instant::now());
        }
        ensure!(
            since.elapsed() < LIMIT,
            "{ready} of {clusters} clusters are ready, and {backed_up} have backups"
        );
        tokio::time::sleep(POLL).await;
    }
}
