//! An operator that one scenario may kill, stop and scale.
//!
//! ```text
//! t-NAME-xxxxx             the sandbox: the clusters, and a Lease that keeps the shared operator out
//! t-NAME-xxxxx-operator    `deploy/operator`, limited to the sandbox: the replicas, their Lease and their CA
//! ```
//!
//! The shared operator takes a namespace over at most 20 seconds after the Lease there is released, expired or deleted.
//! It would then do the work of an operator that is down. So the replicas elect their leader in another namespace, and
//! nothing touches the Lease in the sandbox.

use anyhow::{Context, Result, ensure};
use api::resources::Cluster;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::names::{MANAGER, own_operator_namespace};
use super::namespaced_operator::{Images, configure, set, set_namespace};
use super::operator::{NAME, apply_all, render};
use super::pod::{is_ready, node_of};
use super::replicas::{Replicas, summary};
use super::sandbox::Sandbox;
use super::wait::{Poll, TIMEOUT, request, until};
use crate::localkube::node::QUIET;
use crate::localkube::{ProcessFault, workspace};

/// The operator of one sandbox, with the rights of the shared operator. It is deleted after the sandbox.
pub struct OwnOperator<'a> {
    sandbox: &'a Sandbox,
    namespace: String,
}

impl<'a> OwnOperator<'a> {
    /// Deploys one replica, and waits until it leads. The sandbox must not have a cluster yet.
    pub async fn deploy(sandbox: &'a Sandbox) -> Result<Self> {
        Self::deploy_with(sandbox, &[]).await
    }

    /// As [`OwnOperator::deploy`], with more environment variables.
    pub async fn deploy_with(sandbox: &'a Sandbox, variables: &[(&str, String)]) -> Result<Self> {
        Box::pin(keep_shared_operator_out(sandbox)).await?;
        let manifests = Box::pin(manifests(sandbox, variables)).await?;
        Box::pin(apply_all(&sandbox.kube, &manifests)).await?;
        let operator = Self { sandbox, namespace: own_operator_namespace(sandbox.namespace()) };
        Box::pin(operator.leader()).await?;
        Ok(operator)
    }

    /// The namespace of the operator's pods and Lease.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Runs kubectl in the operator's namespace.
    pub async fn kubectl(&self, args: &[&str]) -> Result<String> {
        let args = [&["--namespace", &self.namespace], args].concat();
        Ok(self.sandbox.kube.kubectl().run(&args).await?)
    }

    /// The operator's pods. Pods that are being deleted are among them.
    pub async fn pods(&self) -> Result<Vec<Pod>> {
        self.replicas().pods().await
    }

    /// Waits for a ready replica that holds the Lease, and returns its pod.
    pub async fn leader(&self) -> Result<Pod> {
        self.replicas().leader().await
    }

    /// The holder of the Lease. Empty if it has no holder, or if there is no Lease.
    pub async fn lease_holder(&self) -> Result<String> {
        self.replicas().lease_holder().await
    }

    /// The UID of the Lease.
    pub async fn lease_uid(&self) -> Result<String> {
        request(self.leases().get(NAME)).await?.uid().context("the Lease has no UID")
    }

    /// Stops, continues or kills the process of a replica.
    pub async fn fault(&self, pod: &Pod, fault: ProcessFault) -> Result<()> {
        let is_own = pod.namespace().as_ref() == Some(&self.namespace);
        ensure!(is_own, "{} is not a replica of this operator", pod.name_any());
        let uid = pod.uid().context("the pod has no UID")?;
        Ok(self.sandbox.kube.container_process(node_of(pod)?, &uid, NAME, fault).await?)
    }

    /// Kills the leader with SIGKILL, and returns the name of its pod. Also deletes the pod and releases the Lease, so
    /// that the next leader waits neither for the kubelet's back-off nor for the Lease to expire.
    pub async fn crash(&self) -> Result<String> {
        let pod = Box::pin(self.leader()).await?;
        let name = pod.name_any();
        Box::pin(self.fault(&pod, ProcessFault::Kill)).await?;
        let pods: Api<Pod> = Api::namespaced(self.sandbox.client.clone(), &self.namespace);
        Box::pin(request(pods.delete(&name, &DeleteParams::default().grace_period(0)))).await?;
        Box::pin(self.release_lease_of(&name)).await?;
        Ok(name)
    }

    async fn release_lease_of(&self, replica: &str) -> Result<()> {
        let leases = self.leases();
        let lease = request(leases.get(NAME)).await?;
        if lease.spec.and_then(|spec| spec.holder_identity).as_deref() != Some(replica) {
            return Ok(());
        }
        let patch = Patch::Merge(json!({
            "metadata": {"resourceVersion": lease.metadata.resource_version},
            "spec": {
                "holderIdentity": null, "acquireTime": null, "renewTime": null,
                "leaseDurationSeconds": null,
            },
        }));
        request(async {
            match leases.patch(NAME, &PatchParams::default(), &patch).await {
                // Another replica has taken the Lease.
                Err(kube::Error::Api(status)) if status.is_conflict() => Ok(()),
                released => released.map(drop),
            }
        })
        .await
    }

