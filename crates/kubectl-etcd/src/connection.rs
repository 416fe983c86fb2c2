//! Connects to the Kubernetes that kubectl would use with the same flags and environment.
//!
//! kube's own rules differ from those of client-go for the files, the proxy and the credentials, so it is only given
//! the results.

mod credentials;
mod environment;
mod kubeconfig;
mod proxy;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use environment::variable;
use jiff::{SignedDuration, Timestamp};
use kube::config::{Cluster, ExecAuthCluster};
use kube::{Client, Config};
use kubeconfig::Selected;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::sync::Mutex;

use crate::args;
use crate::output;

/// Credentials must outlast the request that they are used for.
const MARGIN: SignedDuration = SignedDuration::from_secs(10);

pub(crate) struct Connection {
    selected: Selected,
    session: Mutex<Session>,
}

struct Session {
    client: Client,
    expiry: Option<Timestamp>,
}

impl Connection {
    pub async fn open(flags: &args::Connection) -> Result<Self> {
        let selected = kubeconfig::select(flags).context("no usable kubeconfig")?;
        let session = Mutex::new(Box::pin(Session::new(&selected)).await?);
        Ok(Self { selected, session })
    }

    /// `None` for a pod's service account.
    pub fn context(&self) -> Option<&str> {
        self.selected.context.as_deref()
    }

    pub fn namespace(&self) -> &str {
        &self.selected.namespace
    }

    /// Renews the credentials if they have expired.
    pub async fn client(&self) -> Result<Client> {
        let mut session = self.session.lock().await;
        if session.expiry.is_some_and(|expiry| expiry.duration_since(output::now()) < MARGIN) {
            *session = Box::pin(Session::new(&self.selected)).await?;
        }
        Ok(session.client.clone())
    }
}

impl Session {
    async fn new(selected: &Selected) -> Result<Self> {
        let mut config = transport(&selected.cluster).context("no usable kubeconfig")?;
        let (user, expiry) = credentials::obtain(&selected.user, &selected.cluster).await?;
        config.auth_info = user;
        Ok(Self { client: Client::try_from(config)?, expiry })
    }
}

/// Everything but the credentials.
fn transport(cluster: &Cluster) -> Result<Config> {
    let server = cluster.server.as_deref().unwrap_or_default();
    let mut config = Config::new(server.parse().context("invalid server")?);
    config.proxy_url = proxy::choose(&config.cluster_url, cluster.proxy_url.as_deref(), variable)?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify == Some(true);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    // This conversion is kube's only public way to load the CA from the file or the data.
    if let Some(pem) = ExecAuthCluster::try_from(cluster)?.certificate_authority_data {
        ensure!(
            !config.accept_invalid_certs,
            "the cluster has both a CA and insecure-skip-tls-verify; remove one of them"
        );
        let roots = CertificateDer::pem_slice_iter(&pem).map(|root| root.map(|der| der.to_vec()));
        config.root_cert = Some(roots.collect::<Result<_, _>>().context("invalid CA")?);
    }
    let mut hops = std::iter::once(&config.cluster_url).chain(&config.proxy_url);
    if config.accept_invalid_certs || hops.all(|url| url.scheme_str() != Some("https")) {
        // kube would load the system's CAs, and fail in an image that has none.
        config.root_cert = Some(Vec::new());
    }
    config.connect_timeout = Some(Duration::from_secs(10));
    config.default_retry = false;
    Ok(config)
}
