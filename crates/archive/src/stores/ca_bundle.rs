//! The CA certificates for stores: those of the system (`SSL_CERT_FILE` and `SSL_CERT_DIR` change them), or those
//! of the file in `AWS_CA_BUNDLE` or in the setting `ca_bundle`. As in all tools of AWS, that file replaces the
//! certificates of the system. Those of a proxy are added to either.

use std::path::Path;

use base64::{Engine, prelude::BASE64_STANDARD};
use credentials::TextFile;
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};

use crate::error::{Error, Result};

pub(super) const VARIABLE: &str = "AWS_CA_BUNDLE";
/// Holds the certificates themselves. Like `HTTPS_PROXY`, it applies to every store.
const PROXY_VARIABLE: &str = "ETCD_BACKUP_PROXY_CA";

/// CA certificates in PEM. Not empty, and without invalid certificates, because they cause a panic in the client of
/// the SDK.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CaBundle {
    certificates: Vec<String>,
    pub(super) replaces_system: bool,
}

impl CaBundle {
    /// Reads a file; `name` is the variable or setting with its path. Leaves out invalid certificates: bundles of
    /// systems contain old ones.
    pub(super) fn read(name: &str, file: &Path) -> Result<Self> {
        let problem = |what: &str| {
            let hint = "provide the store's CA certificate in PEM format";
            Error::Untrusted(format!("{name} points to {}, {what}; {hint}", file.display()))
        };
        let text = TextFile::read(file).and_then(TextFile::into_text_lossy);
        let text = text.map_err(|error| problem(&format!("which cannot be read ({error})")))?;
        Self::of(&text).ok_or_else(|| problem("which contains no certificate"))
    }

    /// Adds the CA of a proxy that inspects TLS to a store's own bundle, or else to the system's.
    pub(super) fn with_proxy(own: Option<Self>) -> Result<Option<Self>> {
        let text = std::env::var_os(PROXY_VARIABLE).filter(|text| !text.is_empty());
        let Some(text) = text else { return Ok(own) };
        let mut all = Self::of(&text.to_string_lossy()).ok_or_else(|| {
            Error::Untrusted(format!("invalid {PROXY_VARIABLE}; set it to the text of a PEM file"))
        })?;
        all.replaces_system = own.is_some();
        all.certificates.extend(own.into_iter().flat_map(|own| own.certificates));
        Ok(Some(all))
    }

    fn of(text: &str) -> Option<Self> {
        let mut usable = RootCertStore::empty();
        let all =
            CertificateDer::pem_slice_iter(text.as_bytes()).filter_map(std::result::Result::ok);
        let valid = all.filter(|one| usable.add(one.clone()).is_ok());
        let certificates: Vec<_> = valid.map(|one| pem(&one)).collect();
        (!certificates.is_empty()).then_some(Self { certificates, replaces_system: true })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.certificates.iter().map(String::as_str)
    }
}

fn pem(certificate: &CertificateDer<'_>) -> String {
    let body = BASE64_STANDARD.encode(certificate);
    format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
}

/// How to set a CA bundle.
const HOW: &str = "with AWS_CA_BUNDLE, or with s3.caSecret in a Cluster (for a proxy: docs/stores.md#behind-a-proxy)";

/// Makes an error with advice if a connection has failed because of the certificate.
pub(super) fn refused(address: &str, detail: &str) -> Option<Error> {
    let (_, problem) = detail.split_once("invalid peer certificate: ")?;
    let is_unknown = ["UnknownIssuer", "BadSignature"].iter().any(|hit| problem.contains(hit));
    let hint = if is_unknown {
        format!("provide its CA certificate {HOW}")
    } else if problem.contains("CaUsedAsEndEntity") {
        format!(
            "it is a CA certificate: give the server a certificate signed by the CA, and provide the CA certificate \
             {HOW}"
        )
    } else {
        "replace the server's certificate, or correct the address".to_owned()
    };
    Some(Error::Untrusted(format!(
        "the certificate of {address} is not trusted ({problem}); {hint}"
    )))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn certificate() -> String {
        let key = KeyPair::generate().unwrap();
        CertificateParams::new(["store".to_owned()]).unwrap().self_signed(&key).unwrap().pem()
    }

    #[test]
    fn certificates_are_read_as_windows_saves_them_and_bad_ones_are_left_out() {
        let (one, other) = (certificate(), certificate());
        let bad = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        let plain = CaBundle::of(&format!("{one}{bad}{other}")).unwrap();
        assert_eq!(plain.iter().count(), 2);
        let windows = format!("\u{FEFF}{one}# mine\n{other}").replace('\n', "\r\n");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, windows).unwrap();
        assert_eq!(CaBundle::read("AWS_CA_BUNDLE", file.path()).unwrap(), plain);
        let again: String = plain.iter().collect();
        assert_eq!(CaBundle::of(&again), Some(plain));
    }

    #[test]
    fn a_file_without_certificates_is_refused_by_name() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ca.crt");
        for words in ["cannot be read", "contains no certificate"] {
            let refused = CaBundle::read(VARIABLE, &file).unwrap_err().to_string();
            let start = format!("AWS_CA_BUNDLE points to {}, which ", file.display());
            assert!(refused.starts_with(&start) && refused.contains(words), "{refused}");
            std::fs::write(&file, "not one").unwrap();
        }
    }

    #[test]
    fn a_refused_certificate_is_reported_with_what_to_do() {
        let refused = |problem: &str| {
            let detail = format!("dispatch failure: io error: invalid peer certificate: {problem}");
            super::refused("https://minio:9000", &detail).unwrap().to_string()
        };
        assert!(
            refused("UnknownIssuer")
                .contains("with AWS_CA_BUNDLE, or with s3.caSecret in a Cluster")
        );
        assert!(refused("certificate expired").contains("replace the server's certificate"));
        assert_eq!(super::refused("https://minio:9000", "connection refused"), None);
    }
}