    /// Runs `body` while the operator is scaled to zero, and then scales it up again.
    pub async fn without<T>(&self, body: impl AsyncFnOnce() -> Result<T>) -> Result<T> {
        self.without_after(async || Ok(()), async |()| body().await).await
    }

    /// As [`OwnOperator::without`], but runs `prelude` first and scales the operator down as soon as that returns.
    pub async fn without_after<P, T>(
        &self,
        prelude: impl AsyncFnOnce() -> Result<P>,
        body: impl AsyncFnOnce(P) -> Result<T>,
    ) -> Result<T> {
        let scale = Box::pin(request(self.deployments().get_scale(NAME))).await?;
        let replicas = scale.spec.and_then(|spec| spec.replicas).unwrap_or_default();
        let before = Box::pin(prelude()).await?;
        Box::pin(self.scale(0)).await?;
        let outcome = Box::pin(body(before)).await?;
        Box::pin(self.scale(replicas)).await.context("scaling the operator up again")?;
        Ok(outcome)
    }

    /// Scales the operator, and waits until it has exactly this many pods, all ready.
    pub async fn scale(&self, replicas: i32) -> Result<()> {
        let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        request(self.deployments().patch_scale(NAME, &PatchParams::default(), &patch)).await?;
        until(&format!("{replicas} replicas of the operator"), TIMEOUT, async || {
            let pods = self.pods().await?;
            let all = usize::try_from(replicas) == Ok(pods.len()) && pods.iter().all(is_ready);
            Ok(Poll::ready_if(all, || summary(&pods)))
        })
        .await
    }

    fn replicas(&self) -> Replicas {
        Replicas::of(&self.sandbox.client, &self.namespace)
    }

    fn deployments(&self) -> Api<Deployment> {
        Api::namespaced(self.sandbox.client.clone(), &self.namespace)
    }

    fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.sandbox.client.clone(), &self.namespace)
    }
}

/// Makes the shared operator leave the sandbox alone until it is deleted, with a Lease that outlasts every scenario.
pub async fn keep_shared_operator_out(sandbox: &Sandbox) -> Result<()> {
    // The shared operator remembers for a minute that the namespace of a cluster had no Lease.
    let clusters = request(sandbox.api::<Cluster>().list(&ListParams::default())).await?;
    ensure!(clusters.items.is_empty(), "the shared operator already manages a cluster here");
    let lease = Patch::Apply(json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": NAME},
        "spec": {"holderIdentity": "the-scenario", "leaseDurationSeconds": 24 * 60 * 60},
    }));
    request(sandbox.api::<Lease>().patch(NAME, &PatchParams::apply(MANAGER), &lease)).await?;
    Ok(())
}

/// `deploy/operator`, with names that do not clash with those of the shared operator.
async fn manifests(sandbox: &Sandbox, variables: &[(&str, String)]) -> Result<Vec<Value>> {
    let (namespace, owner) = (own_operator_namespace(sandbox.namespace()), sandbox.owner().await?);
    let variables = [&[("WATCH_NAMESPACE", sandbox.namespace().to_owned())], variables].concat();
    let mut manifests = render(&sandbox.kube, &workspace().join("deploy/operator")).await?;
    for manifest in &mut manifests {
        let is_cluster_scoped = manifest.pointer("/metadata/namespace").is_none();
        set_namespace(manifest, &namespace);
        if is_cluster_scoped {
            let labels = manifest.pointer("/metadata/labels").cloned().unwrap_or(json!({}));
            let metadata = json!({"name": namespace, "labels": labels, "ownerReferences": [owner]});
            set(manifest, "metadata", metadata);
            if let Some(role) = manifest.get_mut("roleRef") {
                set(role, "name", json!(namespace));
            }
        } else if manifest.get("kind") == Some(&"Deployment".into()) {
            configure_deployment(manifest, &variables)?;
        }
    }
    Ok(manifests)
}

fn configure_deployment(deployment: &mut Value, variables: &[(&str, String)]) -> Result<()> {
    let spec = deployment.get_mut("spec").context("the Deployment has no spec")?;
    set(spec, "replicas", json!(1));
    let pod = spec.pointer_mut("/template/spec").context("the Deployment has no pod template")?;
    set(pod, "nodeSelector", json!({QUIET.0: QUIET.1}));
    let container = pod.pointer_mut("/containers/0").context("the pod has no container")?;
    configure(container, &Images::tagged("dev"), variables)?;
    // With the default period, a new leader could work for ten seconds before a scenario can kill it.
    let probe = container.get_mut("readinessProbe").context("there is no readiness probe")?;
    set(probe, "periodSeconds", json!(1));
    Ok(())
}
