//! The certificates of the API. Clients need a certificate that the CA in `ca.crt` has signed.
//!
//! The files are read again when they change, as Kubernetes updates a mounted Secret. New connections use the new
//! certificates. If the new files cannot be used, the old certificates stay in use.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use credentials::TextFile;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use tokio::time::Instant;

const FILES: [&str; 3] = ["tls.crt", "tls.key", "ca.crt"];

pub(crate) struct Certificates {
    folder: PathBuf,
    check_interval: Duration,
    current: Mutex<Current>,
}

struct Current {
    config: Arc<ServerConfig>,
    files: [Vec<u8>; 3],
    checked: Instant,
}

impl Certificates {
    /// An error names the file and the problem.
    pub(crate) async fn read(folder: &Path, check_interval: Duration) -> anyhow::Result<Self> {
        let files = read(folder).await?;
        let config = config(folder, &files)?;
        let current = Mutex::new(Current { config, files, checked: Instant::now() });
        Ok(Self { folder: folder.to_owned(), check_interval, current })
    }

    /// The configuration for a new connection.
    pub(crate) async fn config(&self) -> Arc<ServerConfig> {
        if self.is_check_due() {
            match read(&self.folder).await {
                Ok(files) => self.renew(files),
                Err(error) => tracing::warn!("the old certificates stay in use: {error:#}"),
            }
        }
        self.current.lock().unwrap_or_else(PoisonError::into_inner).config.clone()
    }

    /// True once for each interval.
    fn is_check_due(&self) -> bool {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = current.checked.elapsed() >= self.check_interval;
        if is_due {
            current.checked = Instant::now();
        }
        is_due
    }

    fn renew(&self, files: [Vec<u8>; 3]) {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if current.files == files {
            return;
        }
        match config(&self.folder, &files) {
            Ok(config) => {
                tracing::info!("the certificates have changed; new connections use the new ones");
                current.config = config;
                current.files = files;
            }
            Err(error) => tracing::warn!("the old certificates stay in use: {error:#}"),
        }
    }
}

async fn read(folder: &Path) -> anyhow::Result<[Vec<u8>; 3]> {
    let mut files = [const { Vec::new() }; 3];
    for (name, file) in FILES.iter().zip(&mut files) {
        let path = folder.join(name);
        let unreadable =
            format!("cannot read {}, which the API needs; see --tls-dir", path.display());
        let pem = tokio::task::spawn_blocking(move || TextFile::read(path)).await?;
        *file = pem.and_then(TextFile::into_text_lossy).context(unreadable)?.into_bytes();
    }
    Ok(files)
}

fn config(folder: &Path, files: &[Vec<u8>; 3]) -> anyhow::Result<Arc<ServerConfig>> {
    let [chain, key, ca_bundle] = files;
    let path = |name: &str| folder.join(name).display().to_string();
    let mut roots = RootCertStore::empty();
    for certificate in certificates(&path("ca.crt"), ca_bundle)? {
        let add = roots.add(certificate);
        add.with_context(|| format!("{} is not a CA certificate", path("ca.crt")))?;
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone())
        .build()
        .with_context(|| format!("{} cannot be used", path("ca.crt")))?;
    let key = PrivateKeyDer::from_pem_slice(key)
        .with_context(|| format!("{} does not contain a PEM private key", path("tls.key")))?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(clients)
        .with_single_cert(certificates(&path("tls.crt"), chain)?, key)
        .with_context(|| format!("{} does not match its key", path("tls.crt")))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    // No session resumption: after a rotation of the CA every connection needs a new certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

fn certificates(path: &str, pem: &[u8]) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let all = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let all = all.with_context(|| format!("{path} is damaged"))?;
    anyhow::ensure!(!all.is_empty(), "{path} does not contain a PEM certificate");
    Ok(all)
}
