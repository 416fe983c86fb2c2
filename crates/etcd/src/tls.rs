//! The certificates for TLS connections to members.
//!
//! All certificates are checked when they are read, so that an error names the file. After a rotation the caller
//! must read the files again and open a new connection.

use std::{fmt, io, path::Path, sync::Arc};

use credentials::TextFile;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use trust::{Bundle, client_identity};

/// The certificates for connections to members.
#[derive(Clone)]
pub struct Tls {
    config: Arc<ClientConfig>,
}

/// The chart `etcd-backup` drops all capabilities, so even root cannot read another user's private files.
fn chart_hint(path: &str, error: &io::Error) -> &'static str {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    if is_denied && path.starts_with("/etc/etcd-backup/tls/") {
        ", or set readAnyFile=true in the chart etcd-backup"
    } else {
        ""
    }
}

/// Why certificates cannot be used. `what` is a path, or a text such as "the CA bundle".
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The file cannot be read.
    #[error("{what} cannot be read; check the path and its permissions{}", chart_hint(.what, .source))]
    Read {
        /// The file.
        what: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file contains no certificate.
    #[error(
        "{what} contains no PEM certificate; provide one that begins with -----BEGIN CERTIFICATE-----"
    )]
    NoCertificate {
        /// The file.
        what: String,
    },
    /// The PEM text or its content is damaged.
    #[error("{what} cannot be used ({detail}); recreate it")]
    Damaged {
        /// The file.
        what: String,
        /// What is wrong with the file.
        detail: String,
    },
    /// The file contains no private key.
    #[error(
        "{what} contains no unencrypted PEM private key; provide one in PKCS#8, PKCS#1 or SEC1 format"
    )]
    NoKey {
        /// The file.
        what: String,
    },
    /// The key does not belong to the certificate, or its type is unknown.
    #[error("the certificate of {what} does not match its key ({detail}); provide a matching pair")]
    Mismatch {
        /// The file with the certificate.
        what: String,
        /// The error of rustls.
        detail: String,
    },
}

/// A PEM text and its name in errors.
struct Pem {
    what: String,
    text: Vec<u8>,
}

impl Tls {
    /// Reads PEM texts: the CA certificates, and the chain and the key of the client certificate, if etcd requires one.
    pub fn from_pem(authorities: &[u8], own: Option<(&[u8], &[u8])>) -> Result<Self, TlsError> {
        let pem = |what: &str, text: &[u8]| Pem { what: what.to_owned(), text: text.to_vec() };
        let own = own
            .map(|(chain, key)| (pem("the client certificate", chain), pem("the client key", key)));
        Self::check(&pem("the CA bundle", authorities), own.as_ref())
    }

    /// Like [`Self::from_pem`], but from files. The files are read only once.
    pub fn from_files(authorities: &Path, own: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        let own = own.map(|(chain, key)| Ok((Pem::read(chain)?, Pem::read(key)?))).transpose()?;
        Self::check(&Pem::read(authorities)?, own.as_ref())
    }

    fn check(authorities: &Pem, own: Option<&(Pem, Pem)>) -> Result<Self, TlsError> {
        Ok(Self { config: Arc::new(client_config(authorities, own)?) })
    }

    /// Whether there is a client certificate.
    pub(crate) fn has_identity(&self) -> bool {
        self.config.client_auth_cert_resolver.has_certs()
    }

    pub(crate) fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }
}

/// Shows only whether there is a client certificate.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("identity", &self.has_identity()).finish_non_exhaustive()
    }
}

impl TlsError {
    /// A fixed word for events, conditions and metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Read { .. } => "CertificateUnreadable",
            Self::NoCertificate { .. } => "CertificateMissing",
            Self::Damaged { .. } => "CertificateDamaged",
            Self::NoKey { .. } => "KeyMissing",
            Self::Mismatch { .. } => "CertificateMismatch",
        }
    }
}

impl Pem {
    fn read(path: &Path) -> Result<Self, TlsError> {
        let what = path.display().to_string();
        match TextFile::read(path).and_then(TextFile::into_text_lossy) {
            Ok(text) => Ok(Self { what, text: text.into_bytes() }),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::FileTooLarge | io::ErrorKind::InvalidData
                ) =>
            {
                Err(TlsError::Damaged { what, detail: error.to_string() })
            }
            Err(source) => Err(TlsError::Read { what, source }),
        }
    }

    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let all = CertificateDer::pem_slice_iter(&self.text).collect::<Result<Vec<_>, _>>();
        let all = all.map_err(|error| self.damaged(&error))?;
        if all.is_empty() {
            return Err(TlsError::NoCertificate { what: self.what.clone() });
        }
        Ok(all)
    }

    /// Fails if a certificate is invalid, while [`Bundle`] would leave it out.
    fn bundle(&self) -> Result<Bundle, TlsError> {
        let (all, mut roots) = (self.certificates()?, RootCertStore::empty());
        for certificate in &all {
            roots.add(certificate.clone()).map_err(|error| self.damaged(&error))?;
        }
        Bundle::new(all).map_err(|error| self.damaged(&error))
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        PrivateKeyDer::from_pem_slice(&self.text)
            .map_err(|_| TlsError::NoKey { what: self.what.clone() })
    }

    fn damaged(&self, error: &dyn fmt::Display) -> TlsError {
        TlsError::Damaged { what: self.what.clone(), detail: error.to_string() }
    }
}

/// Fails if the key does not belong to the certificate.
fn client_config(authorities: &Pem, own: Option<&(Pem, Pem)>) -> Result<ClientConfig, TlsError> {
    let mismatch = |error: rustls::Error| TlsError::Mismatch {
        what: own.map_or(authorities, |(chain, _)| chain).what.clone(),
        detail: error.to_string(),
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(mismatch)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(authorities.bundle()?));
    let mut config = match own {
        Some((chain, key)) => match client_identity(chain.certificates()?, key.key()?) {
            Ok(identity) => builder.with_client_cert_resolver(identity),
            Err(rustls::Error::InvalidCertificate(why)) => return Err(chain.damaged(&why)),
            Err(error) => return Err(mismatch(error)),
        },
        None => builder.with_no_client_auth(),
    };
    // A gRPC server closes a connection that does not negotiate HTTP/2.
    config.alpn_protocols = vec![b"h2".to_vec()];
    // Its store would take 14 kB for each cluster of the operator, and these connections last long.
    config.resumption = rustls::client::Resumption::disabled();
    Ok(config)
}

#[cfg(test)]
mod tests;
