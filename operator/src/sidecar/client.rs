//! Connects to a backup sidecar with the operator's certificates.
//!
//! The client connects to the address of the sidecar's Service and never resolves its name: DNS remembers for half a
//! minute that a name does not exist.

#[cfg(test)]
pub(crate) mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
pub use sidecar_client::SidecarClient;

use crate::certificates::x509::CertifiedKey;
use crate::error::SidecarError;

/// For the sidecar at this address, whose certificate must be for `host`.
pub fn connect(
    address: SocketAddr,
    host: &str,
    trusted: &str,
    own: &CertifiedKey,
) -> Result<SidecarClient, SidecarError> {
    SidecarClient::at(address, host, tls(trusted, own).map_err(SidecarError::Certificate)?)
}

fn tls(trusted: &str, own: &CertifiedKey) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(trusted)? {
        roots.add(certificate).map_err(|error| error.to_string())?;
    }
    let key = PrivateKeyDer::from_pem_slice(own.key.expose().as_bytes())
        .map_err(|error| error.to_string())?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_client_auth_cert(certificates(&own.certificate)?, key)
        .map_err(|error| error.to_string())?;
    // The store for sessions takes 14 kB for each cluster, and connections are rare.
    config.resumption = rustls::client::Resumption::disabled();
    Ok(config)
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let certificates = read.map_err(|error| error.to_string())?;
    if certificates.is_empty() {
        Err("there is no certificate in the Secret".into())
    } else {
        Ok(certificates)
    }
}
