//! Reads the certificate that a member serves. The handshake is then aborted, so nothing else is sent or trusted.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::certificates::x509::chain::{self, ParsedCertificate};

/// A reconcile waits this long where a network policy drops the connection.
const TIMEOUT: Duration = Duration::from_secs(1);

pub async fn served_certificate(address: SocketAddr) -> Option<ParsedCertificate> {
    let recorder = Arc::new(CertificateRecorder::default());
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .ok()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::<CertificateRecorder>::clone(&recorder))
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    let handshake = async {
        let stream = TcpStream::connect(address).await?;
        connector.connect(ServerName::from(address.ip()), stream).await
    };
    drop(timeout(TIMEOUT, Box::pin(handshake)).await);
    recorder.0.get().copied().flatten()
}

/// Keeps the server's certificate, and refuses it.
#[derive(Debug, Default)]
struct CertificateRecorder(OnceLock<Option<ParsedCertificate>>);

fn refusal() -> Error {
    CertificateError::ApplicationVerificationFailure.into()
}

impl ServerCertVerifier for CertificateRecorder {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        _between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.0.get_or_init(|| chain::validity_of_der(own));
        Err(refusal())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _own: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(refusal())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _own: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(refusal())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        aws_lc_rs::default_provider().signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use testbed::sidecar::mutual_tls;
    use tokio::net::TcpListener;

    use super::*;
    use crate::certificates::x509::leaf::{CertificateRequest, LIFE, Purpose};
    use crate::certificates::x509::tests::new_ca;
    use crate::clock;

    #[tokio::test]
    async fn an_expired_certificate_is_read_from_a_server_that_requires_one_of_its_clients() {
        let issued = clock::now() - LIFE * 2;
        let ca = new_ca("orders", issued);
        let names = vec!["orders".to_owned()];
        let request =
            CertificateRequest { common_name: "orders".into(), names, purpose: Purpose::Server };
        let pair = request.sign(&ca, issued).unwrap();
        let acceptor = mutual_tls(&ca.certificate, &pair.certificate, pair.key.expose());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = async {
            let (stream, _) = listener.accept().await.unwrap();
            acceptor.accept(stream).await.is_ok()
        };
        let (served, is_connected) =
            tokio::join!(Box::pin(served_certificate(address)), Box::pin(serving));
        assert_eq!(served, Some(chain::validity(&pair.certificate).unwrap()));
        assert!(!is_connected);
    }
}
