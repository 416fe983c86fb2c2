//! Finds out why a member closes a new connection.
//!
//! With TLS 1.3 the handshake of the client ends before the member checks the client certificate. If it is missing
//! or wrong, the member sends a TLS alert and closes the connection. The HTTP/2 client reports only the closed
//! connection, as for a member that has crashed. So this module opens another connection with TLS alone and reads
//! the alert.

use std::{io, sync::Arc, time::Duration};

use rustls::{
    ClientConfig, Error as TlsFault, RootCertStore, crypto::aws_lc_rs, pki_types::ServerName,
};
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;
use tonic::transport::Uri;

use crate::{connection::without_port, endpoint::Endpoint, error::Error, tls::Tls};

/// The reason why the member refuses connections, if the member sends one within `limit`. For an http endpoint the
/// reason may be that the member uses TLS.
pub async fn refusal(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<Error> {
    let error = timeout(limit, ask(endpoint, tls)).await.ok()??;
    let fault = error.get_ref()?.downcast_ref::<TlsFault>()?;
    let url = endpoint.url.clone();
    Some(match (tls, fault) {
        (Some(tls), TlsFault::AlertReceived(_)) if !tls.has_identity() => {
            Error::CertificateRequired { endpoint: url }
        }
        (Some(_), fault) => Error::Tls { endpoint: url, detail: fault.to_string() },
        (None, TlsFault::AlertReceived(_) | TlsFault::InvalidCertificate(_)) => {
            Error::BadEndpoint {
                endpoint: url,
                detail: "the member uses TLS on that port".to_owned(),
            }
        }
        (None, _) => return None,
    })
}

/// A TCP connection to the member, and the name that its certificate must have.
pub(crate) async fn dial(endpoint: &Endpoint) -> Option<(ServerName<'static>, TcpStream)> {
    let uri: Uri = endpoint.url.parse().ok()?;
    let host = uri.host()?.trim_matches(['[', ']']);
    let name = endpoint.server_name.as_deref().map_or(host, without_port);
    let name = ServerName::try_from(name.to_owned()).ok()?;
    let stream = TcpStream::connect((host, uri.port_u16()?)).await.ok()?;
    Some((name, stream))
}

/// Opens a connection and waits for an error without sending a request.
async fn ask(endpoint: &Endpoint, tls: Option<&Tls>) -> Option<io::Error> {
    let (name, stream) = dial(endpoint).await?;
    let config = tls.map_or_else(without_trusted_certificates, |tls| Some(tls.config()))?;
    match TlsConnector::from(config).connect(name, stream).await {
        Ok(mut stream) => stream.read_u8().await.err(),
        Err(error) => Some(error),
    }
}

/// Trusts no certificate: the error of the handshake then shows that the server uses TLS.
fn without_trusted_certificates() -> Option<Arc<ClientConfig>> {
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().ok()?;
    Some(Arc::new(builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth()))
}
