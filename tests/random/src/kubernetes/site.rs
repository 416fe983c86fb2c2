//! The namespace and its operator, which stand for a whole Kubernetes.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams},
};
use serde_json::json;
use tests::{
    localkube::{layout::PROVISIONER, workspace},
    scenario::{
        Poll, Sandbox, TIMEOUT,
        namespaced_operator::{self, Images},
        request, until,
    },
};

use super::objects::{BACKUP, CLUSTER, Objects, POD, text};

const SIDECAR: &str = "etcd-backup-sidecar";

pub struct Site<'a> {
    pub sandbox: &'a Sandbox,
    pub binaries: Option<&'a Path>,
    /// The address at which programs ask about their fault points.
    pub points: String,
}

impl Site<'_> {
    /// Creates a second storage class, and deploys the operator. A release brings its own manifests.
    pub async fn install(&self) -> Result<()> {
        let owner = self.sandbox.owner().await?;
        let class = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": PROVISIONER,
            "metadata": {"name": self.sandbox.namespace(), "ownerReferences": [owner]},
        });
        self.sandbox.kubectl(&["create", "-f", "-"], &class.to_string()).await?;
        let release = self.binaries.filter(|folder| folder.join("deploy").is_dir());
        let manifests = release.map_or_else(workspace, Path::to_owned);
        let images = Images::tagged(&tag(self.binaries));
        let asks = ("ETCD_FAULT_POINT", self.points.clone());
        let deployed =
            namespaced_operator::deploy_from(self.sandbox, &manifests, &images, &[asks]).await;
        deployed.context("deploying the operator")
    }

    /// Whether the operator knows `enabled: false`. Up to release 0.1.2, an omitted field was off.
    pub fn knows_opt_out(&self) -> bool {
        let crd = self.binaries.map(|it| it.join("deploy/crds/clusters.etcd.coreos.com.yaml"));
        let crd = crd.and_then(|path| std::fs::read_to_string(path).ok());
        crd.is_none_or(|it| it.contains("whenDeleted"))
    }

    /// The binary with the command `export`.
    pub fn exporter(&self) -> Result<PathBuf> {
        Ok(match self.binaries {
            Some(folder) => folder.join(SIDECAR),
            None => std::env::current_exe()?.with_file_name(SIDECAR),
        })
    }

    /// Deletes the namespace without grace periods and finalizers. Creates it again, with only a new operator.
    pub async fn replace(&self) -> Result<()> {
        let name = self.sandbox.namespace();
        let objects = Objects::of(self.sandbox);
        let namespaces: Api<Namespace> = Api::all(self.sandbox.client.clone());
        request(namespaces.delete(name, &DeleteParams::default())).await?;
        until("the end of the namespace", TIMEOUT, async || {
            for pod in objects.list(POD, "").await? {
                objects.delete(POD, text(&pod["metadata"]["name"])).await?;
            }
            for kind in [CLUSTER, BACKUP] {
                for object in objects.list(kind, "").await? {
                    let released = json!({"metadata": {"finalizers": null}});
                    objects.merge(kind, text(&object["metadata"]["name"]), released).await?;
                }
            }
            let Some(left) = request(namespaces.get_opt(name)).await? else {
                return Ok(Poll::Ready(()));
            };
            // Without a change, Kubernetes looks at the namespace again only after minutes.
            let round = (self.sandbox.age().as_secs() / 3).to_string();
            let change = Patch::Merge(json!({"metadata": {"annotations": {"round": round}}}));
            request(namespaces.patch(name, &PatchParams::default(), &change)).await?;
            Ok(Poll::Pending(format!("{:?}", left.status)))
        })
        .await?;
        // The garbage collector would otherwise race with the new operator's installation.
        let owned =
            ["delete", "clusterrole,clusterrolebinding,storageclass", name, "--ignore-not-found"];
        self.sandbox.kubectl(&owned, "").await?;
        self.sandbox.kubectl(&["create", "namespace", name], "").await?;
        self.install().await
    }
}

/// The tag of the image that `cargo xtask images` makes, or of the one with these binaries.
pub fn tag(binaries: Option<&Path>) -> String {
    let folder = binaries.and_then(Path::file_name).map(|name| name.to_string_lossy());
    folder.map_or_else(|| "dev".to_owned(), |name| name.trim_start_matches("release-").to_owned())
}
