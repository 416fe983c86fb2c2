//! A namespace for one scenario.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use api::resources::Cluster;
use futures::future::LocalBoxFuture;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{Namespace, Pod, ServiceAccount};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::{Value, json};

use super::{
    cluster::TestCluster,
    dump,
    feature::Features,
    messages, operator,
    pod::node_of,
    stalls,
    wait::{Poll, TIMEOUT, request, until},
};
use crate::localkube::{LocalKube, ProcessFault, node::QUIET};

/// The variable that repeats a scenario's random choices, though not their timing.
const SEED: &str = "SCENARIO_SEED";

/// The namespace of one scenario.
pub struct Sandbox {
    /// A client with the administrator's rights.
    pub client: Client,
    /// The local Kubernetes, to inject faults.
    pub kube: LocalKube,
    namespace: String,
    began: Instant,
    features: Features,
}

impl Sandbox {
    /// Runs `scenario` in a new namespace whose name contains `name`, with the operator deployed. Afterwards
    /// the namespace is deleted; after a failure its contents are printed first.
    pub async fn run(name: &str, scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>) -> Result<()> {
        let kube = LocalKube::attach().context("the scenarios run on the local Kubernetes")?;
        let client = client().await?;
        operator::ensure_deployed(&kube, &client).await.context("deploying the operator")?;
        Self::run_in(kube, client, name, scenario).await
    }

    /// As [`Sandbox::run`], for changes that succeed without a person: no Cluster may ever be `Stalled`.
    pub async fn run_unaided(
        name: &str,
        scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>,
    ) -> Result<()> {
        Self::run(name, async |sandbox| sandbox.never_stalled(scenario(sandbox)).await).await
    }

