//! A cluster under test: its object, its pods, its etcd.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::names::labels;
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Phase, Role};
use etcd::{Endpoint, MemberClient, MemberList, Timeouts, Tls, User};
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::names::MANAGER;
use super::pod::{ip_of, is_ready, node_of};
use super::wait::{Poll, TIMEOUT, request, until};
use crate::localkube::{LocalKube, ProcessFault};

/// The container of etcd in a member's pod.
const ETCD: &str = "etcd";

/// The flags with which etcdctl in a member's pod connects to that member, if the cluster uses TLS.
pub const ETCDCTL_TLS_FLAGS: [&str; 4] = [
    "--endpoints=https://localhost:2379",
    "--cacert=/etc/etcdtls/member/server-tls/ca.crt",
    "--cert=/etc/etcdtls/member/server-tls/client.crt",
    "--key=/etc/etcdtls/member/server-tls/client.key",
];

/// An affinity that keeps pods off one node.
pub fn away_from(node: &str) -> Value {
    let expression =
        json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [node]});
    json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [expression]}]
    }}})
}

/// An affinity that prefers one node.
pub fn preferring(node: &str) -> Value {
    let expression = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
    json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
        {"weight": 100, "preference": {"matchExpressions": [expression]}}
    ]}})
}

/// How the scenario connects to members.
#[derive(Clone)]
enum Access {
    Plain(Option<Box<User>>),
    /// With the certificate in this Secret.
    Tls(String),
    /// With or without TLS, as the connection Secret says at that moment.
    ByConnectionSecret,
}

/// A cluster under test. Cheap to clone.
#[derive(Clone)]
pub struct TestCluster {
    api: Api<Cluster>,
    pods: Api<Pod>,
    secrets: Api<Secret>,
    access: Access,
    /// The name of the object.
    pub name: String,
    /// The UID of the object.
    pub uid: String,
}

/// A cluster whose object, pods and etcd all say that it is ready.
pub struct ReadyCluster {
    /// The status of the object.
    pub status: ClusterStatus,
    /// etcd's member list: all are voters, and each has a pod.
    pub list: MemberList,
    /// The members' pods in the order of their names, all Ready.
    pub pods: Vec<Pod>,
}

impl ReadyCluster {
    /// The names of the members.
    pub fn names(&self) -> BTreeSet<String> {
        self.list.members.iter().map(|member| member.name.clone()).collect()
    }

    /// The leader's pod.
    pub fn leader(&self) -> Result<&Pod> {
        self.of_role(Role::Leader)
    }

    /// The pod of the follower with the lowest number.
    pub fn follower(&self) -> Result<&Pod> {
        self.of_role(Role::Follower)
    }

    fn of_role(&self, role: Role) -> Result<&Pod> {
        let row = self.status.member_statuses.iter().find(|row| row.role == role);
        let name = &row.with_context(|| format!("the status names no {role:?}"))?.name;
        let pod = self.pods.iter().find(|pod| pod.name_any() == *name);
        pod.with_context(|| format!("{name} has no pod"))
    }
}

impl TestCluster {
    /// Applies a cluster of this spec.
    pub(super) async fn apply(
        client: Client,
        api: Api<Cluster>,
        namespace: &str,
        name: &str,
        spec: &Value,
    ) -> Result<Self> {
        let object = json!({
            "apiVersion": "etcd.coreos.com/v1beta1",
            "kind": "Cluster",
            "metadata": {"name": name},
            "spec": spec,
        });
        let params = PatchParams::apply(MANAGER).force().validation_strict();
        let made = request(api.patch(name, &params, &Patch::Apply(object))).await?;
        Self::of(client, api, namespace, &made)
    }

    /// The cluster of this object.
    pub(super) fn of(
        client: Client,
        api: Api<Cluster>,
        namespace: &str,
        object: &Cluster,
    ) -> Result<Self> {
        let name = object.name_any();
        let uid = object.uid().context("the API server gave no UID")?;
        let pods = Api::namespaced(client.clone(), namespace);
        let secrets = Api::namespaced(client, namespace);
        let client_tls = client_tls(&name, &serde_json::to_value(object.effective_spec())?);
        let access = client_tls.map_or(Access::Plain(None), Access::Tls);
        Ok(Self { api, pods, secrets, access, name, uid })
    }

