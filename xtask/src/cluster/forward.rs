//! Forwards a local port to a ready member of a cluster, or to another pod, through the API server.
//!
//! ```text
//! client ── 127.0.0.1:PORT ── API server ── kubelet ── member
//! ```
//!
//! This works wherever kubectl works. A connection ends with its member, and the next connection uses another
//! one. If the cluster has `TLS.auto`, the connection to the member is encrypted and the local port is plain.

use std::sync::Arc;

use ::tests::scenario::is_ready;
use anyhow::{Context, Result};
use api::names::{objects, ports};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, ResourceExt};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsConnector;

use super::calls::within;
use super::namespace::Namespace;

/// The port is open until this is dropped.
pub(crate) struct Forward {
    url: String,
    task: JoinHandle<()>,
}

#[derive(Clone)]
enum Target {
    /// Without `kept`, each connection reads the certificate from the cluster's Secret.
    Member {
        cluster: String,
        kept: Option<TlsConnector>,
    },
    Pod {
        name: &'static str,
        port: u16,
    },
}

impl Forward {
    /// Opens the port.
    pub(crate) async fn open(namespace: &Namespace, cluster: &str) -> Result<Self> {
        Self::to(namespace, Target::Member { cluster: cluster.to_owned(), kept: None }).await
    }

    /// As [`Forward::open`], for a client that keeps the CA file and the certificate that it has now.
    pub(crate) async fn keeping_certificate(namespace: &Namespace, cluster: &str) -> Result<Self> {
        let tls = certificates(namespace, cluster).await?.context("the cluster has no TLS")?;
        Self::to(namespace, Target::Member { cluster: cluster.to_owned(), kept: Some(tls) }).await
    }

    /// Opens a port that leads to a port of this pod.
    pub(crate) async fn to_pod(
        namespace: &Namespace,
        name: &'static str,
        port: u16,
    ) -> Result<Self> {
        Self::to(namespace, Target::Pod { name, port }).await
    }

    async fn to(namespace: &Namespace, target: Target) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.context("opening a local port")?;
        let url = format!("http://{}", listener.local_addr().context("opening a local port")?);
        let task = tokio::spawn(serve(listener, namespace.clone(), target));
        Ok(Self { url, task })
    }

    /// The URL for clients.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A connection that fails is closed, and the client tries again.
async fn serve(listener: TcpListener, namespace: Namespace, target: Target) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((client, _)) = accepted else { continue };
                let (namespace, target) = (namespace.clone(), target.clone());
                connections.spawn(async move { connect(client, &namespace, target).await.ok() });
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn connect(mut client: TcpStream, namespace: &Namespace, target: Target) -> Result<()> {
    // Without this the system delays the second piece of an answer until the first is acknowledged.
    client.set_nodelay(true).context("setting up a connection")?;
    let (name, port, tls) = match target {
        Target::Pod { name, port } => (name.to_owned(), port, None),
        Target::Member { cluster, kept } => {
            let pods = namespace.member_pods(&cluster).await?;
            let member = pods.iter().find(|pod| is_ready(pod)).context("no member is ready")?;
            let tls = if kept.is_some() { kept } else { certificates(namespace, &cluster).await? };
            (member.name_any(), ports::CLIENT, tls)
        }
    };
    let pods: Api<Pod> = namespace.all();
    let ports = [port];
    let mut forwarded = within("forwarding a port", pods.portforward(&name, &ports)).await?;
    let mut member = forwarded.take_stream(port).context("no stream was opened")?;
    let Some(tls) = tls else {
        copy_bidirectional(&mut client, &mut member).await.context("forwarding")?;
        return Ok(());
    };
    let localhost = ServerName::try_from("localhost").context("a name")?;
    let mut member =
        tls.connect(localhost, member).await.context("the TLS handshake with the member")?;
    copy_bidirectional(&mut client, &mut member).await.context("forwarding")?;
    Ok(())
}

/// The client's certificate from the cluster's Secret, if there is one.
async fn certificates(namespace: &Namespace, cluster: &str) -> Result<Option<TlsConnector>> {
    let secrets: Api<Secret> = namespace.all();
    let name = objects::client_tls(cluster);
    let secret = within("reading the clients' certificate", secrets.get_opt(&name)).await?;
    let Some(data) = secret.and_then(|secret| secret.data) else { return Ok(None) };
    let read = |key: &str| {
        let bytes = data.get(key).map(|bytes| bytes.0.clone());
        bytes.with_context(|| format!("Secret {name} has no {key}"))
    };
    let all = |pem: Vec<u8>| CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(all(read("ca.crt")?)?);
    let key = PrivateKeyDer::from_pem_slice(&read("tls.key")?)?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(
        rustls::crypto::aws_lc_rs::default_provider(),
    ))
    .with_safe_default_protocol_versions()?
    .with_root_certificates(roots)
    .with_client_auth_cert(all(read("tls.crt")?)?, key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(TlsConnector::from(Arc::new(config))))
}
