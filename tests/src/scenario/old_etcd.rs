//! An etcd that the operator did not create: three members in a `StatefulSet` with a headless Service, as widely used
//! charts make them.

use anyhow::{Context, Result, bail};
use etcd::{Endpoint, KeyValue, MemberClient, Timeouts, Tls};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::certificates::{Authority, OPERATOR, put};
use super::cluster::away_from;
use super::pod::{ip_of, is_ready};
use super::sandbox::Sandbox;
use super::wait::{Poll, TIMEOUT, request, until};
use crate::keys;
use crate::writer::{Connect, TIMEOUTS};

const MEMBERS: usize = 3;

/// How the old etcd is set up.
#[derive(Clone, Copy)]
pub struct OldEtcdSetup<'a> {
    /// The version of etcd.
    pub version: &'a str,
    /// The number of members.
    pub members: usize,
    /// The Secret with the members' certificate. If it is set, clients use the certificate in the Secret `roots`.
    pub tls_secret: Option<&'a str>,
    /// The Secret whose entry `jwt-token.pem` signs tokens with RS256.
    pub jwt_secret: Option<&'a str>,
    /// Members announce names such as `etcd-0.etcd`, as in etcd's own manifest.
    pub has_short_names: bool,
}

impl Default for OldEtcdSetup<'_> {
    /// Three members of the default version.
    fn default() -> Self {
        let version = api::names::image::DEFAULT_VERSION;
        Self {
            version,
            members: MEMBERS,
            tls_secret: None,
            jwt_secret: None,
            has_short_names: false,
        }
    }
}

/// The old etcd. [`OldEtcd::client`] also finds the members that an adoption has added.
#[derive(Clone)]
pub struct OldEtcd {
    pods: Api<Pod>,
    namespace: String,
    /// The certificates of the user root, if etcd uses TLS.
    tls: Option<Tls>,
}

impl OldEtcd {
    /// Selects the pods of its members.
    pub const LABELS: &str = "app=old-etcd";

    /// Applies the manifests and waits until all members are ready. `secret` names the Secret with the members'
    /// certificate. If it is set, clients use the certificate in the Secret `roots`.
    pub async fn start(sandbox: &Sandbox, version: &str, secret: Option<&str>) -> Result<Self> {
        Box::pin(Self::start_in(&sandbox.client, sandbox.namespace(), version, secret)).await
    }

    /// As [`OldEtcd::start`], in any namespace.
    pub async fn start_in(
        client: &Client,
        namespace: &str,
        version: &str,
        secret: Option<&str>,
    ) -> Result<Self> {
        let setup = OldEtcdSetup { version, tls_secret: secret, ..OldEtcdSetup::default() };
        Self::start_with(client, namespace, setup).await
    }

    /// As [`OldEtcd::start_in`], with any setup.
    pub async fn start_with(
        client: &Client,
        namespace: &str,
        setup: OldEtcdSetup<'_>,
    ) -> Result<Self> {
        let services: Api<Service> = Api::namespaced(client.clone(), namespace);
        let params = PostParams::default();
        request(services.create(&params, &serde_json::from_value(service())?)).await?;
        let sets: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
        let set = serde_json::from_value(stateful_set(namespace, setup))?;
        request(sets.create(&params, &set)).await?;
        Self::wait_for(client, namespace, setup).await
    }

    /// The Service and the `StatefulSet`, for a chart to install.
    pub fn manifests(namespace: &str, setup: OldEtcdSetup<'_>) -> Value {
        json!([service(), stateful_set(namespace, setup)])
    }

    /// Waits until all members from [`OldEtcd::manifests`] are ready.
    pub async fn wait_for(
        client: &Client,
        namespace: &str,
        setup: OldEtcdSetup<'_>,
    ) -> Result<Self> {
        let tls = match setup.tls_secret {
            Some(_) => Some(root_certificate(client, namespace).await?),
            None => None,
        };
        let pods = Api::namespaced(client.clone(), namespace);
        let old = Self { pods, namespace: namespace.to_owned(), tls };
        until("the old etcd", TIMEOUT, async || {
            let ready = old.members().await?.iter().filter(|pod| is_ready(pod)).count();
            Ok(Poll::ready_if(ready == setup.members, || format!("{ready} members are ready")))
        })
        .await?;
        Ok(old)
    }

