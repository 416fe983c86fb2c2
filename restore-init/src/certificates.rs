//! Reads the certificates for mutual TLS.

use std::{path::Path, sync::Arc};

use rustls::{
    ClientConfig,
    crypto::aws_lc_rs,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject},
    },
};

/// The error names the file.
pub(crate) fn config(authorities: &Path, chain: &Path, key: &Path) -> Result<ClientConfig, String> {
    let failed =
        |file: &Path, error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let read = |file: &Path| -> Result<Vec<CertificateDer<'static>>, String> {
        let found = CertificateDer::pem_file_iter(file);
        found.and_then(Iterator::collect::<Result<_, pem::Error>>).map_err(|e| failed(file, &e))
    };
    let trusted = trust::Bundle::new(read(authorities)?)
        .map_err(|_| failed(authorities, &"it contains no certificate"))?;
    let own_key = PrivateKeyDer::from_pem_file(key).map_err(|error| failed(key, &error))?;
    let own = read(chain)?;
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map(|builder| builder.dangerous().with_custom_certificate_verifier(Arc::new(trusted)))
        .and_then(|builder| builder.with_client_auth_cert(own, own_key))
        .map_err(|error| failed(chain, &error))
}
