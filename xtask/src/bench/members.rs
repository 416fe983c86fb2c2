//! A client with the addresses of all members, as clients should have them: when one member restarts, the
//! client uses another.

use ::tests::writer::TIMEOUTS;
use anyhow::{Context, Result, bail};
use api::names::{objects, ports};
use etcd::{Endpoint, MemberClient, Tls};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, ResourceExt};

use crate::cluster::{Connect, Namespace, within};

/// The members' own addresses, so that no Service hides a failure.
pub(super) struct Members {
    endpoints: Vec<Endpoint>,
    tls: Option<Tls>,
}

impl Members {
    /// The members in these pods, with the client's certificate if the cluster has `TLS.auto`.
    pub(super) async fn of(namespace: &Namespace, cluster: &str, pods: &[Pod]) -> Result<Self> {
        Self::new(namespace, cluster, pods, certificates(namespace, cluster).await?)
    }

    /// The members in these pods, with this certificate or without TLS.
    pub(super) fn new(
        namespace: &Namespace,
        cluster: &str,
        pods: &[Pod],
        tls: Option<Tls>,
    ) -> Result<Self> {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let endpoint = |pod: &Pod| {
            let ip = pod.status.as_ref().and_then(|status| status.pod_ip.as_deref());
            let ip = ip.context("the pod has no address")?;
            let host = format!("{}.{cluster}.{}.svc", pod.name_any(), namespace.name());
            let url = format!("{scheme}://{ip}:{}", ports::CLIENT);
            Ok(Endpoint { url, server_name: tls.is_some().then_some(host) })
        };
        let endpoints = pods.iter().map(endpoint).collect::<Result<Vec<_>>>()?;
        Ok(Self { endpoints, tls })
    }

    async fn open(&self, endpoint: &Endpoint) -> Result<MemberClient> {
        let client = match &self.tls {
            Some(tls) => Box::pin(MemberClient::connect_tls(endpoint, tls, &TIMEOUTS)).await?,
            None => Box::pin(MemberClient::connect(endpoint, &TIMEOUTS)).await?,
        };
        client.status().await?.leader.context("the member knows no leader")?;
        Ok(client)
    }
}

impl Connect for Members {
    async fn connect(&self) -> Result<MemberClient> {
        for endpoint in &self.endpoints {
            if let Ok(client) = Box::pin(self.open(endpoint)).await {
                return Ok(client);
            }
        }
        bail!("no member serves")
    }

    fn salt(&self) -> &'static str {
        ""
    }
}

/// The client's certificate, once the operator has issued it.
pub(super) async fn certificates(namespace: &Namespace, cluster: &str) -> Result<Option<Tls>> {
    let (secrets, name): (Api<Secret>, _) = (namespace.all(), objects::client_tls(cluster));
    let secret = within("reading the clients' certificate", secrets.get_opt(&name)).await?;
    let Some(data) = secret.and_then(|secret| secret.data) else { return Ok(None) };
    let read = |key: &str| {
        let bytes = data.get(key).map(|bytes| bytes.0.as_slice());
        bytes.with_context(|| format!("Secret {name} has no {key}"))
    };
    let own = (read("tls.crt")?, read("tls.key")?);
    Ok(Some(Tls::from_pem(read("ca.crt")?, Some(own))?))
}
