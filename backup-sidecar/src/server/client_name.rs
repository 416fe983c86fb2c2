//! Which clients are served: those whose certificate is for the name in the configuration. One CA signs the
//! certificates of all clusters, and a client that may read the backups of one cluster must not read those of
//! another.
//!
//! The TLS handshake has already verified that the CA has signed the certificate.

use std::str::FromStr;

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

/// The DNS name that the certificate of a client must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientName(ServerName<'static>);

impl ClientName {
    /// `chain` begins with the client's own certificate.
    pub(crate) fn matches(&self, chain: Option<&[CertificateDer<'_>]>) -> bool {
        let Some([own, ..]) = chain else { return false };
        ParsedCertificate::try_from(own).is_ok_and(|own| verify_server_name(&own, &self.0).is_ok())
    }
}

impl FromStr for ClientName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = ServerName::try_from(text.to_owned()).map_err(|_| {
            format!("invalid DNS name {text:?}; use one such as kv-backup-client.shop.svc")
        })?;
        Ok(Self(name))
    }
}
