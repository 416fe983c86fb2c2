//! Accepts the certificates that etcd accepts.
//!
//! etcd accepts a certificate that a CA in its bundle has signed. etcd also accepts a certificate that is in the bundle
//! itself. So users can encrypt a cluster with a single self-signed certificate, which is its own CA. rustls refuses
//! such a certificate, because webpki does not accept a CA certificate as a server certificate. [`Bundle`] accepts the
//! certificate if the bundle holds the same bytes. The name, the validity period and the proof of the private key are
//! checked as for any other certificate.

mod client_identity;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

pub use client_identity::client_identity;

/// Trusted certificates. A client of rustls verifies servers with it.
#[derive(Clone, Debug)]
pub struct Bundle {
    trusted: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
    servers: Arc<WebPkiServerVerifier>,
}

impl Bundle {
    /// Trusts these certificates. Certificates that cannot be parsed are left out. Fails if no certificate is left.
    pub fn new(trusted: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let (roots, provider) = (Arc::new(roots), Arc::new(aws_lc_rs::default_provider()));
        let servers = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), provider);
        let servers = servers.build().map_err(|error| Error::General(error.to_string()))?;
        Ok(Self { trusted, roots, servers })
    }

    /// Whether a server with this bundle accepts a client with this certificate.
    pub fn accepts_client(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.roots), provider);
        let clients = clients.build().map_err(|error| Error::General(error.to_string()))?;
        self.unless_pinned(own, clients.verify_client_cert(own, between, now).map(drop))
    }

    /// Accepts a certificate that was refused only because of its issuer, if the bundle holds the certificate. webpki
    /// checks the validity period before the issuer.
    fn unless_pinned(
        &self,
        own: &CertificateDer<'_>,
        verified: Result<(), Error>,
    ) -> Result<(), Error> {
        match verified {
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::Other(_),
            )) if self.trusted.iter().any(|one| one == own) => Ok(()),
            verified => verified,
        }
    }
}

impl ServerCertVerifier for Bundle {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.servers.verify_server_cert(own, between, name, ocsp, now);
        self.unless_pinned(own, verified.map(drop))?;
        // A certificate that is accepted because the bundle holds it was not checked for the name yet.
        verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.servers.supported_verify_schemes()
    }
}
