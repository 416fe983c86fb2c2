//! A namespace of this program, and the clusters in it.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::resources::{Backup, BackupPhase, CLUSTER_KIND, Cluster, GROUP, VERSION};
use futures::StreamExt;
use k8s_openapi::api::core::v1::{Namespace as Object, Pod, ServiceAccount};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::runtime::WatchStreamExt;
use kube::runtime::wait::{await_condition, conditions::is_deleted};
use kube::runtime::watcher::watch_object;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::calls::within;

/// The label of namespaces that this program may delete.
const MADE_BY: &str = "etcd.coreos.com/made-by";
const MANAGER: &str = "etcd-operator-xtask";
/// Time limit of a deletion. Members end within seconds, unless their node is away.
const REMOVAL: Duration = Duration::from_mins(4);
/// The annotation that is changed during a deletion, and how often.
const ROUND: &str = "etcd.coreos.com/deletion-round";
const CHECK_AGAIN: Duration = Duration::from_secs(3);

/// A namespace that this program has created.
#[derive(Clone)]
pub(crate) struct Namespace {
    client: Client,
    name: String,
}

impl Namespace {
    /// Creates the namespace, and first deletes one that a killed run has left.
    pub(crate) async fn create(client: &Client, name: &str) -> Result<Self> {
        let all: Api<Object> = Api::all(client.clone());
        Self::existing(client, name).delete().await?;
        let metadata = json!({"name": name, "labels": {MADE_BY: MANAGER}});
        let new: Object = serde_json::from_value(json!({ "metadata": metadata }))?;
        within("creating a namespace", all.create(&PostParams::default(), &new)).await?;
        let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), name);
        // Kubernetes refuses pods until this account exists.
        let there = await_condition(accounts, "default", |account: Option<&ServiceAccount>| {
            account.is_some()
        });
        within("waiting for the namespace's service account", there).await?;
        Ok(Self::existing(client, name))
    }

    /// A namespace that this program may have created earlier.
    pub(crate) fn existing(client: &Client, name: &str) -> Self {
        Self { client: client.clone(), name: name.to_owned() }
    }

    /// Lets this program delete a namespace that it has created through another command.
    pub(crate) async fn claim(&self) -> Result<()> {
        let all: Api<Object> = Api::all(self.client.clone());
        let label = Patch::Merge(json!({"metadata": {"labels": {MADE_BY: MANAGER}}}));
        let params = PatchParams::default();
        within("labeling the namespace", all.patch(&self.name, &params, &label)).await.map(drop)
    }

    /// The API of one kind in this namespace.
    pub(crate) fn all<K>(&self) -> Api<K>
    where
        K: kube::Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.name)
    }

    /// Creates or changes a cluster. Fields of an earlier call that this spec does not have are removed. The cluster has
    /// TLS, volumes and a change log only if the spec names them.
    pub(crate) async fn apply_spec(&self, cluster: &str, spec: &Value) -> Result<()> {
        self.apply_as_written(cluster, &::tests::opt_out::where_omitted(spec)).await
    }

    /// As [`Namespace::apply_spec`], but leaves what the spec omits to the operator.
    pub(crate) async fn apply_as_written(&self, cluster: &str, spec: &Value) -> Result<()> {
        let wanted = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"),
            "kind": CLUSTER_KIND,
            "metadata": {"name": cluster},
            "spec": spec,
        });
        let params = PatchParams::apply(MANAGER).force();
        let clusters: Api<Cluster> = self.all();
        within("applying the cluster", clusters.patch(cluster, &params, &Patch::Apply(&wanted)))
            .await?;
        Ok(())
    }

    /// Watches a cluster until `is_so` holds. Passes each new message of the status to `on_message`.
    pub(crate) async fn until(
        &self,
        cluster: &str,
        limit: Duration,
        mut on_message: impl FnMut(&str),
        is_so: impl Fn(&Cluster) -> bool,
    ) -> Result<Cluster> {
        let mut last: Option<String> = None;
        let following = async {
            let mut seen = watch_object(self.all::<Cluster>(), cluster).default_backoff().boxed();
            while let Some(there) = seen.next().await {
                // The back-off restarts a watch that ended with an error.
                let Ok(Some(there)) = there else { continue };
                let status = there.status.as_ref();
                let message = status.and_then(|status| status.message.clone()).unwrap_or_default();
                if last.as_ref().is_some_and(|last| *last != message) {
                    on_message(&message);
                }
                last = Some(message);
                if is_so(&there) {
                    return Ok(there);
                }
            }
            bail!("the watch of the cluster ended")
        };
        let outcome = tokio::time::timeout(limit, following).await;
        outcome.with_context(|| {
            let last = last.filter(|last| !last.is_empty());
            let last = last.unwrap_or_else(|| "none; is the operator running?".to_owned());
            format!("cluster {cluster} is not as expected after {limit:?}; its message: {last}")
        })?
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The pods of a cluster's members.
    pub(crate) async fn member_pods(&self, cluster: &str) -> Result<Vec<Pod>> {
        use api::names::labels::{APP, APP_ETCD, CLUSTER};
        // The sidecar's pod has the cluster's label too.
        let selector = format!("{APP}={APP_ETCD},{CLUSTER}={cluster}");
        let params = ListParams::default().labels(&selector);
        let pods: Api<Pod> = self.all();
        Ok(within("listing the members' pods", pods.list(&params)).await?.items)
    }

    /// Creates a `Backup` of a cluster.
    pub(crate) async fn back_up(&self, cluster: &str, name: &str) -> Result<()> {
        let wanted = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"),
            "kind": "Backup",
            "metadata": {"name": name},
            "spec": {"clusterName": cluster},
        });
        let (all, new): (Api<Backup>, _) = (self.all(), serde_json::from_value(wanted)?);
        within("asking for a backup", all.create(&PostParams::default(), &new)).await.map(drop)
    }

    /// The backups of a cluster that are stored.
    pub(crate) async fn stored(&self, cluster: &str) -> Result<Vec<Backup>> {
        let all: Api<Backup> = self.all();
        let listed = within("listing backups", all.list(&ListParams::default())).await?;
        let is_stored = |backup: &Backup| {
            let phase = backup.status.as_ref().and_then(|status| status.phase);
            backup.spec.cluster_name == cluster
                && matches!(phase, Some(BackupPhase::Stored | BackupPhase::Verified))
        };
        Ok(listed.items.into_iter().filter(is_stored).collect())
    }

    /// Deletes the clusters and waits until they are gone. Each takes a final backup first, which needs the
    /// other objects of the namespace.
    pub(crate) async fn delete_clusters(&self) -> Result<usize> {
        let all: Api<Cluster> = self.all();
        let there = within("listing clusters", all.list(&ListParams::default())).await?.items;
        for cluster in &there {
            let now = DeleteParams::background();
            within("deleting a cluster", all.delete(&cluster.name_any(), &now)).await?;
        }
        for cluster in &there {
            let (name, uid) = (cluster.name_any(), cluster.uid().unwrap_or_default());
            let gone = await_condition(all.clone(), &name, is_deleted(&uid));
            let waited = Box::pin(tokio::time::timeout(REMOVAL, gone)).await;
            waited.with_context(|| format!("cluster {name} is not gone after {REMOVAL:?}"))??;
        }
        Ok(there.len())
    }

    /// Deletes the namespace with everything in it, and waits until it is gone.
    pub(crate) async fn delete(self) -> Result<()> {
        let all: Api<Object> = Api::all(self.client.clone());
        let Some(there) = within("reading a namespace", all.get_opt(&self.name)).await? else {
            return Ok(());
        };
        if there.labels().get(MADE_BY).map(String::as_str) != Some(MANAGER) {
            bail!("the namespace {} was not created by this program; delete it by hand", self.name);
        }
        let now = DeleteParams::default();
        within("deleting the namespace", all.delete(&self.name, &now)).await?;
        let uid = there.uid().unwrap_or_default();
        let gone = async {
            tokio::select! {
                gone = await_condition(all.clone(), &self.name, is_deleted(&uid)) => gone,
                never = keep_changing(&all, &self.name) => match never {},
            }
        };
        let waited = Box::pin(tokio::time::timeout(REMOVAL, gone)).await;
        waited.with_context(|| {
            format!("namespace {} is not gone after {REMOVAL:?}; see what is left in it", self.name)
        })??;
        Ok(())
    }
}

/// Kubernetes checks a namespace that is being deleted again after half of its pods' longest grace period, which is
/// minutes for a sidecar, or when the namespace changes.
async fn keep_changing(all: &Api<Object>, name: &str) -> ! {
    let params = PatchParams::default();
    let mut round = 0_u32;
    loop {
        tokio::time::sleep(CHECK_AGAIN).await;
        round += 1;
        let change = Patch::Merge(json!({"metadata": {"annotations": {ROUND: round.to_string()}}}));
        // The namespace may be gone by now.
        drop(within("annotating the namespace", all.patch(name, &params, &change)).await);
    }
}