    /// Reads the object.
    pub async fn get(&self) -> Result<Cluster> {
        let cluster = request(self.api.get(&self.name)).await?;
        ensure!(cluster.uid().as_deref() == Some(&self.uid), "another object has this name now");
        Ok(cluster)
    }

    /// Reads the status.
    pub async fn status(&self) -> Result<ClusterStatus> {
        Ok(self.get().await?.status.unwrap_or_default())
    }

    /// Patches fields of the spec. Settings for TLS, volumes or the change log also turn that on.
    pub async fn change(&self, mut spec: Value) -> Result<()> {
        for (parent, field) in crate::opt_out::DEFAULTS {
            if let Some(Value::Object(fields)) = spec.pointer_mut(&format!("{parent}/{field}")) {
                fields.entry("enabled").or_insert(Value::Null);
            }
        }
        let patch = Patch::Merge(json!({"spec": spec}));
        request(self.api.patch(&self.name, &PatchParams::default(), &patch)).await.map(drop)
    }

    /// Grows to this size, with `pod` as `spec.pod` for the new members. Running members keep their pods: this removes
    /// their annotation with the pod policy, and the operator does not compare such pods with the spec.
    pub async fn grow_elsewhere(&self, size: usize, pod: Value) -> Result<()> {
        let forget = json!({"metadata": {"annotations": {api::names::annotations::POLICY: null}}});
        for there in self.pods().await? {
            let (name, patch) = (there.name_any(), Patch::Merge(&forget));
            request(self.pods.patch(&name, &PatchParams::default(), &patch)).await?;
        }
        self.change(json!({"size": size, "pod": pod})).await
    }

    /// Deletes the object and does not wait.
    pub async fn delete(&self) -> Result<()> {
        let params = DeleteParams::background()
            .preconditions(Preconditions { uid: Some(self.uid.clone()), resource_version: None });
        request(self.api.delete(&self.name, &params)).await.map(drop)
    }

    /// The pods that the cluster owns, in the order of their names. Pods that are being deleted are among them, but
    /// node probes are not, since they never run.
    pub async fn pods(&self) -> Result<Vec<Pod>> {
        let no_probes = format!("{}!={}", labels::COMPONENT, labels::COMPONENT_NODE_PROBE);
        let listed = request(self.pods.list(&ListParams::default().labels(&no_probes))).await?;
        let owned = |pod: &Pod| pod.owner_references().iter().any(|owner| owner.uid == self.uid);
        let mut pods: Vec<Pod> = listed.items.into_iter().filter(owned).collect();
        pods.sort_by_key(ResourceExt::name_any);
        Ok(pods)
    }

    /// The pod of this name.
    pub async fn pod(&self, name: &str) -> Result<Pod> {
        let pods = self.pods().await?;
        pods.into_iter().find(|pod| pod.name_any() == name).context("there is no such pod")
    }

    /// Deletes a pod without a grace period.
    pub async fn kill(&self, pod: &Pod) -> Result<()> {
        let params = DeleteParams::default()
            .grace_period(0)
            .preconditions(Preconditions { uid: pod.uid(), resource_version: None });
        request(self.pods.delete(&pod.name_any(), &params)).await.map(drop)
    }

    /// Stops, continues or kills the etcd process of a member.
    pub async fn fault(&self, kube: &LocalKube, pod: &Pod, fault: ProcessFault) -> Result<()> {
        let uid = pod.uid().context("the pod has no UID")?;
        Ok(kube.container_process(node_of(pod)?, &uid, ETCD, fault).await?)
    }

    /// Drops all packets to a member's client port, or lets them through again. The peer port and the kubelet's
    /// probes are not affected.
    pub async fn black_hole(&self, kube: &LocalKube, pod: &Pod, is_dropping: bool) -> Result<()> {
        let uid = pod.uid().context("the pod has no UID")?;
        let ports: &[u16] = if is_dropping { &[api::names::ports::CLIENT] } else { &[] };
        Ok(kube.black_hole(node_of(pod)?, &uid, ETCD, ports).await?)
    }

    /// Waits for a status. The error shows the last status.
    pub async fn until(
        &self,
        what: &str,
        limit: Duration,
        is_so: impl Fn(&ClusterStatus) -> bool,
    ) -> Result<ClusterStatus> {
        until(&format!("{}: {what}", self.name), limit, async || {
            let status = self.status().await?;
            Ok(if is_so(&status) { Poll::Ready(status) } else { Poll::Pending(summary(&status)) })
        })
        .await
    }