    /// Starts and fills an etcd with TLS and authentication. The Secret `etcd-root` has root's password; `members`,
    /// `operators` and `roots` have certificates, which also fit a cluster `kv`.
    pub async fn with_tls_and_root(sandbox: &Sandbox) -> Result<Self> {
        let (namespace, authority) = (sandbox.namespace(), Authority::new()?);
        let hosts =
            ["etcd", "kv"].map(|service| format!("*.{service}.{namespace}.svc.cluster.local"));
        let hosts =
            [&hosts[..], &[format!("*.kv.{namespace}.svc"), "localhost".to_owned()]].concat();
        for (secret, owner) in
            [("members", "members"), ("operators", "operator"), ("roots", "root")]
        {
            let pem = authority.sign(&authority.pem, owner, &hosts, false)?;
            put(sandbox, secret, OPERATOR, pem).await?;
        }
        let old = Self::start(sandbox, api::names::image::DEFAULT_VERSION, Some("members")).await?;
        old.fill(sandbox).await?;
        for words in ["user add root:plum", "user grant-role root root", "auth enable"] {
            old.etcdctl(sandbox, words).await?;
        }
        sandbox.put_user("etcd-root", "root", "plum").await?;
        Ok(old)
    }

    /// A value for `spec.adopt` with the endpoints of `count` members.
    pub fn endpoints(&self, count: usize) -> Value {
        json!({"endpoints": self.urls(count), "removeOldMembers": true})
    }

    /// The client URLs of the first `count` members.
    pub fn urls(&self, count: usize) -> Vec<String> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let url = |number| {
            format!("{scheme}://etcd-{number}.etcd.{}.svc.cluster.local:2379", self.namespace)
        };
        (0..count).map(url).collect()
    }

    /// A value for `spec.adopt` that freezes the old etcd and then copies it.
    pub fn copy(&self) -> Value {
        let endpoints = self.urls(1);
        if self.tls.is_none() {
            return json!({"endpoints": endpoints, "mode": "Copy", "freeze": true});
        }
        json!({
            "endpoints": endpoints, "mode": "Copy", "freeze": true,
            "tls": {"operatorSecret": "operators"}, "auth": {"rootSecret": "etcd-root"},
        })
    }

    /// Connects to a voter that knows a leader, old or new.
    pub async fn client(&self) -> Result<MemberClient> {
        self.client_within(&Timeouts::default()).await
    }

    /// Connects to an old member. The pod need not be Ready: a frozen member has an alarm and fails its probe.
    pub async fn old_client(&self) -> Result<MemberClient> {
        self.first(&self.members().await?, &Timeouts::default()).await
    }

    async fn client_within(&self, limits: &Timeouts) -> Result<MemberClient> {
        let mut pods = request(self.pods.list(&ListParams::default())).await?.items;
        let is_etcd = |pod: &Pod| pod.spec.as_ref().is_some_and(|spec| spec.subdomain.is_some());
        pods.retain(|pod| is_ready(pod) && is_etcd(pod));
        self.first(&pods, limits).await
    }

    async fn first(&self, pods: &[Pod], limits: &Timeouts) -> Result<MemberClient> {
        let mut failures = Vec::new();
        for pod in pods {
            match Box::pin(self.connect_to(pod, limits)).await {
                Ok(client) => return Ok(client),
                Err(error) => failures.push(format!("{}: {error:#}", pod.name_any())),
            }
        }
        bail!("no member serves: {}", failures.join(", "))
    }

    async fn connect_to(&self, pod: &Pod, limits: &Timeouts) -> Result<MemberClient> {
        let ip = ip_of(pod)?;
        let client = match &self.tls {
            None => {
                let endpoint = Endpoint { url: format!("http://{ip}:2379"), server_name: None };
                MemberClient::connect(&endpoint, limits).await?
            }
            Some(tls) => {
                let service = pod.spec.as_ref().and_then(|spec| spec.subdomain.clone());
                let (name, service) = (pod.name_any(), service.context("no subdomain")?);
                let host = format!("{name}.{service}.{}.svc.cluster.local", self.namespace);
                let url = format!("https://{ip}:2379");
                let endpoint = Endpoint { url, server_name: Some(host) };
                MemberClient::connect_tls(&endpoint, tls, limits).await?
            }
        };
        let status = client.status().await?;
        status.leader.filter(|_| !status.is_learner).context("it is a learner or has no leader")?;
        Ok(client)
    }

    /// Writes keys of every kind and one with a lease, and returns them.
    pub async fn fill(&self, sandbox: &Sandbox) -> Result<Vec<KeyValue>> {
        let client = self.client().await?;
        Box::pin(keys::fill(&client, "fill/")).await?;
        let granted = self.etcdctl(sandbox, "lease grant 3600").await?;
        let lease = granted.split_whitespace().nth(1).context("no lease")?;
        self.etcdctl(sandbox, &format!("put fill/leased hour --lease={lease}")).await?;
        Ok(client.get_prefix(b"").await?)
    }

    /// Runs etcdctl in the first member's pod, with the members' certificate if they have one.
    pub async fn etcdctl(&self, sandbox: &Sandbox, words: &str) -> Result<String> {
        let mut all = Vec::new();
        if self.tls.is_some() {
            all.extend(["--endpoints=https://localhost:2379", "--cacert=/tls/ca.crt"]);
            all.extend(["--cert=/tls/tls.crt", "--key=/tls/tls.key"]);
        }
        all.extend(words.split(' '));
        sandbox.etcdctl("etcd-0", &all).await
    }

    async fn members(&self) -> Result<Vec<Pod>> {
        let all = ListParams::default().labels(Self::LABELS);
        Ok(request(self.pods.list(&all)).await?.items)
    }
}