    /// Runs `steps`, and fails if a Cluster of this namespace is `Stalled` at any moment meanwhile.
    pub fn never_stalled<'a, T: 'a>(
        &self,
        steps: impl Future<Output = Result<T>> + 'a,
    ) -> LocalBoxFuture<'a, Result<T>> {
        Box::pin(stalls::forbid(self.api(), Box::pin(steps)))
    }

    /// Runs one step of a scenario that shows several features. A failure names the feature.
    pub fn feature<'a, T: 'a>(
        &'a self,
        name: &'a str,
        step: impl Future<Output = Result<T>> + 'a,
    ) -> LocalBoxFuture<'a, Result<T>> {
        let step = self.features.show(name, Box::pin(step));
        Box::pin(async move {
            self.say(&format!("== {name}"));
            step.await
        })
    }

    /// As [`Sandbox::run`], without deploying the operator that all scenarios share.
    pub async fn run_without_operator(
        name: &str,
        scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>,
    ) -> Result<()> {
        let kube = LocalKube::attach().context("this runs on the local Kubernetes")?;
        let client = client().await?;
        Self::run_in(kube, client, name, scenario).await
    }

    async fn run_in(
        kube: LocalKube,
        client: Client,
        name: &str,
        scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>,
    ) -> Result<()> {
        seed_random_choices()?;
        let sandbox = Self::create(kube, client, name).await?;
        Box::pin(sandbox.run_and_delete(scenario)).await
    }

    /// Runs `steps` with the sandbox of a second namespace, which they must create. It is then deleted like this one.
    pub async fn beside(
        &self,
        namespace: &str,
        steps: impl AsyncFnOnce(&Sandbox) -> Result<()>,
    ) -> Result<()> {
        let other = Self {
            client: self.client.clone(),
            kube: self.kube.clone(),
            namespace: namespace.to_owned(),
            began: self.began,
            features: Features::default(),
        };
        Box::pin(other.run_and_delete(steps)).await
    }

    async fn run_and_delete(
        &self,
        scenario: impl AsyncFnOnce(&Sandbox) -> Result<()>,
    ) -> Result<()> {
        let steps = Box::pin(scenario(self));
        let outcome = Box::pin(messages::record(&self.client, &self.namespace, steps)).await;
        let outcome = outcome.map_err(|error| self.features.blame(error));
        if let Err(error) = &outcome {
            eprintln!("failed after {:?}: {error:#}", self.began.elapsed());
            dump::print(&self.kube, &self.namespace, self.began.elapsed()).await;
        }
        self.delete().await?;
        outcome
    }

    async fn create(kube: LocalKube, client: Client, name: &str) -> Result<Self> {
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let mut namespace = Namespace::default();
        namespace.metadata.generate_name = Some(format!("t-{name}-"));
        let made = request(namespaces.create(&PostParams::default(), &namespace)).await?;
        let namespace = made.name_any();
        let features = Features::default();
        let sandbox = Self { client, kube, namespace, began: Instant::now(), features };
        // Kubernetes admits no pod before this account exists.
        let accounts: Api<ServiceAccount> = sandbox.api();
        until("the namespace's service account", TIMEOUT, async || {
            let there = request(accounts.get_opt("default")).await?.is_some();
            Ok(Poll::ready_if(there, || "none".into()))
        })
        .await?;
        Ok(sandbox)
    }

    async fn delete(&self) -> Result<()> {
        let namespaces: Api<Namespace> = Api::all(self.client.clone());
        let params = DeleteParams::default();
        let deleting = async {
            match namespaces.delete(&self.namespace, &params).await {
                // The scenario itself has deleted the namespace.
                Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
                deleted => deleted.map(drop),
            }
        };
        request(deleting).await.context("deleting the scenario's namespace")
    }

    /// The name of the namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// An owner reference to the namespace, for cluster-scoped objects that are to be deleted with it.
    pub async fn owner(&self) -> Result<Value> {
        let (namespaces, name): (Api<Namespace>, _) =
            (Api::all(self.client.clone()), &self.namespace);
        let uid = request(namespaces.get(name)).await?.uid().context("the namespace has no UID")?;
        Ok(json!({"apiVersion": "v1", "kind": "Namespace", "name": name, "uid": uid}))
    }

    /// The API of one kind in this namespace.
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Applies a Cluster with this spec. Unless the spec says where its pods run, the members and the sidecar keep off
    /// node n3, on which faults are injected.
    ///
    /// TLS, volumes and the change log are off unless the spec names them, because each costs CPU time.
    pub async fn cluster(&self, name: &str, spec: Value) -> Result<TestCluster> {
        self.cluster_with_defaults(name, crate::opt_out::where_omitted(&spec)).await
    }

    /// The same as [`Self::cluster`], but with the product's defaults.
    pub async fn cluster_with_defaults(&self, name: &str, mut spec: Value) -> Result<TestCluster> {
        let pod = spec.as_object_mut().map(|fields| fields.entry("pod").or_insert(json!({})));
        if let Some(Value::Object(pod)) = pod
            && ["nodeSelector", "affinity", "antiAffinity"].iter().all(|it| !pod.contains_key(*it))
        {
            pod.insert("nodeSelector".into(), json!({QUIET.0: QUIET.1}));
        }
        let api = self.api();
        TestCluster::apply(self.client.clone(), api, &self.namespace, name, &spec).await
    }

    /// A Cluster that something else has created in this namespace.
    pub async fn existing_cluster(&self, name: &str) -> Result<TestCluster> {
        let api: Api<Cluster> = self.api();
        let there = request(api.get(name)).await?;
        TestCluster::of(self.client.clone(), api, &self.namespace, &there)
    }

    /// Kills the first container of one running pod with these labels, chosen by chance. The kubelet starts it again.
    /// Returns the pod; none if no such pod runs.
    pub async fn kill_process(&self, labels: &str) -> Result<Option<Pod>> {
        let chosen = ListParams::default().labels(labels);
        let mut pods = request(self.api::<Pod>().list(&chosen)).await?.items;
        fastrand::shuffle(&mut pods);
        for pod in pods {
            let container = pod.spec.as_ref().and_then(|spec| spec.containers.first());
            let (Ok(node), Some(uid), Some(container)) = (node_of(&pod), pod.uid(), container)
            else {
                continue;
            };
            let kill = self.kube.container_process(node, &uid, &container.name, ProcessFault::Kill);
            // This fails if the container does not run at this moment.
            if kill.await.is_ok() {
                self.say(&format!("{} is killed", pod.name_any()));
                return Ok(Some(pod));
            }
        }
        Ok(None)
    }

    /// Writes a Secret with a user of etcd.
    pub async fn put_user(&self, secret: &str, user: &str, password: &str) -> Result<()> {
        let secret = serde_json::json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/basic-auth",
            "metadata": {"name": secret}, "stringData": {"username": user, "password": password},
        });
        self.kubectl(&["apply", "-f", "-"], &secret.to_string()).await.map(drop)
    }

    /// kubectl in this namespace, with `input` on its stdin.
    pub async fn kubectl(&self, args: &[&str], input: &str) -> Result<String> {
        let args = [&["--namespace", &self.namespace], args].concat();
        Ok(self.kube.kubectl().run_with_input(&args, input).await?)
    }

    /// Runs etcdctl in a member's pod. `target` is the pod's name or `service/NAME`.
    pub async fn etcdctl(&self, target: &str, args: &[&str]) -> Result<String> {
        let exec = ["exec", target, "-c", "etcd", "--", "etcdctl"];
        // A login hashes the password, which can exceed etcdctl's timeouts on a busy machine.
        let timeouts = ["--dial-timeout=20s", "--command-timeout=20s"];
        self.kubectl(&[&exec[..], &timeouts, args].concat(), "").await
    }

    /// Runs `kubectl etcd` in the namespace, and returns its standard output.
    pub async fn plugin(&self, args: &[&str]) -> Result<String> {
        let output = crate::plugin::run(&self.namespace, args).await?;
        self.say(&format!("$ kubectl etcd {}\n{output}", args.join(" ")));
        Ok(output)
    }

    /// The time since the namespace was created.
    pub fn age(&self) -> Duration {
        self.began.elapsed()
    }

    /// Prints a line with the time, for the output of a failed scenario.
    pub fn say(&self, what: &str) {
        eprintln!("{:6.1} s  {what}", self.began.elapsed().as_secs_f64());
    }
}

/// Seeds this thread's `fastrand`, and prints how to repeat its choices.
fn seed_random_choices() -> Result<()> {
    let seed = match std::env::var(SEED) {
        Ok(text) => text.parse().with_context(|| format!("{SEED} must be a number"))?,
        Err(_) => fastrand::u64(..),
    };
    fastrand::seed(seed);
    eprintln!("random choices: {SEED}={seed}");
    Ok(())
}

/// A client for the Kubernetes that `KUBECONFIG` names. Without that variable the client would use
/// `~/.kube/config`, which may name a user's own cluster.
async fn client() -> Result<Client> {
    std::env::var_os("KUBECONFIG").context(
        "KUBECONFIG is not set: run this inside the local Kubernetes with `cargo xtask kube exec`",
    )?;
    Client::try_default().await.context("connecting to Kubernetes")
}
