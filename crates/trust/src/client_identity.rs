//! A client's own certificate.

use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{Error, InconsistentKeys, RootCertStore};

/// A client certificate with its key. Unlike `with_client_auth_cert` of rustls, this accepts X.509 version 1, as etcd does.
pub fn client_identity(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<dyn ResolvesClientCert>, Error> {
    let key = aws_lc_rs::default_provider().key_provider.load_private_key(key)?;
    // rustls parses version 1 only as a trust anchor, whose public key lacks the outer DER header.
    let mut parsed = RootCertStore::empty();
    parsed.add(chain.first().ok_or(Error::NoCertificatesPresented)?.clone())?;
    let is_pair = key.public_key().is_none_or(|public| {
        parsed.roots.iter().any(|own| public.ends_with(&own.subject_public_key_info))
    });
    if !is_pair {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))))
}
