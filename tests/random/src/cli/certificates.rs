//! One CA, and one certificate that every server and client of a run uses.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result};
use etcd_client::{Certificate, Identity, TlsOptions};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

pub struct Certificates {
    pub folder: PathBuf,
    ca: String,
    chain: String,
    key: String,
}

impl Certificates {
    pub fn new(folder: &Path, addresses: &[SocketAddr]) -> Result<Self> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        let names: Vec<_> = addresses.iter().map(|it| it.ip().to_string()).collect();
        let mut params = CertificateParams::new(names)?;
        // No user of etcd has this name, so the certificate does not replace a password.
        params.distinguished_name.push(DnType::CommonName, "tester");
        let key = KeyPair::generate()?;
        let chain = params.signed_by(&key, &issuer)?.pem();
        let made =
            Self { folder: folder.into(), ca: issuer.pem(), chain, key: key.serialize_pem() };
        fs::create_dir_all(folder)?;
        for (path, text) in made.files().iter().zip([&made.ca, &made.chain, &made.key]) {
            fs::write(path, text)?;
        }
        Ok(made)
    }

    /// The paths of the CA, the certificate and its key.
    pub fn files(&self) -> [String; 3] {
        ["ca.crt", "tls.crt", "tls.key"].map(|name| self.folder.join(name).display().to_string())
    }

    pub fn for_etcd(&self) -> TlsOptions {
        TlsOptions::new()
            .ca_certificate(Certificate::from_pem(&self.ca))
            .identity(Identity::from_pem(&self.chain, &self.key))
    }

    /// Sends a POST request to the sidecar's API, and returns the status.
    pub async fn post(&self, address: SocketAddr, path: &str) -> Result<u16> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.ca.as_bytes())?)?;
        let chain = vec![CertificateDer::from_pem_slice(self.chain.as_bytes())?];
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(self.key.as_bytes())?)?;
        let exchange = async {
            let stream = TcpStream::connect(address).await?;
            let connector = TlsConnector::from(Arc::new(config));
            let mut stream = connector.connect(address.ip().into(), stream).await?;
            let request =
                format!("POST {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: 0\r\n\r\n");
            stream.write_all(request.as_bytes()).await?;
            let mut start = *b"HTTP/1.1 200";
            stream.read_exact(&mut start).await?;
            anyhow::Ok(String::from_utf8_lossy(&start[9..]).parse()?)
        };
        tokio::time::timeout(testbed::TIMEOUT, exchange).await.context("the sidecar is silent")?
    }
}