/// The certificate of etcd's user root.
async fn root_certificate(client: &Client, namespace: &str) -> Result<Tls> {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
    let data = request(secrets.get("roots")).await?.data.unwrap_or_default();
    let read = |key| data.get(key).map(|it| it.0.clone()).context("a Secret without certificate");
    let own = (read("tls.crt")?, read("tls.key")?);
    Ok(Tls::from_pem(&read("ca.crt")?, Some((&own.0, &own.1)))?)
}

impl Connect for OldEtcd {
    async fn connect(&self) -> Result<MemberClient> {
        self.client_within(&TIMEOUTS).await
    }

    fn salt(&self) -> &str {
        &self.namespace
    }
}

fn service() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "etcd"},
        "spec": {
            "clusterIP": "None", "publishNotReadyAddresses": true, "selector": {"app": "old-etcd"},
            "ports": [{"name": "client", "port": 2379}, {"name": "peer", "port": 2380}],
        },
    })
}

fn stateful_set(namespace: &str, setup: OldEtcdSetup<'_>) -> Value {
    let OldEtcdSetup { version, members, tls_secret: secret, jwt_secret, has_short_names } = setup;
    let scheme = if secret.is_some() { "https" } else { "http" };
    let domain = if has_short_names {
        "etcd".to_owned()
    } else {
        format!("etcd.{namespace}.svc.cluster.local")
    };
    let host = format!("$(POD).{domain}");
    let url = |number| format!("etcd-{number}={scheme}://etcd-{number}.{domain}:2380");
    let mut args = vec![
        "--name=$(POD)".to_owned(),
        "--data-dir=/data/etcd".to_owned(),
        format!("--listen-peer-urls={scheme}://0.0.0.0:2380"),
        format!("--listen-client-urls={scheme}://0.0.0.0:2379"),
        "--listen-metrics-urls=http://0.0.0.0:2381".to_owned(),
        format!("--initial-advertise-peer-urls={scheme}://{host}:2380"),
        format!("--advertise-client-urls={scheme}://{host}:2379"),
        format!("--initial-cluster={}", (0..members).map(url).collect::<Vec<_>>().join(",")),
    ];
    let prefix = if version.starts_with("3.5.") { "EXPERIMENTAL_" } else { "" };
    let mut volumes = vec![json!({"name": "data", "emptyDir": {}})];
    let mut mounts = vec![json!({"name": "data", "mountPath": "/data"})];
    if let Some(secret) = secret {
        for side in ["", "peer-"] {
            args.extend([
                format!("--{side}client-cert-auth"),
                format!("--{side}trusted-ca-file=/tls/ca.crt"),
                format!("--{side}cert-file=/tls/tls.crt"),
                format!("--{side}key-file=/tls/tls.key"),
            ]);
        }
        volumes.push(json!({"name": "tls", "secret": {"secretName": secret}}));
        mounts.push(json!({"name": "tls", "mountPath": "/tls"}));
    }
    if let Some(secret) = jwt_secret {
        args.push(
            "--auth-token=jwt,priv-key=/jwt/jwt-token.pem,sign-method=RS256,ttl=10m".to_owned(),
        );
        volumes.push(json!({"name": "jwt", "secret": {"secretName": secret}}));
        mounts.push(json!({"name": "jwt", "mountPath": "/jwt"}));
    }
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "etcd"},
        "spec": {
            "serviceName": "etcd", "replicas": members, "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": {"app": "old-etcd"}},
            "template": {
                "metadata": {"labels": {"app": "old-etcd"}},
                "spec": {
                    "terminationGracePeriodSeconds": 1,
                    // Other scenarios may stop node n3.
                    "affinity": away_from("n3"),
                    "containers": [{
                        "name": "etcd", "image": format!("quay.io/coreos/etcd:v{version}"),
                        "command": ["/usr/local/bin/etcd"], "args": args,
                        "env": [
                            {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                            // The local Kubernetes has no reverse DNS.
                            {"name": format!("ETCD_{prefix}PEER_SKIP_CLIENT_SAN_VERIFICATION"), "value": "true"},
                        ],
                        "readinessProbe": {"httpGet": {"path": "/health", "port": 2381}, "periodSeconds": 1},
                        "volumeMounts": mounts,
                        // Without a CPU request etcd gets no processor time on a busy machine.
                        "resources": {"requests": {"cpu": "50m"}},
                    }],
                    "volumes": volumes,
                },
            },
        },
    })
}
