//! Reads the certificates for mutual TLS.

use std::{path::Path, sync::Arc};

use credentials::TextFile;
use rustls::{
    ClientConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};

/// The error names the file.
pub(crate) fn config(authorities: &Path, chain: &Path, key: &Path) -> Result<ClientConfig, String> {
    let failed =
        |file: &Path, error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let pem = |file: &Path| {
        TextFile::read(file)
            .and_then(TextFile::into_text_lossy)
            .map_err(|error| failed(file, &error))
    };
    let read = |file: &Path| -> Result<Vec<CertificateDer<'static>>, String> {
        let found: Result<_, _> = CertificateDer::pem_slice_iter(pem(file)?.as_bytes()).collect();
        found.map_err(|error| failed(file, &error))
    };
    let trusted = trust::Bundle::new(read(authorities)?)
        .map_err(|_| failed(authorities, &"it contains no certificate"))?;
    let own_key =
        PrivateKeyDer::from_pem_slice(pem(key)?.as_bytes()).map_err(|error| failed(key, &error))?;
    let own =
        trust::client_identity(read(chain)?, own_key).map_err(|error| failed(chain, &error))?;
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map(|builder| builder.dangerous().with_custom_certificate_verifier(Arc::new(trusted)))
        .map(|builder| builder.with_client_cert_resolver(own))
        .map_err(|error| failed(chain, &error))
}

#[cfg(test)]
mod tests {
    use testbed::{V1_CA, V1_CERTIFICATE, V1_KEY};

    #[test]
    fn a_client_certificate_may_be_of_version_1() {
        let folder = tempfile::tempdir().unwrap();
        let [ca, chain, key] =
            ["ca.crt", "tls.crt", "tls.key"].map(|name| folder.path().join(name));
        for (file, text) in [(&ca, V1_CA), (&chain, V1_CERTIFICATE), (&key, V1_KEY)] {
            std::fs::write(file, text).unwrap();
        }
        super::config(&ca, &chain, &key).unwrap();
    }
}