    /// Waits for this phase.
    pub async fn phase(&self, phase: Phase) -> Result<ClusterStatus> {
        let what = format!("phase {}", phase.as_str());
        self.until(&what, TIMEOUT, |status| status.phase == Some(phase)).await
    }

    /// Waits until the condition of this type is True.
    pub async fn condition(&self, type_: &str) -> Result<Condition> {
        let what = format!("condition {type_}");
        self.condition_that(&what, |one| one.type_ == type_ && one.status == "True").await
    }

    /// Waits for a condition that `matches`.
    pub async fn condition_that(
        &self,
        what: &str,
        matches: impl Fn(&Condition) -> bool,
    ) -> Result<Condition> {
        let find =
            |status: &ClusterStatus| status.conditions.iter().find(|one| matches(one)).cloned();
        let status = self.until(what, TIMEOUT, |status| find(status).is_some()).await?;
        find(&status).context("the condition went away")
    }

    /// Waits until the cluster has `size` members: the status says so for the newest spec, etcd lists as many
    /// voters and no other member, each has a Ready pod, and there is no other pod.
    pub async fn ready(&self, size: usize) -> Result<ReadyCluster> {
        self.ready_within(size, TIMEOUT).await
    }

    /// As [`TestCluster::ready`], with another time limit.
    pub async fn ready_within(&self, size: usize, limit: Duration) -> Result<ReadyCluster> {
        let what = format!("{} with {size} members", self.name);
        until(&what, limit, async || {
            let cluster = self.get().await?;
            let status = cluster.status.as_ref().map_or_default(summary);
            Ok(match Box::pin(self.check_ready(cluster, size)).await {
                Ok(ready) => Poll::Ready(ready),
                Err(error) => Poll::Pending(format!("{error:#}; {status}")),
            })
        })
        .await
    }

    async fn check_ready(&self, cluster: Cluster, size: usize) -> Result<ReadyCluster> {
        let status = cluster.status.unwrap_or_default();
        ensure!(status.phase == Some(Phase::Running), "the phase is not Running");
        let is_new = status.observed_generation == cluster.metadata.generation;
        ensure!(is_new, "the status is not of the newest spec");
        let ready = status.ready.clone().unwrap_or_default();
        ensure!(ready == format!("{size}/{size}"), "{ready} are ready");
        let pods = self.pods().await?;
        let names: BTreeSet<String> = pods.iter().map(ResourceExt::name_any).collect();
        ensure!(pods.len() == size && pods.iter().all(is_ready), "the pods are {names:?}");
        let list = Box::pin(self.members()).await?;
        let members: BTreeSet<String> = list.members.iter().map(|one| one.name.clone()).collect();
        let learners = list.members.iter().filter(|member| member.is_learner).count();
        ensure!(members == names && learners == 0, "pods {names:?}, etcd {:?}", list.members);
        Ok(ReadyCluster { status, list, pods })
    }

    /// Connects to the member in a pod.
    pub async fn connect(&self, pod: &Pod) -> Result<MemberClient> {
        if let Some(secret) = Box::pin(self.certificate_secret()).await? {
            return self.connect_with(pod, &self.tls(&secret).await?).await;
        }
        let url = format!("http://{}:{}", ip_of(pod)?, api::names::ports::CLIENT);
        let endpoint = Endpoint { url, server_name: None };
        let timeouts = Timeouts::default();
        if let Access::Plain(Some(user)) = &self.access {
            return Ok(Box::pin(MemberClient::connect_as(&endpoint, None, user, &timeouts)).await?);
        }
        Ok(Box::pin(MemberClient::connect(&endpoint, &timeouts)).await?)
    }

    /// `None` if the next connection is plain.
    async fn certificate_secret(&self) -> Result<Option<String>> {
        match &self.access {
            Access::Plain(_) => Ok(None),
            Access::Tls(secret) => Ok(Some(secret.clone())),
            Access::ByConnectionSecret => {
                let secret = api::names::objects::connection(&self.name);
                let data = request(self.secrets.get(&secret)).await?.data.unwrap_or_default();
                let endpoints = data.get("endpoints").context("the Secret has no endpoints")?;
                Ok(endpoints.0.starts_with(b"https://").then_some(secret))
            }
        }
    }

    /// As [`TestCluster::connect`], with these certificates and not those in the Secrets.
    pub async fn connect_with(&self, pod: &Pod, tls: &Tls) -> Result<MemberClient> {
        let url = format!("https://{}:{}", ip_of(pod)?, api::names::ports::CLIENT);
        let namespace = pod.namespace().unwrap_or_default();
        let host = format!("{}.{}.{namespace}.svc", pod.name_any(), self.name);
        let endpoint = Endpoint { url, server_name: Some(host) };
        Ok(Box::pin(MemberClient::connect_tls(&endpoint, tls, &Timeouts::default())).await?)
    }

    /// The same cluster, with clients that present the operator's certificate. etcd treats these clients as its user
    /// root.
    #[must_use]
    pub fn as_root(&self) -> Self {
        Self { access: Access::Tls(api::names::objects::operator_tls(&self.name)), ..self.clone() }
    }

    /// The same cluster, with plain clients that log in as this user, if any.
    #[must_use]
    pub fn without_tls(&self, user: Option<User>) -> Self {
        Self { access: Access::Plain(user.map(Box::new)), ..self.clone() }
    }

    /// The same cluster, with clients that read the connection Secret whenever they connect. They keep working while
    /// `TLS.auto` is turned on or off. [`TestCluster::etcdctl_flags`] stays plain.
    #[must_use]
    pub fn following_its_secret(&self) -> Self {
        Self { access: Access::ByConnectionSecret, ..self.clone() }
    }

    /// The certificates in a Secret with the keys ca.crt, tls.crt and tls.key.
    pub async fn tls(&self, secret: &str) -> Result<Tls> {
        let data = request(self.secrets.get(secret)).await?.data.unwrap_or_default();
        let read = |key: &str| {
            let bytes = data.get(key).map(|bytes| bytes.0.clone());
            bytes.with_context(|| format!("Secret {secret} has no {key}"))
        };
        let own = (read("tls.crt")?, read("tls.key")?);
        Ok(Tls::from_pem(&read("ca.crt")?, Some((&own.0, &own.1)))?)
    }

    /// The flags with which etcdctl in a member's pod connects to that member.
    pub fn etcdctl_flags(&self) -> &'static [&'static str] {
        if matches!(self.access, Access::Tls(_)) { &ETCDCTL_TLS_FLAGS } else { &[] }
    }

    /// Connects to a voter that knows a leader.
    pub async fn client(&self) -> Result<MemberClient> {
        let mut failures = Vec::new();
        for pod in self.pods().await? {
            match Box::pin(self.connect_if_serving(&pod)).await {
                Ok(client) => return Ok(client),
                Err(error) => failures.push(format!("{}: {error:#}", pod.name_any())),
            }
        }
        bail!("no member of {} serves: {}", self.name, failures.join(", "))
    }

    async fn connect_if_serving(&self, pod: &Pod) -> Result<MemberClient> {
        let client = self.connect(pod).await?;
        let status = client.status().await?;
        ensure!(
            status.leader.is_some() && !status.is_learner,
            "the member is a learner or knows no leader"
        );
        Ok(client)
    }

    /// Reads the member list, linearizably.
    pub async fn members(&self) -> Result<MemberList> {
        let client = self.client().await?;
        Ok(Box::pin(client.member_list()).await?)
    }
}

/// The Secret with a client's certificate: the user's `operatorSecret`, or with `TLS.auto` the one that the operator
/// creates.
fn client_tls(name: &str, spec: &Value) -> Option<String> {
    let tls = spec.get("TLS")?;
    let own = tls.pointer("/static/operatorSecret").and_then(Value::as_str).map(str::to_owned);
    own.or_else(|| tls.get("auto").map(|_| api::names::objects::client_tls(name)))
}

/// The status in one line, for the error of a failed scenario.
fn summary(status: &ClusterStatus) -> String {
    let phase = status.phase.map_or("no phase", Phase::as_str);
    let ready = status.ready.as_deref().unwrap_or("none");
    let message = status.message.as_deref().unwrap_or("no message");
    let rows = status.member_statuses.iter().map(|row| format!("{} {:?}", row.name, row.health));
    format!("{phase}, {ready} ready: {message} [{}]", rows.collect::<Vec<_>>().join(", "))
}
